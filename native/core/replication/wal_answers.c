/* Holds a replica's answer to a delete back until the delete is in its own host's journal (see wal.h).
 *
 * Otherwise only the owner's disk would have a confirmed logout for a moment, and a restored backup of that disk would
 * undo it. A slow disk must not make this node look unreachable, so the wait ends after half of PEER_TIMEOUT.
 */
#include "core/replication/replication_state.h"

struct held_answer {
    struct list of;
    struct asker asker;
    struct message message;
    uint64_t ticket, until_ms;
};

#define answer_at(l) CONTAINER_OF(l, struct held_answer, of)

void wal_answer_when_recorded(struct replication *r, struct asker asker, struct message *message)
{
    struct held_answer *held = r->wal.removal_ticket > r->wal.status.done && wal_is_awaited(r) ? mem_alloc(sizeof *held) : NULL;

    if (!held) {
        requests_answer(r, asker, message, NULL);
        return;
    }
    *held = (struct held_answer){.asker = asker, .message = *message, .ticket = r->wal.removal_ticket,
                                 .until_ms = r->now_ms + r->config.timeout_ms / 2};
    list_add_tail(&r->wal.answers, &held->of);
    tick_by(r, held->until_ms);
}

void wal_release_answers(struct replication *r)
{
    LIST_FOREACH_SAFE(&r->wal.answers, l) {
        struct held_answer *held = answer_at(l);
        if (held->ticket > r->wal.status.done && r->now_ms < held->until_ms) {
            tick_by(r, held->until_ms);
            return;
        }
        list_remove(l);
        requests_answer(r, held->asker, &held->message, NULL);
        mem_free(held);
    }
}

void wal_free_answers(struct replication *r)
{
    LIST_FOREACH_SAFE(&r->wal.answers, l)
        mem_free(answer_at(l));
    list_init(&r->wal.answers);
}
