/* Drives an exchange. A test names the steps that it expects, and gives their results. */
#ifndef PEERAGE_TESTS_HTTP_STEPS_H
#define PEERAGE_TESTS_HTTP_STEPS_H

#include "heads.h"

#include "core/http/exchange.h"

static struct http_request request;
static struct http_served_heads served_heads;
static struct http_exchange *exchange;
static const struct http_step *step;

/* Check the current step, and give it a result. */
#define AT(kind_, ...)                                                              \
    do {                                                                            \
        assert_int_equal(step->kind, HTTP_STEP_##kind_);                            \
        step = http_exchange_next(exchange, &(struct http_result){__VA_ARGS__});    \
    } while (0)
#define PASS(kind) AT(kind, .yes = false)
#define REPLY(status, lines) (&(struct http_reply){.response = {status, head_of(lines)}})
#define SENT(status, lines) AT(SEND, .reply = REPLY(status, lines), .trip = {NOW, NOW}, .sending = {.can_read_ahead = true})
#define READ_WHOLE() AT(READ, .yes = true, .reply = &(struct http_reply){.body = TEXT("body")})

static inline void prepare(enum http_role role, enum http_method method, const char *lines)
{
    request = (struct http_request){
        .role = role,
        .method = method,
        .invalidates = role == HTTP_ROLE_OTHER,
        .head = head_of(lines),
        .options = {.max_body = 1000, .obeys_callers = true},
        .address = {TEXT("http://a"), TEXT("http://a/file"), &request.head, NOW},
        .served_heads = &served_heads,
    };
}

static inline void start(void)
{
    exchange = http_exchange_new(&request, &arena);
    step = http_exchange_next(exchange, &(struct http_result){0});
}

static inline void begin(enum http_role role, enum http_method method, const char *lines)
{
    prepare(role, method, lines);
    start();
}

static inline struct http_found stored(const char *lines, double age_s, const char *token, enum http_tier tier)
{
    struct http_entry *entry = arena_take(&arena, 1, sizeof *entry);

    http_entry_make(entry, REPLY(200, lines), &request.terms, &(struct http_arrival){.trip = {NOW, NOW}}, &arena);
    entry->lifetime.age_s = age_s;
    entry->token = span_text(token);
    return (struct http_found){entry, tier};
}

static inline void ends_with(int status, const char *lines, enum http_outcome outcome)
{
    assert_int_equal(step->kind, HTTP_STEP_END);
    assert_int_equal(step->reply->response.status, status);
    assert_string_equal(lines_of(step->reply->response.head.headers), lines);
    assert_int_equal(step->ending.outcome, outcome);
}

static inline void ends_in_trouble(enum http_outcome outcome)
{
    assert_true(step->kind == HTTP_STEP_END && !step->reply && step->ending.source == HTTP_FROM_TROUBLE);
    assert_int_equal(step->ending.outcome, outcome);
}

#endif
