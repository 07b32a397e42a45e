/* Fuzzes the parsers of replication that need no peer: a report, and a page of a snapshot with its replicas or marks.
 * Whatever was read can be written, and read again. fuzz_node.c sends the requests. */
#include <stdlib.h>

#include "core/node/node.h"

#define NOW_MS 1000000u

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

static void check_report(struct span in)
{
    struct report first = {.nodes = NULL}, again = {.nodes = NULL};
    struct blob *written = report_decode(in, &first) ? report_encode(&first) : NULL;

    if (written && (!report_decode(blob_span(written), &again) || again.said != first.said ||
                    again.sum != first.sum || again.count != first.count))
        abort();
    blob_unref(written);
    report_deinit(&first);
    report_deinit(&again);
}

static void check_replica(const struct replica *first)
{
    struct page page = {.blob = NULL};
    struct replica again;

    page_put_replica(&page, first, NOW_MS);
    struct blob *written = page_take(&page);
    struct reader in = reader_of(blob_span(written));
    if (!replica_decode(&in, NOW_MS, 0, &again) || !take_done(&in) ||
        again.item.version != first->item.version || again.item.expires_ms != first->item.expires_ms ||
        !span_equal(again.item.key, first->item.key) || !span_equal(again.item.bytes, first->item.bytes))
        abort();
    blob_unref(written);
}

static void check_snapshot(struct span in)
{
    struct node_config config = {
        .cache = {.label = span_text("x"), .cache_bytes = 1u << 16, .timeout_ms = 250,
                  .load_timeout_ms = 10000},
        .wall_ms = 1700000000000u,
    };
    struct export_cursor cursor = {.entries = 0};
    struct node *first, *second;
    struct blob *page;

    if (node_new(&first, &config, NOW_MS) != 0 || node_new(&second, &config, NOW_MS) != 0)
        abort();
    replication_import(node_replication(first), in, in.bytes % 2 * 5000, NOW_MS);
    while ((page = replication_export(node_replication(first), &cursor, NOW_MS))) {
        if (!replication_import(node_replication(second), blob_span(page), 0, NOW_MS))
            abort();
        blob_unref(page);
    }
    node_free(first);
    node_free(second);
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct reader replicas = reader_of(span_of(in, bytes));
    struct replica e;

    check_report(span_of(in, bytes));
    take_u8(&replicas);         /* the page's kind */
    while (replica_decode(&replicas, NOW_MS, 0, &e))
        check_replica(&e);
    check_snapshot(span_of(in, bytes));
    return 0;
}
