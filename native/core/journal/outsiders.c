/* An *outsider* is a worker that neither shares the files, nor keeps a journal on another host. Its writes bypass the
 * files, so the files must be discarded.
 *
 * A member without a marker need not be an outsider. It may be about to create its marker. Or it has left and removed
 * the marker, and this node does not know that yet, as after a stall. So it counts only once it has answered a request
 * that was sent after its marker was found missing, or has stayed a member for longer than a dead node would.
 */
#include "core/journal/journal_state.h"

enum journal_state outsiders_follow(struct journal *j, struct port *port, const struct scan *s)
{
    enum journal_state found = keeps_rule(j, JOURNAL_RULE_OUTSIDERS) ? scan_outsiders(s) : JOURNAL_OFF;
    bool has_answer = false, may_have_files = s->files.has_live || s->files.error;
    uint64_t digest = 0;

    if (!found) {
        memset(&j->outsiders, 0, sizeof j->outsiders);
        return found;
    }
    FOREACH_PEER(s, p)
        digest += scan_is_in_the_way(s, p) ? names_mix(p->node_id, 3) : 0;
    lock(port);
    /* Begin to observe the outsiders anew after a stall, or without files. What was seen before proves nothing then. */
    bool begins = !j->outsiders.since_ms || j->outsiders.since_ms < j->woke_ms;
    if (begins)
        j->outsiders.since_ms = port->now_ms;
    if (begins || digest != j->outsiders.digest || !may_have_files)
        j->outsiders.same_ms = port->now_ms;
    j->outsiders.digest = digest;
    FOREACH_PEER(s, p) {
        if (may_have_files && scan_is_in_the_way(s, p))
            has_answer |= wal_probe(j->replication, p->node_id, j->outsiders.same_ms, port->now_ms);
    }
    unlock(port);
    j->outsiders.are_in_doubt = (found == JOURNAL_OUTSIDER && s->now_ms < j->outsiders.since_ms + OUTSIDER_MARKER_MS) ||
                                (may_have_files && !has_answer && s->now_ms < j->outsiders.same_ms + OUTSIDER_SILENT_MS);
    return found;
}
