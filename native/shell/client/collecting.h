/* What the binding needs for dependent results: a collector (core/cache/collector.h) whose functions take the node's
 * lock, and the origin of an answer. Only one thread at a time may use a collector. */
#ifndef PEERAGE_SHELL_CLIENT_COLLECTING_H
#define PEERAGE_SHELL_CLIENT_COLLECTING_H

#include "core/cache/collector.h"
#include "peerage.h"

/* Make the node keep a ledger from now on. Returns 0, or a negative error. */
int collecting_keep_ledger(peerage *);
/* Begin to collect. Returns 0, or a negative error, after which the collector is not initialized. */
int collecting_begin(peerage *, struct collector *);

/* Describe the entry that an answer has come from, without its key and channel. The header borrows from the answer. */
struct used_result collecting_origin_of(const struct peerage_answer *);
/* Describe a result that has no entry. `tags` are as in peerage_item. It expires after `ttl_ms`, unless that is NEVER_MS. */
struct used_result collecting_origin_of_run(peerage *, struct span tags, uint64_t ttl_ms);

/* Add a result. Its channel's hash is taken from `channel`, unless that is empty. */
void collecting_add_result(peerage *, struct collector *, struct used_result, struct span channel);
void collecting_add_mark(peerage *, struct collector *, struct span name, struct span label);
void collecting_fit(peerage *, struct collector *, size_t names_max);
bool collecting_invalidated_since(peerage *, const struct collector *, uint64_t moment);
/* Return the header, or NULL if the collector has a flaw. *ttl_ms gets what is left of the shortest life, or NEVER_MS. */
struct blob *collecting_seal(peerage *, struct collector *, uint64_t *ttl_ms);

/* Return whether the ledger has all confirmed writes, as far as this node can tell. */
bool collecting_ledger_is_current(peerage *);
/* Outdate the results that have used this key, because it was refreshed. With peers, the refresh's renewal does that. */
void collecting_note_refresh(peerage *, struct span key);
/* Return all blames (core/store/dependents.h), each as count 8, then tally and source with a length of 2 bytes in front.
 * Returns NULL if memory is short. */
struct blob *collecting_blames(peerage *);

#endif
