/* peerage_list_keys and peerage_list_counts: one page of keys from this node, another member, or Redis. */
#include "core/base/memory.h"
#include "core/counters/ranking.h"
#include "core/node/counter_exchange.h"
#include "shell/loop/loop.h"
#include "shell/redis/redis.h"
#include "shell/runtime/key_pages.h"
#include "shell/runtime/stats.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"

static struct blob *ask_member(struct peerage *p, const struct addr *member, struct blob *request)
{
    struct stats_question question = {.what = span_text(STATS_KEYS), .argument = request,
                                      .everywhere = true, .only = member};
    struct stats_round round;

    stats_ask(p, &question, &round);
    return round.count ? round.replies[0].value : NULL;
}

typedef bool redis_lister(struct redis *, struct redis_listing *);

/* A request for a page of Redis's keys. The caller may stop waiting, so it shares this with the loop thread, and the
 * last of the two frees it. */
struct redis_page_call {
    struct mail mail;
    redis_lister *list;
    struct redis_listing listing;
    struct peerage *peerage;
    struct blob *page;
    bool is_half_released;      /* the caller or the loop thread is done with it; guarded by the node's lock */
};

/* Give up one of the two shares in a call, and free it if that was the last. Call it under the node's lock, which it
 * releases. */
static void leave_call(struct redis_page_call *call)
{
    bool is_last = call->is_half_released;

    call->is_half_released = true;
    pthread_cond_broadcast(&call->peerage->changed);
    pthread_mutex_unlock(&call->peerage->lock);
    if (is_last) {
        blob_unref(call->listing.request);
        blob_unref(call->page);
        mem_free(call);
    }
}

static void take_page(struct redis_listing *listing, struct blob *page)
{
    struct redis_page_call *call = CONTAINER_OF(listing, struct redis_page_call, listing);

    shell_lock(call->peerage);
    call->page = page;
    leave_call(call);
}

static void send_scan(struct mail *mail, struct loop *loop)
{
    struct redis_page_call *call = CONTAINER_OF(mail, struct redis_page_call, mail);

    if (!loop || !call->list(loop->redis, &call->listing))
        take_page(&call->listing, NULL);
}

static struct blob *ask_redis(struct peerage *p, redis_lister *list, struct blob *request)
{
    uint64_t until_ms = clock_now_ms() + p->settings.timeout_ms;
    struct redis_page_call *call = mem_alloc(sizeof *call);

    if (!call)
        return NULL;
    *call = (struct redis_page_call){.mail.run = send_scan, .list = list, .peerage = p,
                                     .listing = {blob_ref(request), take_page}};
    if (!mailbox_post(&p->mailbox, &call->mail))
        call->is_half_released = true;
    shell_lock(p);
    while (!call->is_half_released && wait_until(&p->changed, &p->lock, until_ms))
        continue;
    struct blob *page = blob_ref(call->page);
    leave_call(call);
    return page;
}

static struct peerage_worker answer_with(struct blob *page)
{
    return (struct peerage_worker){.at = blob_span(page).at, .bytes = blob_span(page).bytes,
                                   .blob = (peerage_blob *)page};
}

int peerage_list_keys(peerage *p, const char *source, const void *request, size_t request_bytes,
                      struct peerage_worker *out)
{
    struct blob *page = NULL;
    struct addr member;

    if (shell_is_foreign(p))
        return PEERAGE_E_FORKED;
    struct blob *copy = blob_copy(span_of(request, request_bytes));
    if (!copy)
        return PEERAGE_E_NOMEM;
    if (!*source)
        page = key_pages_reply(p, blob_span(copy));
    else if (strcmp(source, "redis") == 0)
        page = ask_redis(p, redis_list_keys, copy);
    else if (addr_parse(source, &member))
        page = ask_member(p, &member, copy);
    blob_unref(copy);
    *out = answer_with(page);
    return 0;
}

int peerage_list_counts(peerage *p, const char *source, const void *request, size_t request_bytes,
                        struct peerage_worker *out)
{
    struct span encoded = span_of(request, request_bytes);
    struct ranking_request asked;
    struct blob *page = NULL;

    if (shell_is_foreign(p))
        return PEERAGE_E_FORKED;
    if (strcmp(source, "redis") == 0) {
        struct blob *copy = blob_copy(encoded);
        if (!copy)
            return PEERAGE_E_NOMEM;
        page = ask_redis(p, redis_list_counts, copy);
        blob_unref(copy);
    } else if (!*source && ranking_read(&asked, encoded)) {
        shell_lock(p);
        page = ranking_of_table(node_counter_table(p->node), &asked);
        pthread_mutex_unlock(&p->lock);
        if (!page)
            return PEERAGE_E_NOMEM;
    }
    *out = answer_with(page);
    return 0;
}
