/* The names of release 12028b4, forwarded to today's. docs/UPGRADING.md says what to write instead.
 *
 * peerage.h includes this header, so old programs compile unchanged. Define PEERAGE_NO_DEPRECATED
 * to leave it out, and to find the lines that still need it.
 */
#ifndef PEERAGE_DEPRECATED_H
#define PEERAGE_DEPRECATED_H

#ifndef PEERAGE_H
#include "peerage.h"
#endif

#ifdef __cplusplus
extern "C" {
#endif

/* These have only been renamed. */

#define PEERAGE_JSON PEERAGE_PLAIN      /* Python workers can't read JSON under this type */
#define PEERAGE_LOOKING PEERAGE_DISCOVERING
#define PEERAGE_PENDING_TALLY PEERAGE_PENDING_COUNTER
#define PEERAGE_TIER_HEIR PEERAGE_TIER_BACKUP
#define PEERAGE_WARMING PEERAGE_JOINING
#define peerage_attend peerage_next_notice
#define peerage_forget peerage_free
#define peerage_get_borrowed peerage_get
#define peerage_tally peerage_counter
#define peerage_tally_add peerage_counter_add
#define peerage_tally_take peerage_counter_take

/* These have no successor. */

#define PEERAGE_E_LOAD_FAILED (-7)      /* never returned */
#define PEERAGE_NOTICE_RELEASE 100

PEERAGE_API peerage_blob *peerage_blob_ref(peerage_blob *);
/* Make peerage_next_notice return PEERAGE_NOTICE_RELEASE. */
PEERAGE_API void peerage_ring_release(peerage *);
/* Set the early_ms of a registered loader. */
PEERAGE_API int peerage_refresh_early(peerage *, const void *loader, size_t bytes,
                                      uint32_t early_ms);

/* A port is a peerage_client with three differences. A completion follows PEERAGE_LOAD too, a
 * counter completes with PEERAGE_EVENT_TALLY, and peerage_port_gone hands back the open tokens. */

typedef struct peerage_port peerage_port;
#define PEERAGE_EVENT_TALLY 100

PEERAGE_API int peerage_port_new(peerage *, peerage_port **out);
PEERAGE_API int peerage_port_fd(const peerage_port *);
PEERAGE_API void peerage_port_ask(peerage_port *, const struct peerage_ask *, void *token,
                                  struct peerage_answer *);
PEERAGE_API int peerage_port_change(peerage_port *, const struct peerage_ask *name,
                                    const struct peerage_item *item, int by_channel, void *token);
PEERAGE_API int peerage_port_tally(peerage_port *, const struct peerage_counter *, uint64_t amount,
                                   uint64_t limit, void *token, uint64_t *total);
PEERAGE_API void peerage_port_run(peerage_port *);
PEERAGE_API int peerage_port_next(peerage_port *, struct peerage_event *);
PEERAGE_API int peerage_port_leave(peerage_port *, void *token);
PEERAGE_API void peerage_start_port(peerage *, peerage_port *);
PEERAGE_API void peerage_port_gone(peerage_port *, void (*token_gone)(void *token, void *argument),
                                   void *argument);

/* Four functions have other parameters today. The number of arguments tells the calls apart. */

PEERAGE_API int peerage_old_change(peerage *, const struct peerage_ask *name,
                                   const struct peerage_item *item, int by_channel,
                                   struct peerage_report *report);
PEERAGE_API int peerage_old_take(peerage *, uint32_t timeout_ms, struct peerage_load *out);
PEERAGE_API int peerage_old_fail(peerage *, uint64_t load_id, const void *error, size_t bytes,
                                 uint32_t negative_ttl_ms);
PEERAGE_API int peerage_old_register(peerage *, const void *loader, size_t bytes, int is_async);

/* Expands to `old` for exactly five arguments, and otherwise to `now`.
 * Only then is PEERAGE_FOUND the sixth, and puts
 * `old` in the second place. Commas within compound literals never turn a new call into an old. */
#define PEERAGE_IF_FIVE(old, now, ...) \
    PEERAGE_SECOND(PEERAGE_SIXTH(__VA_ARGS__, PEERAGE_FOUND, ~, ~)(old), now, ~)
#define PEERAGE_FOUND(old) ~, old       /* NOLINT(bugprone-macro-parentheses) */
#define PEERAGE_SIXTH(a, b, c, d, e, f, ...) f
#define PEERAGE_SECOND(...) PEERAGE_SIXTH(~, ~, ~, ~, __VA_ARGS__)

#define peerage_change(...) \
    PEERAGE_IF_FIVE(peerage_old_change, peerage_change, __VA_ARGS__)(__VA_ARGS__)
#define peerage_fail(...) PEERAGE_IF_FIVE(peerage_old_fail, peerage_fail, __VA_ARGS__)(__VA_ARGS__)
#define peerage_register(...) \
    PEERAGE_IF_FIVE(peerage_old_register, peerage_register, ~, __VA_ARGS__)(__VA_ARGS__)
#define peerage_take(...) \
    PEERAGE_IF_FIVE(peerage_old_take, peerage_take, ~, ~, __VA_ARGS__)(__VA_ARGS__)

/* These macros let five functions take a const node, as they used to. They change nothing but its lock. */

PEERAGE_API peerage *peerage_unconst(const peerage *);
#define peerage_address(p, ...) peerage_address(peerage_unconst(p), __VA_ARGS__)
#define peerage_coordinator(p, ...) peerage_coordinator(peerage_unconst(p), __VA_ARGS__)
#define peerage_members(p, ...) peerage_members(peerage_unconst(p), __VA_ARGS__)
#define peerage_owner(p, ...) peerage_owner(peerage_unconst(p), __VA_ARGS__)
#define peerage_stats(p, ...) peerage_stats(peerage_unconst(p), __VA_ARGS__)

#ifdef __cplusplus
}
#endif
#endif
