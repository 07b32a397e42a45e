/* The callback thread's queue (see notices.h). */
#include "shell/runtime/notices.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "core/base/errors.h"
#include "core/base/memory.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"

#define LINES_MAX 256u
#define LINE_EVERY_MS 200u          /* in the long run */
#define LINES_AT_ONCE 40u
#define LIMITED_EVERY_MS 10000u

struct line {
    struct list of;
    int kind, level;
    struct peerage_asker asker;
    char text[];
};

void notice_init(struct notices *n)
{
    memset(n, 0, sizeof *n);
    pthread_mutex_init(&n->lock, NULL);
    wait_init(&n->changed);
    list_init(&n->lines);
}

static void drop(struct notices *n, struct line *l)
{
    list_remove(&l->of);
    n->count--;
    mem_free(l);
}

void notice_deinit(struct notices *n)
{
    LIST_FOREACH_SAFE(&n->lines, l)
        drop(n, CONTAINER_OF(l, struct line, of));
    pthread_cond_destroy(&n->changed);
    pthread_mutex_destroy(&n->lock);
}

/* Under the lock. NULL: out of memory, or too many wait. */
static struct line *add_span(struct notices *n, int kind, int level, struct span text)
{
    struct line *l = n->closed || n->count >= LINES_MAX ? NULL
                                                        : mem_zalloc(sizeof *l + text.bytes + 1);
    if (!l)
        return NULL;
    l->kind = kind;
    l->level = level;
    memcpy(l->text, text.at, text.bytes);
    list_add_tail(&n->lines, &l->of);
    n->count++;
    pthread_cond_signal(&n->changed);
    return l;
}

static void add(struct notices *n, int kind, int level, const char *text)
{
    if (!add_span(n, kind, level, span_text(text)))
        n->left_out[level / 10]++;
}

static bool may_log(struct notices *n)
{
    uint64_t now_ms = clock_now_ms(), due_ms = max_u64(n->line_ms, now_ms);

    if (due_ms - now_ms >= LINES_AT_ONCE * LINE_EVERY_MS)
        return false;
    n->line_ms = due_ms + LINE_EVERY_MS;
    return true;
}

/* Each count has the level of its lines, so it shows only where they would have. */
static void report_left_out(struct notices *n)
{
    char text[64];

    for (int level = LOG_DEBUG; level <= LOG_ERROR; level += 10) {
        uint64_t *count = &n->left_out[level / 10];
        if (!*count)
            continue;
        snprintf(text, sizeof text, "%llu log lines left out", (unsigned long long)*count);
        if (add_span(n, PEERAGE_NOTICE_LOG, level, span_text(text)))
            *count = 0;
    }
}

static void log_text(struct notices *n, int level, const char *text)
{
    pthread_mutex_lock(&n->lock);
    if (may_log(n)) {
        report_left_out(n);
        add(n, PEERAGE_NOTICE_LOG, level, text);
    } else {
        n->left_out[level / 10]++;
    }
    pthread_mutex_unlock(&n->lock);
}

void notice_log(struct notices *n, int level, const char *format, ...)
{
    char text[PEERAGE_LINE_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    log_text(n, level, text);
}

void notice_limited(struct notices *n, struct log_limit *limit, int level, const char *format, ...)
{
    char text[PEERAGE_LINE_MAX];
    uint64_t now_ms = clock_now_ms();
    va_list arguments;

    limit->left_out++;
    if (limit->logged_ms && now_ms - limit->logged_ms < LIMITED_EVERY_MS)
        return;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    size_t bytes = strlen(text);
    if (limit->left_out > 1)
        snprintf(text + bytes, sizeof text - bytes, " (%llu of this kind lately)",
                 (unsigned long long)limit->left_out);
    log_text(n, level, text);
    *limit = (struct log_limit){.logged_ms = now_ms};
}

void notice_latest(struct notices *n, int kind, const char *line)
{
    pthread_mutex_lock(&n->lock);
    LIST_FOREACH_SAFE(&n->lines, l) {
        struct line *old = CONTAINER_OF(l, struct line, of);
        if (old->kind == kind)
            drop(n, old);
    }
    add(n, kind, LOG_INFO, line);
    pthread_mutex_unlock(&n->lock);
}

void notice_pool(struct notices *n)
{
    pthread_mutex_lock(&n->lock);
    n->pool_wanted++;
    pthread_cond_signal(&n->changed);
    pthread_mutex_unlock(&n->lock);
}

void notice_wake(struct notices *n)
{
    pthread_mutex_lock(&n->lock);
    n->is_woken = true;
    pthread_cond_signal(&n->changed);
    pthread_mutex_unlock(&n->lock);
}

void notice_asked(struct notices *n, struct span what, const struct peerage_asker *asker)
{
    pthread_mutex_lock(&n->lock);
    struct line *l = add_span(n, PEERAGE_NOTICE_ASKED, LOG_DEBUG, what);
    if (l)
        l->asker = *asker;
    pthread_mutex_unlock(&n->lock);
}

/* One notice for each loader is enough, and a thousand hung runs must not fill the queue. */
void notice_given_up(struct notices *n, struct span loader)
{
    bool is_queued = false;

    pthread_mutex_lock(&n->lock);
    LIST_FOREACH(&n->lines, l) {
        const struct line *old = CONTAINER_OF(l, struct line, of);
        is_queued |= old->kind == PEERAGE_NOTICE_GIVEN_UP && span_equal(span_text(old->text), loader);
    }
    if (!is_queued)
        add_span(n, PEERAGE_NOTICE_GIVEN_UP, LOG_WARNING, loader);
    pthread_mutex_unlock(&n->lock);
}

void notice_close(struct notices *n)
{
    pthread_mutex_lock(&n->lock);
    n->closed = true;
    pthread_cond_broadcast(&n->changed);
    pthread_mutex_unlock(&n->lock);
}

static bool take_one(struct notices *n, struct peerage_notice *out)
{
    out->level = 0;
    out->line[0] = 0;
    out->asker = (struct peerage_asker){0};
    if (n->pool_wanted) {
        n->pool_wanted--;
        out->kind = PEERAGE_NOTICE_POOL;
        return true;
    }
    if (list_empty(&n->lines))
        return false;
    struct line *l = CONTAINER_OF(n->lines.next, struct line, of);
    out->kind = l->kind;
    out->level = l->level;
    out->asker = l->asker;
    snprintf(out->line, sizeof out->line, "%s", l->text);
    drop(n, l);
    return true;
}

int notice_take(struct notices *n, uint32_t timeout_ms, struct peerage_notice *out)
{
    uint64_t until_ms = clock_now_ms() + timeout_ms;
    int rc;

    pthread_mutex_lock(&n->lock);
    do {
        rc = take_one(n, out) ? 1 : n->closed ? ERR_CLOSED : 0;
    } while (rc == 0 && !n->is_woken && wait_until(&n->changed, &n->lock, until_ms));
    n->is_woken = false;
    pthread_mutex_unlock(&n->lock);
    return rc;
}
