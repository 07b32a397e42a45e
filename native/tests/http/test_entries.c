/* Tests an entry's lifetime under its own terms and under others, and for how long the entry is stored. */
#include "heads.h"

#include "core/http/entries.h"

#define TTL(seconds) .has_ttl = true, .ttl_s = (seconds)

static struct http_entry entry_of(const char *lines, struct http_terms terms)
{
    struct http_reply reply = {.response = {200, head_of(lines)}};
    struct http_arrival arrival = {.trip = {NOW, NOW}, .stated_age = reply.response.head.value[HTTP_AGE]};
    struct http_entry entry;

    http_entry_make(&entry, &reply, &terms, &arrival, &arena);
    return entry;
}

/* Return an entry as a client with these terms reads it, 30 seconds after it was stored. */
static struct http_entry read_later(struct http_entry entry, struct http_terms terms)
{
    double stored_s = http_entry_stored_s(&entry);

    entry.token = TEXT("token");
    http_entry_update(&entry, &(struct http_residence){.stored_s = stored_s, .left_s = stored_s - 30, .has_terms = true}, &terms, &arena);
    return entry;
}

static void other_terms_judge_an_entry_as_if_it_had_arrived_under_them(void **state)
{
    static const struct {
        const char *lines;
        struct http_terms before, after;
        struct http_lifetime lifetime;
        bool goes_early;
    } cases[] = {
        {"A: b", {TTL(60)}, {TTL(60)}, {30, 60, 60, 60}, false},
        {"A: b", {TTL(60)}, {TTL(20), .stale_s = 5}, {30, 20, 25, 25}, false},
        {"A: b", {TTL(60)}, {TTL(60), .stale_s = 600}, {30, 60, 660, 660}, true},
        {"A: b", {TTL(60)}, {.stale_s = 0}, {30, 0, 0, 0}, false},
        {"Cache-Control: max-age=100|Age: 50", {TTL(600)}, {.stale_s = 0}, {80, 100, 100, 100}, false},
        {"Cache-Control: max-age=100|Age: 50", {.stale_s = 0}, {TTL(40)}, {30, 40, 40, 40}, false},
        {"ETag: \"1\"", {.stale_s = 0}, {TTL(60)}, {30, 60, 60, 60}, false},
        {"Cache-Control: no-store", {TTL(60), .force = true}, {.force = true}, {0, 0, 0, 0}, false},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct http_entry entry = read_later(entry_of(cases[i].lines, cases[i].before), cases[i].after);
        struct http_lifetime found = entry.lifetime, wanted = cases[i].lifetime;
        if (found.age_s != wanted.age_s || found.fresh_s != wanted.fresh_s || found.loading_s != wanted.loading_s ||
            found.failing_s != wanted.failing_s || entry.goes_early != cases[i].goes_early)
            fail_msg("case %zu: %g %g %g %g", i, found.age_s, found.fresh_s, found.loading_s, found.failing_s);
        assert_string_equal(string_of(entry.token), "token");
    }
}

static void an_entry_lacks_what_concerns_only_its_caller(void **state)
{
    struct http_entry entry = entry_of("Age: 1|Set-Cookie: GCLB=1|Keep-Alive: 5|A: b", (struct http_terms){TTL(60)});

    (void)state;
    assert_string_equal(lines_of(entry.reply.response.head.headers), "A: b");
}

static void only_a_validator_keeps_an_expired_response(void **state)
{
    struct http_terms none = {0};
    struct http_entry plain = entry_of("Cache-Control: max-age=60", none), tagged = entry_of("Cache-Control: max-age=60|ETag: 1", none);
    struct http_entry empty = entry_of("A: b", none), lifeless = entry_of("ETag: 1", none);

    (void)state;
    assert_true(http_entry_stored_s(&plain) == 60 && http_entry_stored_s(&tagged) == 60 + HTTP_KEPT_S);
    assert_true(!http_entry_has_reply(&empty) && http_entry_has_reply(&lifeless) && !http_entry_is_shareable(&lifeless));
    assert_true(http_entry_replaces(&lifeless, &empty) && http_entry_replaces(&empty, &plain));
    assert_false(http_entry_replaces(&lifeless, &lifeless));
}

static void a_client_without_a_lifetime_keeps_the_terms_of_another(void **state)
{
    struct http_entry entry = read_later(entry_of("ETag: 1", (struct http_terms){TTL(5), .stale_s = 9000}), (struct http_terms){0});

    (void)state;
    assert_true(entry.has_other_terms && entry.other_terms.stale_s == 9000);
    assert_true(http_entry_stored_s(&entry) == 9005 - 30);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(other_terms_judge_an_entry_as_if_it_had_arrived_under_them),
        cmocka_unit_test(an_entry_lacks_what_concerns_only_its_caller),
        cmocka_unit_test(only_a_validator_keeps_an_expired_response),
        cmocka_unit_test(a_client_without_a_lifetime_keeps_the_terms_of_another),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}
