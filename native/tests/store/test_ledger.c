/* The ledger, its exchange, and the header of a dependent result. The steps are those of core/store/ledger.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/store/ledger.h"

#define USED 7u
#define START 1000u

struct result {
    uint8_t bytes[USES_FIXED_BYTES + USE_BYTES + 16];
    struct uses uses;
};

/* Make a result that has used USED in this version. */
static const struct uses *make_result(struct result *r, uint64_t version, uint64_t moment, uint64_t excused)
{
    struct use_source source = {span_text("c:f:"), 0};
    struct uses fixed = {.bytes = (uint32_t)(USES_FIXED_BYTES + USE_BYTES + uses_source_bytes(source.label)), .count = 1,
                         .moment = moment, .excused = excused};
    struct writer w = writer_of(r->bytes, sizeof r->bytes);

    uses_put_fixed(&w, &fixed);
    uses_put_use(&w, (struct use){USED, version, 0});
    uses_put_source(&w, source);
    assert_true(uses_decode(span_of(r->bytes, writer_bytes(&w)), &r->uses));
    return &r->uses;
}

static struct ledger *small_ledger(uint64_t clock)
{
    struct ledger *l = ledger_new(clock, 0);

    l->names_max = 8;
    return l;
}

static void hear(struct ledger *l, uint64_t name, uint64_t version)
{
    ledger_note(l, (struct news){.name = name, .version = version, .at = version, .is_broadcast = true});
}

static void hear_others(struct ledger *l, uint64_t from, unsigned count)
{
    for (uint64_t version = from; version < from + count; version++)
        hear(l, version + 100000, version);
}

/* Let `to` fetch from `from`. Unless it is NULL, *bytes gets the size of the answer. */
static struct ledger_adoption fetch(struct ledger *to, const struct ledger *from, size_t *bytes)
{
    struct blob *asked = ledger_encode_request(to, 0);
    struct ledger_request request;

    assert_true(ledger_decode_request(blob_span(asked), &request));
    struct blob *answer = ledger_encode_answer(from, &request);
    struct ledger_adoption adoption = ledger_adopt(to, blob_span(answer));
    if (bytes)
        *bytes = answer->bytes;
    blob_unref(asked);
    blob_unref(answer);
    return adoption;
}

static void only_a_later_version_of_a_used_name_outdates(void **state)
{
    struct ledger *l = small_ledger(START);
    struct result r;

    (void)state;
    hear(l, USED, 1500);
    const struct uses *uses = make_result(&r, 1500, 1600, 0);
    uint64_t compared = l->number;
    hear(l, USED, 1400);
    hear_others(l, 2000, 1);
    assert_int_equal(ledger_compare(l, uses, compared), LEDGER_HOLDS);
    compared = l->number;
    hear(l, USED, 1501);
    assert_int_equal(ledger_compare(l, uses, compared), 0);
    ledger_free(l);
}

static void a_result_lasts_while_it_is_compared_before_news_is_lost(void **state)
{
    struct ledger *l = small_ledger(START);
    struct result r;
    const struct uses *uses = make_result(&r, 0, START, 0);
    uint64_t compared = l->number;

    (void)state;
    for (uint64_t from = 2000; from < 2100; from += 4) {
        hear_others(l, from, 4);
        assert_int_equal(ledger_compare(l, uses, compared), LEDGER_HOLDS);
        compared = l->number;
    }
    hear(l, USED, 3000);
    hear_others(l, 3001, 8);
    assert_int_equal(ledger_compare(l, uses, compared), LEDGER_CANNOT_TELL);
    ledger_free(l);
}

static void a_result_from_before_the_floor_needs_a_sender_that_has_compared_it(void **state)
{
    struct ledger *l = small_ledger(START);
    struct result r;
    const struct uses *uses = make_result(&r, 0, START - 1, 0);

    (void)state;
    assert_int_equal(ledger_admit(l, uses, 0), LEDGER_CANNOT_TELL);
    assert_int_equal(ledger_admit(l, uses, 2000), LEDGER_HOLDS);
    hear(l, USED, 1500);
    assert_int_equal(ledger_admit(l, uses, 2000), 0);
    ledger_free(l);
}

