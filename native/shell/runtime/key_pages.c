/* Making a page of this node's keys (see key_pages.h). */
#include "shell/runtime/key_pages.h"

#include "core/base/memory.h"
#include "shell/runtime/locked.h"

/* The limits of a turn at the lock and of a page. They are small because no thread reads during a turn, and the loop
 * thread serves no peer during a page. */
#define ENTRIES_PER_TURN 32U
#define TURNS_PER_PAGE 32U
#define PAGE_FULL_BYTES 32768U
#define PAGE_ROOM_BYTES (PAGE_FULL_BYTES + 2 + KEY_BYTES_MAX + 8)

/* Add the next few entries' keys to the page, under the lock. Returns false if the page is complete. */
static bool take_turn(struct peerage *p, struct listing *listing, struct writer *page)
{
    struct locked t;

    locked_begin(p, &t);
    page->failed |= listing_must_wait(p->node, listing);
    bool more = !page->failed;
    for (unsigned i = 0; more && i < ENTRIES_PER_TURN; i++)
        more = listing_step(p->node, listing, t.now_ms, page) && writer_bytes(page) < PAGE_FULL_BYTES;
    locked_end(p, &t);
    return more;
}

struct blob *key_pages_reply(struct peerage *p, struct span request)
{
    struct listing listing;
    uint8_t *room = listing_read(&listing, request) ? mem_alloc(PAGE_ROOM_BYTES) : NULL;

    if (!room)
        return NULL;
    struct writer page = writer_of(room, PAGE_ROOM_BYTES);
    for (unsigned i = 0; i < TURNS_PER_PAGE && take_turn(p, &listing, &page); i++)
        continue;
    put_u64(&page, listing.cursor);
    struct blob *reply = page.failed ? NULL : blob_copy(span_of(room, writer_bytes(&page)));
    mem_free(room);
    return reply;
}
