/* Bundled channels, into which one load stored several entries (`also` in Python). If one of their
 * keys is deleted or set, the whole channel goes, because the others may come from the same old
 * page.
 *
 * The node that runs the write must know that. The owner knows it from the load. The backup and
 * new owners are told with the entries that they get. Each remembers it as long as such an entry
 * may live.
 *
 * Part of the store. Call these functions under the node's lock.
 */
#ifndef PEERAGE_STORE_BUNDLED_H
#define PEERAGE_STORE_BUNDLED_H

#include "core/store/store.h"

/* Remember until `until_ms` that a channel is bundled. False: there is no room, so don't store the further entries. */
bool bundled_add(struct store *, uint64_t channel_hash, uint64_t until_ms, uint64_t now_ms);
bool bundled_has(const struct store *, uint64_t channel_hash, uint64_t now_ms);
void bundled_forget(struct store *, uint64_t channel_hash);
void bundled_free(struct store *);

#endif
