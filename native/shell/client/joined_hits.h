/* Wrappers that let the binding call the functions of core/store/joined.h, by taking the node's lock. Objects are
 * released as peerage_set_release says. In a forked child, the wrappers find and keep nothing. */
#ifndef PEERAGE_SHELL_CLIENT_JOINED_HITS_H
#define PEERAGE_SHELL_CLIENT_JOINED_HITS_H

#include "core/store/joined.h"
#include "peerage.h"

/* Look up the joined copy of a value in pieces. If there is one, `retain` is called under the node's lock, to give
 * the caller a reference to it. */
struct joined_found joined_hits_find(peerage *, const struct joined_name *, void (*retain)(void *object));
bool joined_hits_add(peerage *, const struct joined_name *, const struct joined_pieces *, void *object, size_t bytes);
bool joined_hits_replace(peerage *, const struct joined_name *, void *object, size_t bytes);
size_t joined_hits_take_due(peerage *, uint8_t manifest[STORE_INLINE_BYTES_MAX]);

#endif
