/* Throttles for threads and event loops. core/throttle/throttles.h explains each call; these add the lock and the wait.
 *
 * They work before the node's start and after its close. A forked child must not use the node or tickets of its parent.
 */
#ifndef PEERAGE_SHELL_CLIENT_THROTTLING_H
#define PEERAGE_SHELL_CLIENT_THROTTLING_H

#include "core/throttle/throttles.h"
#include "peerage.h"

/* What a caller waits for. */
struct throttling_wait {
    struct throttle_ticket *ticket;     /* wait for its verdict; NULL: wait until the decider has all earlier records */
    uint32_t timeout_ms;                /* after this time, the wait ends with ERR_TIMEOUT; 0: no limit */
};

struct throttle_ticket *throttling_enter(peerage *, const struct throttle_request *);
struct throttle_ticket *throttling_pass(peerage *, const struct throttle_request *);
struct throttle_verdict throttling_claim(peerage *, struct throttle_ticket *);
bool throttling_exit(peerage *, struct throttle_ticket *, enum throttle_outcome, uint32_t real_cost);
void throttling_send(peerage *);
bool throttling_pause(peerage *, struct span name, int64_t pause_ms);
int64_t throttling_paused_ms(peerage *, struct span name);
int64_t throttling_paused_together_ms(peerage *, struct span prefix, unsigned count);
unsigned throttling_resume_prefix(peerage *, struct span prefix, uint8_t shards[THROTTLE_SHARDS]);
bool throttling_has_pauses(peerage *);
bool throttling_has_former_release(peerage *);

/* Begin a wait, which ends with a PEERAGE_EVENT_REPORT for the token. Returns 0, ERR_CLOSED or ERR_NOMEM. */
int throttling_begin_wait(peerage_client *, const struct throttling_wait *, void *token);
/* Block the calling thread for a wait. `interrupted` is as for peerage_ask. */
int throttling_block(peerage *, const struct throttling_wait *, int (*interrupted)(void *), void *argument);

/* Prepare the throttles for the node's shutdown, and wait briefly until the other nodes have its last records. */
void throttling_close(peerage *);
struct blob *throttling_save(peerage *, uint64_t *ttl_ms);
void throttling_restore(peerage *, struct span saved, uint64_t age_ms);
struct blob *throttling_save_shard(peerage *, unsigned shard, uint64_t *ttl_ms);
uint64_t throttling_shard_changes(peerage *, unsigned shard);
unsigned throttling_list_shards(peerage *, uint8_t out[THROTTLE_SHARDS], uint64_t *ttl_ms);
unsigned throttling_rows(peerage *, struct throttle_row out[THROTTLE_SHOWN_MAX]);

#endif
