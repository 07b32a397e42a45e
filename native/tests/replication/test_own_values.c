/* Tests which saved files hold a value that the application has set. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/journal/chunks.h"
#include "core/journal/names.h"
#include "core/journal/own_values.h"
#include "core/replication/replica.h"
#include "sim/disk.h"

#define SECRET "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define OTHER_SECRET "ff0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define BOOT_ID 7u
#define SAVED_MS 1000000u       /* on both clocks */
#define TTL_MS 60000u
#define STORY(name) cmocka_unit_test_setup_teardown(name, open_disk, close_disk)

static struct disk disk;
static struct seal seal;
static struct rendezvous hash;
static uint64_t now_ms, last_version;

static struct moment read_clocks(struct port *port) { return (void)port, (struct moment){now_ms, now_ms}; }
static bool draw(struct port *port, void *to, size_t bytes) { return (void)port, memset(to, 1, bytes); }
static int list(struct port *port, port_found *found, void *argument) { return (void)port, disk_list(&disk, found, argument); }
static int open_file(struct port *port, const char *path, enum port_mode mode) { return (void)port, disk_open(&disk, path, mode); }
static void close_file(struct port *port, int handle) { (void)port, (void)handle; }
static int write_file(struct port *port, int handle, uint64_t at, struct span s) { return (void)port, disk_write(&disk, handle, at, s); }

static int64_t read_file(struct port *port, int handle, uint64_t at, uint8_t *to, size_t bytes)
{
    (void)port;
    return disk_read(&disk, handle, at, to, bytes);
}

static const struct port_calls calls = {.now = read_clocks, .random = draw, .list = list, .open = open_file,
                                        .close = close_file, .read = read_file, .write = write_file};
static struct port port = {.call = &calls};

static int open_disk(void **state)
{
    struct file generation = {.kind = FILE_GENERATION, .id = 1, .place = PLACE_CURRENT};

    (void)state;
    now_ms = SAVED_MS;
    disk_init(&disk, 1);
    rendezvous_init(&hash, span_text("label"));
    assert_null(seal_init(&seal, span_text(SECRET), span_text("label"), FRAME_HMAC));
    return disk_make_folder(&disk, PATH_LIVE) | disk_make_folder(&disk, PATH_CURRENT) |
           disk_make_folder(&disk, names_path(&generation).text);
}

static int close_disk(void **state)
{
    (void)state;
    disk_deinit(&disk);
    return 0;
}

static struct replica set_of(const char *key)
{
    struct store_item item = {.key = span_text(key), .bytes = span_text("value"), .is_set = true, .version = ++last_version,
                              .stored_ms = SAVED_MS, .expires_ms = SAVED_MS + TTL_MS, .stale_until_ms = SAVED_MS + TTL_MS};

    return (struct replica){.item = item, .has_value = true};
}

static struct replica delete_of(const char *key)
{
    return (struct replica){.item = {.key = span_text(key), .version = ++last_version, .stored_ms = SAVED_MS}};
}

static struct blob *page_of(struct replica e, bool has_kind)
{
    struct page page = {.blob = NULL};
    uint8_t kind = PAGE_OF_REPLICAS;

    page_put(&page, span_of(&kind, has_kind));
    page_put_replica(&page, &e, SAVED_MS);
    return page_take(&page);
}

/* Write a new log with this record, and return its handle. */
static int log_record(struct replica e)
{
    struct file log = {.kind = FILE_LOG, .id = e.item.version, .detail = seal.keys[0].id, .place = PLACE_CURRENT, .generation = 1};
    struct blob *page = page_of(e, true);
    struct chunk chunk = {.kind = CHUNK_ENTRIES, .at = {SAVED_MS, SAVED_MS}, .page = blob_span(page)};
    struct chunk_writer writer;

    assert_int_equal(chunks_create(&writer, &port, names_path(&log).text, &seal, BOOT_ID), 0);
    assert_int_equal(chunks_append(&writer, &port, &chunk), 0);
    int handle = writer.handle;
    chunks_close(&writer, &port);
    blob_unref(page);
    return handle;
}

static bool journal_has_any(void) { return own_values_in_journal(&port, &seal, &hash, BOOT_ID); }

static size_t read_page(void *context, uint8_t *to, size_t bytes)
{
    struct reader *in = context;

    bytes = min_size(bytes, reader_left(in));
    take_copy(in, to, bytes);
    return bytes;
}

