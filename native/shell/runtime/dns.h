/* Host names -> addresses, for PEERS and REDIS_URL.
 *
 * getaddrinfo blocks for as long as it likes. So each name has a thread of its own, and nobody waits
 * for it, not even another name. After resolve_stop the thread frees what it holds as soon as it can.
 */
#ifndef PEERAGE_SHELL_RUNTIME_DNS_H
#define PEERAGE_SHELL_RUNTIME_DNS_H

#include "shell/runtime/mailbox.h"
#include "shell/runtime/settings.h"

struct peerage;
struct resolver;

/* On the loop thread: the addresses of seeds[i].host, without ports. If there are none, `why` says
 * so; a failure is told once, until the name resolves again. */
typedef void resolver_done(void *owner, unsigned i, const struct addr *, size_t count,
                           const char *why);

/* Look up the seeds that have a host name; `again`: every 30 s, or every 2 s while membership
 * searches (swim_is_searching). Copies the seeds. NULL: out of memory, or no thread. */
struct resolver *resolve_hosts(struct peerage *, const struct peer_seed *, unsigned count,
                                bool again, resolver_done *, void *owner);
/* On the loop thread, or after its end. `done` is not called any more. NULL is fine. */
void resolve_stop(struct resolver *);
void resolve_alone(struct resolver *, bool alone);     /* any thread; NULL is fine */

/* The resolver for PEERS, which gives the addresses to membership. */
struct resolver *resolve_start(struct peerage *);

/* One host of PEERS with its port, or with every port of the range. Returns how many. */
size_t resolve_spread(const struct settings *, const struct addr *host, uint16_t port,
                      struct addr *out, size_t room);

#endif
