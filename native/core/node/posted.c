/* Passes each post of a neighbour to the part of the node that would handle the equivalent message (see node.h). */
#include "core/node/node_state.h"

#include "core/cache/claims.h"
#include "core/cache/windows.h"
#include "core/replication/posting.h"

struct reading {
    struct node *node;
    uint64_t now_ms;
    struct effects *fx;
};

/* Store a posted result as if its PUSH had arrived. Returns false if the post is malformed. If memory is short, the
 * result is lost, as its PUSH would be. */
static bool take_result(const struct reading *in, const struct post *post, struct span payload)
{
    struct message push;
    struct span bytes;

    if (!claims_decode_result(in->node->cache, post, payload, in->now_ms, &push, &bytes))
        return false;
    if (!push.ttl_ms)
        return true;
    struct blob *value = blob_copy(bytes);
    node_frame(in->node, 0, &push, value, in->now_ms, in->fx);
    blob_unref(value);
    return true;
}

static bool take_post(void *context, const struct post *post, struct span payload)
{
    const struct reading *in = context;

    if (post->kind == POST_RESULT)
        return take_result(in, post, payload);
    return posting_take(in->node->replication, post, payload, in->now_ms, in->fx);
}

void node_read_posts(struct node *n, uint64_t now_ms, struct effects *fx)
{
    struct posts *posts = windows_posts(n->cache);

    if (posts && !posts_read(posts, take_post, &(struct reading){n, now_ms, fx}))
        replication_doubt(n->replication, false, now_ms);
}

void node_withdraw_accord(struct node *n, uint64_t now_ms, struct effects *fx)
{
    struct posts *posts = windows_posts(n->cache);

    if (!posts || !posts_apply_rule(posts, POSTS_RULE_READ_FIRST))
        return;
    posts_show_accord(posts, 0, true, now_ms);
    latches_seize_held(posts);
    node_read_posts(n, now_ms, fx);
}
