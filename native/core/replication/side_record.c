/* Writing and restoring the record of a side (see side_record.h). */
#include "core/replication/side_record.h"

#include "core/replication/replication_state.h"

#define FORMAT_VERSION 1u
#define EXTENSION_VERSION 1u

static void put_extension(const struct replication *r, struct page *page)
{
    uint8_t bytes[1 + RETURNS_BYTES];
    struct writer w = writer_of(bytes, sizeof bytes);

    put_u8(&w, EXTENSION_VERSION);
    sides_put_returns(r, &w);
    page_put(page, span_of(bytes, sizeof bytes));
}

void side_record_put(struct replication *r, struct page *page, uint64_t at_ms)
{
    struct replica record = {.item = {.key = SIDE_RECORD_KEY, .version = versions_now(r), .stored_ms = at_ms,
                                      .is_copy = true}};
    struct page side = {.blob = NULL};
    uint8_t version = FORMAT_VERSION;

    if (!r->holds || !keeps_rule(r, RULE_FILED_SIDES))
        return;
    page_put(&side, span_of(&version, 1));
    sides_put(r, &side);
    sides_put_origin(r, &side);
    put_extension(r, &side);
    struct blob *bytes = page_take(&side);
    record.receipts = blob_span(bytes);
    page_put_replica(page, &record, at_ms);
    page->failed |= !bytes;
    blob_unref(bytes);
}

bool side_record_restore(struct replication *r, struct span side, uint64_t age_ms, bool may_be_apart)
{
    struct reader in = reader_of(side);
    struct side filed;

    if (take_u8(&in) != FORMAT_VERSION || !sides_take(r, &in, &filed))
        return true;
    sides_take_origin(r, &in, &filed);
    if (reader_left(&in) && take_u8(&in) >= EXTENSION_VERSION)
        sides_take_returns(r, &in, &filed);
    filed.origin_ms -= (int64_t)min_u64(age_ms, CLOCK_ERROR_MS_MAX);
    return in.failed || sides_admit(r, &filed, may_be_apart);
}