/* Search a file that has one chunk of this kind with this record, and that lacks its last `cut_bytes`. */
static bool snapshot_has_any(enum snapshot_kind kind, struct replica e, size_t cut_bytes)
{
    struct blob *page = page_of(e, kind != SNAPSHOT_SPARES);
    struct snapshot_chunk chunks[] = {{kind, SAVED_MS, blob_span(page)}, {SNAPSHOT_END, SAVED_MS, SPAN_NONE}};
    struct page file = {.blob = NULL};
    struct snapshot_cipher cipher;

    assert_true(snapshot_cipher_init(&cipher, &seal));
    for (size_t i = 0; i < (kind == SNAPSHOT_JOURNAL ? 1u : 2u); i++) {
        struct blob *sealed = snapshot_seal(&cipher, &chunks[i]);
        page_put(&file, blob_span(sealed));
        blob_unref(sealed);
    }
    snapshot_cipher_deinit(&cipher);
    struct reader in = reader_of(span_of(file.blob->at, file.bytes - cut_bytes));
    struct snapshot_source source = {.read = read_page, .context = &in, .is_journal = kind == SNAPSHOT_JOURNAL};
    bool has_any = own_values_in_snapshot(&source, &seal, now_ms);
    blob_unref(page_take(&file));
    blob_unref(page);
    return has_any;
}

static void records_and_pieces_are_no_own_values(void **state)
{
    static const char *const keys[] = {
        "(peerage.throttles)=1", "(peerage.routes=1", "peerage.paths=a", "peerage.versions=a", "(peerage.polls(1)=turn",
        "(peerage%20leases=note a", "(files:=piece0",
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        log_record(set_of(keys[i]));
        assert_false(snapshot_has_any(SNAPSHOT_ENTRIES, set_of(keys[i]), 0));
    }
    assert_false(journal_has_any());
}

static void a_set_value_counts_until_it_is_deleted(void **state)
{
    static const char *const keys[] = {"sessions=ann", "(peerage%20once=code", "peerage.paths2=a", "peerage=a", "a=peerage.paths"};

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        log_record(set_of(keys[i]));
        assert_true(journal_has_any());
        log_record(delete_of(keys[i]));
        assert_false(journal_has_any());
        assert_true(snapshot_has_any(SNAPSHOT_ENTRIES, set_of(keys[i]), 0));
        assert_false(snapshot_has_any(SNAPSHOT_ENTRIES, delete_of(keys[i]), 0));
    }
}

static void a_set_value_counts_until_its_cache_is_cleared(void **state)
{
    (void)state;
    log_record(set_of("sessions=ann"));
    struct replica clear = delete_of("sessions");
    clear.is_mark = true;
    log_record(clear);
    assert_false(journal_has_any());
}

static void a_set_value_counts_in_each_kind_of_file_until_it_expires(void **state)
{
    static const enum snapshot_kind kinds[] = {SNAPSHOT_ENTRIES, SNAPSHOT_JOURNAL, SNAPSHOT_SPARES};

    (void)state;
    log_record(set_of("sessions=ann"));
    for (now_ms = SAVED_MS + TTL_MS - 1; now_ms <= SAVED_MS + TTL_MS; now_ms++) {
        bool lives = now_ms < SAVED_MS + TTL_MS;
        assert_int_equal(journal_has_any(), lives);
        for (size_t i = 0; i < ARRAY_COUNT(kinds); i++)
            assert_int_equal(snapshot_has_any(kinds[i], set_of("sessions=ann"), 0), lives);
    }
}

static void a_result_is_no_own_value(void **state)
{
    struct replica result = set_of("prices:price:1");

    (void)state;
    result.item.is_set = false;
    assert_false(snapshot_has_any(SNAPSHOT_ENTRIES, result, 0));
}

static void damage_counts_as_an_own_value(void **state)
{
    (void)state;
    int handle = log_record(set_of("peerage.paths=a"));
    disk_write(&disk, handle, FILE_BEGIN_BYTES + CHUNK_HEAD_BYTES, span_text("damage"));
    assert_true(journal_has_any());
    assert_true(snapshot_has_any(SNAPSHOT_ENTRIES, set_of("peerage.paths=a"), 1));
}

static void another_secret_counts_as_an_own_value(void **state)
{
    (void)state;
    log_record(set_of("peerage.paths=a"));
    assert_null(seal_init(&seal, span_text(OTHER_SECRET), span_text("label"), FRAME_HMAC));
    assert_true(journal_has_any());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORY(records_and_pieces_are_no_own_values),
        STORY(a_set_value_counts_until_it_is_deleted),
        STORY(a_set_value_counts_until_its_cache_is_cleared),
        STORY(a_set_value_counts_in_each_kind_of_file_until_it_expires),
        STORY(a_result_is_no_own_value),
        STORY(damage_counts_as_an_own_value),
        STORY(another_secret_counts_as_an_own_value),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
