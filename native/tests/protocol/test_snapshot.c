/* Tests of the encrypted chunks of snapshots and journals. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/base/bytes.h"
#include "core/snapshot/snapshot.h"

#define OLD "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define NEW "ff0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define CHUNK_BYTES ((size_t)SNAPSHOT_HEAD_BYTES + 4 + XCHACHA_TAG_BYTES)

struct test_file {
    uint8_t at[4 * CHUNK_BYTES];
    size_t bytes, offset;
    unsigned taken;
    bool is_journal;
};

static struct test_file three_chunks(uint8_t random, bool is_journal)
{
    struct test_file f = {.is_journal = is_journal};
    struct snapshot_cipher c;
    struct seal seal;

    assert_null(seal_init(&seal, span_text(OLD), span_text("label"), FRAME_HMAC));
    assert_true(snapshot_cipher_init(&c, &seal));
    c.random[0] = random;
    for (enum snapshot_kind kind = SNAPSHOT_ENTRIES; kind <= SNAPSHOT_END; kind++) {
        struct snapshot_chunk chunk = {is_journal ? SNAPSHOT_JOURNAL : kind, 77, span_text("page")};
        struct blob *sealed = snapshot_seal(&c, &chunk);
        memcpy(f.at + f.bytes, sealed->at, sealed->bytes);
        f.bytes += sealed->bytes;
        blob_unref(sealed);
    }
    snapshot_cipher_deinit(&c);
    return f;
}

static size_t read_bytes(void *context, uint8_t *to, size_t bytes)
{
    struct test_file *f = context;

    bytes = min_size(bytes, f->bytes - f->offset);
    memcpy(to, f->at + f->offset, bytes);
    f->offset += bytes;
    return bytes;
}

static bool take_chunk(void *context, const struct snapshot_chunk *chunk)
{
    ((struct test_file *)context)->taken++;
    assert_int_equal(chunk->wall_ms, 77);
    assert_true(span_equal(chunk->page, span_text("page")));
    return true;
}

static enum snapshot_verdict read_with(const char *secret, struct test_file *f)
{
    struct seal seal;

    f->offset = f->taken = 0;
    assert_null(seal_init(&seal, span_text(secret), span_text("label"), FRAME_AEAD));
    return snapshot_read(&seal, &(struct snapshot_source){read_bytes, take_chunk, f, f->is_journal});
}

static void either_secret_of_a_rotation_opens_it(void **state)
{
    struct test_file f = three_chunks(1, false);

    (void)state;
    assert_int_equal(read_with(NEW, &f), SNAPSHOT_OTHER_SECRET);
    assert_int_equal(read_with(NEW "," OLD, &f), SNAPSHOT_OK);
    assert_int_equal(f.taken, 2);
}

static void every_changed_or_missing_byte_is_noticed(void **state)
{
    (void)state;
    for (size_t i = 0; i < 3 * CHUNK_BYTES; i++) {
        struct test_file f = three_chunks(1, false);
        f.at[i] ^= 1;
        assert_int_not_equal(read_with(OLD, &f), SNAPSHOT_OK);
        f.bytes = i;
        assert_int_equal(read_with(OLD, &f), SNAPSHOT_TRUNCATED);
    }
}

static void chunks_cannot_be_moved_or_added(void **state)
{
    struct test_file f = three_chunks(1, false), other = three_chunks(2, false);

    (void)state;
    memcpy(f.at, other.at, CHUNK_BYTES);
    assert_int_equal(read_with(OLD, &f), SNAPSHOT_DAMAGED);
    f = other;
    memcpy(f.at + CHUNK_BYTES, f.at, CHUNK_BYTES);
    assert_int_equal(read_with(OLD, &f), SNAPSHOT_DAMAGED);
    other.bytes++;
    assert_int_equal(read_with(OLD, &other), SNAPSHOT_DAMAGED);
}

static void a_journal_has_several_writers_and_may_end_within_a_chunk(void **state)
{
    struct test_file f = three_chunks(1, true), other = three_chunks(2, true);

    (void)state;
    memcpy(f.at + CHUNK_BYTES, other.at, CHUNK_BYTES);
    f.bytes--;
    assert_int_equal(read_with(OLD, &f), SNAPSHOT_OK);
    assert_int_equal(f.taken, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(either_secret_of_a_rotation_opens_it),
        cmocka_unit_test(every_changed_or_missing_byte_is_noticed),
        cmocka_unit_test(chunks_cannot_be_moved_or_added),
        cmocka_unit_test(a_journal_has_several_writers_and_may_end_within_a_chunk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
