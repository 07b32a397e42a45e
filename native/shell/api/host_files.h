/* The files that a worker leaves to its successors in a fleet of several hosts.
 *
 * The list of hosts, the spares (spilled values, core/replication/restarts.h) and the throttles have the format of
 * snapshots, and peerage_restore reads them. snapshots.c has the code.
 */
#ifndef PEERAGE_SHELL_API_HOST_FILES_H
#define PEERAGE_SHELL_API_HOST_FILES_H

#include "core/membership/listed_hosts.h"

struct peerage;

/* Return whether there is anything to put into each of these three files. */
bool host_files_has_hosts(struct peerage *);
bool host_files_has_spares(struct peerage *);
bool host_files_has_throttles(struct peerage *);
/* Write the list of hosts before peerage_drain, and the spares after it. Both return what peerage_save does. */
int host_files_save_hosts(struct peerage *, int fd);
int host_files_save_spares(struct peerage *, int fd);
/* Write this node's copy of the throttles. The copy is exact after peerage_close. */
int host_files_save_throttles(struct peerage *, int fd);

/* Encode what this node knows of the hosts that PEERS lists. */
struct span host_files_listed(struct peerage *, uint8_t room[LISTED_HOSTS_BYTES_MAX]);
/* Restore what host_files_listed has encoded. Returns false if that is malformed, or this node has started. */
bool host_files_restore_listed(struct peerage *, struct span);

#endif
