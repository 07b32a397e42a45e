/* The two files that a worker leaves to its successors in a fleet of several hosts (core/replication/restarts.h).
 *
 * They have the format of snapshots, and peerage_restore reads them. snapshots.c has the code.
 */
#ifndef PEERAGE_SHELL_API_HOST_FILES_H
#define PEERAGE_SHELL_API_HOST_FILES_H

#include <stdbool.h>

struct peerage;

/* Return whether there is anything to put into each of the files. */
bool host_files_has_hosts(struct peerage *);
bool host_files_has_spares(struct peerage *);
/* Write the list of hosts before peerage_drain, and the spares after peerage_close. They return as peerage_save does. */
int host_files_save_hosts(struct peerage *, int fd);
int host_files_save_spares(struct peerage *, int fd);

#endif
