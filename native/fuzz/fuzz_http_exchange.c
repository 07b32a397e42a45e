/* Fuzzes the HTTP exchange. The input chooses a request, each step's result or error, and when memory runs out. So the
 * steps come in every order that a caller can bring about. The five promises of exchange.h must hold. */
#include <stdlib.h>

#include "core/base/bytes.h"
#include "core/base/memory.h"
#include "core/http/exchange.h"

#define STEPS_MAX 200u
#define EXCHANGES 4u

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

static const char *const lines[] = {
    "cache-control:max-age=60", "cache-control:max-age=1,stale-while-revalidate=99,stale-if-error=999", "cache-control:no-store",
    "cache-control:no-cache",   "cache-control:only-if-cached", "cache-control:min-fresh=30", "etag:a", "etag:b", "if-none-match:a",
    "set-cookie:a=1",           "set-cookie:GCLB=1", "vary:*", "content-length:4", "content-type:text/event-stream", "range:1", "age:70",
};
/* The headers of a client that reads ranges, and of the responses that it gets. */
static const char *const of_ranges[] = {
    "range:bytes=0-3", "if-match:a", "if-range:a", "etag:a", "etag:b", "content-range:bytes 0-3/4", "content-range:bytes 0-3/9", "content-length:4",
};
static const int statuses[] = {200, 200, 200, 304, 304, 206, 401, 403, 404, 412, 429, 503};
static const int statuses_of_ranges[] = {206, 206, 206, 200, 304, 412, 416, 503};

/* What the caller has been told so far. */
struct world {
    struct reader choices;
    struct arena arena;         /* the fuzzer's own arena, which never fails */
    struct http_request request;
    bool reads_ranges;
    unsigned sends, open_loads;
    bool holds_slots, is_uncounted, must_invalidate, has_had_error;
};

static void require(bool holds)
{
    if (!holds)
        abort();
}

static unsigned choose(struct world *w, unsigned count) { return take_u8(&w->choices) % count; }

static void *take_room(struct world *w, size_t bytes)
{
    void *room = arena_take(&w->arena, 1, bytes);

    require(room);
    return memset(room, 0, bytes);
}

static void draw_head(struct world *w, struct http_head *head)
{
    struct http_headers headers = {take_room(w, 3 * sizeof(struct http_header)), 0};

    for (unsigned left = choose(w, 4); left > 0; left--) {
        const char *line = w->reads_ranges ? of_ranges[choose(w, ARRAY_COUNT(of_ranges))] : lines[choose(w, ARRAY_COUNT(lines))];
        struct span value = span_text(line), name = text_take(&value, ':');
        http_headers_append(&headers, (struct http_header){name, value, NULL});
    }
    http_head_init(head, headers, &w->arena);
}

static const struct http_reply *draw_reply(struct world *w)
{
    struct http_reply *reply = take_room(w, sizeof *reply);

    reply->response.status = w->reads_ranges ? statuses_of_ranges[choose(w, ARRAY_COUNT(statuses_of_ranges))]
                                             : statuses[choose(w, ARRAY_COUNT(statuses))];
    reply->body = TEXT("body");
    draw_head(w, &reply->response.head);
    return reply;
}

static struct http_found draw_entry(struct world *w)
{
    struct http_entry *entry = take_room(w, sizeof *entry);
    struct http_terms terms = {.has_ttl = choose(w, 2), .ttl_s = 5, .stale_s = 100};
    struct http_residence residence = {.stored_s = 200, .left_s = 200 - choose(w, 200), .has_terms = true};

    http_entry_make(entry, draw_reply(w), &terms, &(struct http_arrival){0}, &w->arena);
    entry->token = span_of(&"123"[choose(w, 3)], 1);
    entry->needs_token = false;
    http_entry_update(entry, &residence, &w->request.terms, &w->arena);
    return (struct http_found){entry, (enum http_tier)choose(w, 3)};
}

static void draw_sending(struct world *w, struct http_result *r)
{
    unsigned flags = choose(w, 256), kind = choose(w, 8);

    r->sending = (struct http_sending){!(flags & 1), flags & 2, flags & 4, flags & 8, flags & 16, flags & 32};
    if (kind > 4)
        r->error = (struct http_error){(enum http_fault)(kind - 4), flags & 64, flags & 128};
    else
        r->reply = draw_reply(w);
    r->refusal = kind == 4 ? TEXT("paused") : SPAN_NONE;
}

static struct http_result draw_result(struct world *w, const struct http_step *step)
{
    unsigned flags = choose(w, 256), trouble = choose(w, 32);
    struct http_result r = {
        .yes = !(flags & 1), .is_repeat = flags & 2, .may_adopt = flags & 4, .may_repeat = flags & 8, .may_state_limit = flags & 16,
        .has_raised = flags & 32, .has_signing_keys = flags & 64, .has_only_redis = flags & 128, .was_sent = flags & 2,
    };

    if (step->kind == HTTP_STEP_RAISE)
        r.trouble = HTTP_TROUBLE_ERROR;
    else if (trouble > 28)
        r.trouble = (enum http_trouble)(trouble - 28);
    else if (step->kind == HTTP_STEP_SEND)
        draw_sending(w, &r);
    else if (step->kind == HTTP_STEP_READ && flags & 2)
        r.error.fault = HTTP_FAULT_UPSTREAM;
    else if (step->kind == HTTP_STEP_READ || (step->kind == HTTP_STEP_JUDGE_FAILURE && flags & 2))
        r.reply = draw_reply(w);
    else if (step->kind <= HTTP_STEP_AWAIT_LATE && !(step->kind == HTTP_STEP_ASK && r.yes) && choose(w, 2))
        r.found = draw_entry(w);
    return r;
}

