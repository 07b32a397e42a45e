/* Functions for the tests of the store. They make entries and check the byte count of the store. */
#ifndef PEERAGE_TESTS_SHELF_H
#define PEERAGE_TESTS_SHELF_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/errors.h"
#include "core/base/limits.h"
#include "core/base/memory.h"
#include "core/base/random.h"
#include "core/store/store.h"

#define ROOMY (64u << 20)
/* The most memory that a small entry takes, with its share of the tables. */
#define SMALL_ENTRY_BYTES 288u

extern const uint8_t shelf_hash_key[16];

struct span shelf_key(unsigned i);          /* "pages=key:<i>"; good until the fourth after it */
struct store_item shelf_item(struct span key, struct span bytes);   /* for ever, in channel 1 */
void shelf_let_go(struct store *);          /* free the dropped blobs */
/* Put until there is room, and free the dropped blobs. */
int shelf_put(struct store *, const struct store_item *, uint64_t now_ms);
int shelf_put_text(struct store *, struct span key, const char *text);
bool shelf_has(struct store *, struct span key);
uint64_t shelf_check(const struct store *);  /* asserts every invariant, counts the bytes */
uint64_t shelf_bytes(struct store *);       /* the count, checked */
uint64_t shelf_entries(struct store *);
void shelf_assert_text(struct store *, struct span key, const char *text);

#endif
