/* What the seeds say about one host. Only the thread that runs membership may call these functions. */
#ifndef PEERAGE_MEMBERSHIP_HOST_NAMES_H
#define PEERAGE_MEMBERSHIP_HOST_NAMES_H

#include "core/base/address.h"

struct swim;

/* Return whether an entry of PEERS stands for this host now. */
bool swim_names_host(const struct swim *, const struct addr *host);
/* Return whether one does or may do so: a DNS name has not resolved yet, or has an address without a member, which may be
 * the host's new one. */
bool swim_may_name_host(const struct swim *, const struct addr *host);
/* Return whether a process at this address shares this node's state directory. */
bool swim_roster_has_host(const struct swim *, const struct addr *host);

#endif