/* Check an entry that the exchange has made of the upstream's response. */
static void check_stored(const struct world *w, const struct http_entry *entry)
{
    const struct http_response *response = &entry->reply.response;
    struct span pin = http_pin_of(&w->request.head);

    if (entry->needs_token && (response->status == 206 || (pin.bytes && w->request.role == HTTP_ROLE_READ)))
        require(response->status == 206 && pin.bytes && span_equal(pin, http_strong_etag(&response->head)));
}

/* Check a step, and note what it and its result oblige the exchange to do. A failed step counts as tried. */
static void check(struct world *w, const struct http_step *step, const struct http_result *r)
{
    if (step->kind == HTTP_STEP_FINISH)
        check_stored(w, step->entry);
    switch (step->kind) {
    case HTTP_STEP_LOOK:
        require(!http_has(&w->request.head, HTTP_RANGE) || (http_pin_of(&w->request.head).bytes && w->request.terms.has_ttl));
        break;
    case HTTP_STEP_SEND:
        require(!w->holds_slots && !w->is_uncounted && !w->has_had_error);
        require(++w->sends == 1 || step->is_for_cache);
        w->holds_slots = w->is_uncounted = true;
        w->must_invalidate = w->request.invalidates && (r->trouble       ? r->was_sent
                                                        : r->error.fault ? !r->error.is_unsent
                                                                         : !r->refusal.bytes && http_may_have_written(r->reply->response.status));
        break;
    case HTTP_STEP_LEAVE:
    case HTTP_STEP_FOLLOW:
        w->holds_slots &= step->kind == HTTP_STEP_FOLLOW && r->trouble;
        break;
    case HTTP_STEP_COUNT_FETCH:
        require(w->is_uncounted && !w->holds_slots);
        w->is_uncounted = false;
        break;
    case HTTP_STEP_ASK:
        w->open_loads += r->yes || r->trouble;
        break;
    case HTTP_STEP_FINISH:
    case HTTP_STEP_FAIL:
        require(w->open_loads > 0 && (step->kind == HTTP_STEP_FAIL || step->entry));
        w->open_loads -= !r->trouble;
        break;
    case HTTP_STEP_RELEASE:
        w->open_loads = 0;
        break;
    case HTTP_STEP_INVALIDATE:
        require(w->must_invalidate);
        w->must_invalidate = false;
        break;
    default:
        break;
    }
    w->has_had_error |= r->trouble > HTTP_TROUBLE_OF_CACHE;
}

static void draw_request(struct world *w, struct http_served_heads *served_heads)
{
    unsigned role = choose(w, 8), flags = choose(w, 256);

    w->reads_ranges = flags & 64;
    w->request = (struct http_request){
        .role = role < 4 ? HTTP_ROLE_READ : (enum http_role)(role - 4),
        .method = (enum http_method)choose(w, 3),
        .options = {.max_body = flags & 1 ? 2 : 100, .obeys_callers = true, .background = flags & 2, .has_failed_function = flags & 4},
        .terms = {.has_ttl = flags & 8, .ttl_s = 50, .stale_s = flags & 16 ? 300 : 0},
        .is_hidden = flags > 250,
        .address = {TEXT("http://a"), TEXT("http://a/file"), &w->request.head, 0},
        .served_heads = served_heads,
    };
    w->request.invalidates = w->request.role <= HTTP_ROLE_OTHER && !(flags & 32);
    draw_head(w, &w->request.head);
}

static void run_exchange(struct reader *choices, struct http_served_heads *served_heads)
{
    struct world w = {.choices = *choices};
    struct arena arena = {0};
    struct http_result result = {0};
    const struct http_step *step;

    draw_request(&w, served_heads);
    if (w.request.role == HTTP_ROLE_UNSEEN)
        result.found = draw_entry(&w);
    struct http_exchange *exchange = http_exchange_new(&w.request, &arena);
    unsigned starved_step = choose(&w, 64);
    for (unsigned number = 1;; number++) {
        require(number <= STEPS_MAX);
        mem_fail_after(number == starved_step ? 0 : -1);
        step = http_exchange_next(exchange, &result);
        mem_fail_after(-1);
        if (step->kind == HTTP_STEP_END)
            break;
        result = arena.failed ? (struct http_result){.trouble = HTTP_TROUBLE_ERROR} : draw_result(&w, step);
        arena.failed = false;
        check(&w, step, &result);
    }
    require(!w.holds_slots && !w.is_uncounted && !w.open_loads && !w.must_invalidate);
    require(!w.has_had_error || step->ending.source == HTTP_FROM_TROUBLE);
    require((step->reply != NULL) == (step->ending.source != HTTP_FROM_TROUBLE && w.request.role != HTTP_ROLE_UNSEEN));
    arena_deinit(&arena);
    arena_deinit(&w.arena);
    *choices = w.choices;
}

/* Run several exchanges, which share their record of served HEADs, as those of one process do. */
int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct reader choices = reader_of(span_of(in, bytes));
    struct http_served_heads served_heads = {0};

    for (unsigned number = 0; number < EXCHANGES; number++)
        run_exchange(&choices, &served_heads);
    http_served_heads_clear(&served_heads);
    return 0;
}