static void a_late_start_of_its_maker_excuses_no_result(void **state)
{
    struct ledger *l = small_ledger(START);
    struct result r;

    (void)state;
    hear(l, USED, 1500);
    assert_int_equal(ledger_admit(l, make_result(&r, 0, 9000, 0), LEDGER_JUST_MADE), 0);
    assert_int_equal(ledger_admit(l, make_result(&r, 0, 9000, 1500), LEDGER_JUST_MADE), LEDGER_HOLDS);
    ledger_free(l);
}

static void a_fetch_brings_what_was_missed_and_lowers_the_floor(void **state)
{
    struct ledger *old = small_ledger(START), *young = small_ledger(5000);
    size_t first, second;

    (void)state;
    hear(old, USED, 1500);
    assert_false(fetch(young, old, &first).has_gap);
    assert_int_equal(ledger_version(young, USED, NULL), 1500);
    assert_int_equal(ledger_floor(young), START);
    fetch(young, old, &second);
    assert_true(second < first);
    ledger_free(old);
    ledger_free(young);
}

static void news_that_was_missed_and_then_lost_is_a_gap(void **state)
{
    struct ledger *hearing = small_ledger(START), *deaf = small_ledger(START);
    struct result r;
    const struct uses *uses = make_result(&r, 0, START, 0);

    (void)state;
    hear(hearing, USED, 1500);
    hear_others(hearing, 2000, 8);
    assert_true(fetch(deaf, hearing, NULL).has_gap);
    assert_true(ledger_enter_epoch(deaf, 3000));
    assert_int_equal(ledger_compare(deaf, uses, deaf->number), LEDGER_CANNOT_TELL);
    assert_int_equal(ledger_admit(deaf, uses, 4000), LEDGER_CANNOT_TELL);
    ledger_free(hearing);
    ledger_free(deaf);
}

static void a_gap_shows_although_both_sides_have_lost_news(void **state)
{
    struct ledger *hearing = small_ledger(START), *deaf = small_ledger(START);

    (void)state;
    hear(hearing, USED, 1500);
    hear_others(hearing, 2000, 8);
    hear_others(deaf, 1600, 9);
    assert_true(fetch(deaf, hearing, NULL).has_gap);
    ledger_free(hearing);
    ledger_free(deaf);
}

static void later_formats_are_refused(void **state)
{
    struct ledger *l = small_ledger(START);
    struct blob *asked = ledger_encode_request(l, 0);
    uint8_t answer[25] = {2};
    struct ledger_request request;
    struct result r;

    (void)state;
    size_t bytes = make_result(&r, 0, START, 0)->bytes;
    assert_false(uses_decode(span_of(r.bytes, bytes - 1), &r.uses));
    r.bytes[1]++;
    assert_false(uses_decode(span_of(r.bytes, bytes), &r.uses));
    blob_fill(asked)[0]++;
    assert_false(ledger_decode_request(blob_span(asked), &request));
    assert_false(ledger_adopt(l, span_of(answer, sizeof answer)).is_readable);
    blob_unref(asked);
    ledger_free(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_later_version_of_a_used_name_outdates),
        cmocka_unit_test(a_result_lasts_while_it_is_compared_before_news_is_lost),
        cmocka_unit_test(a_result_from_before_the_floor_needs_a_sender_that_has_compared_it),
        cmocka_unit_test(a_late_start_of_its_maker_excuses_no_result),
        cmocka_unit_test(a_fetch_brings_what_was_missed_and_lowers_the_floor),
        cmocka_unit_test(news_that_was_missed_and_then_lost_is_a_gap),
        cmocka_unit_test(a_gap_shows_although_both_sides_have_lost_news),
        cmocka_unit_test(later_formats_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
