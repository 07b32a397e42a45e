/* Running Lua scripts in Redis by their hash, so that their text is not sent each time.
 *
 * A connection sends the text of a script once, with EVAL. After that it uses EVALSHA, until the
 * server answers NOSCRIPT. That needs no round trip in advance, and no right to SCRIPT LOAD.
 */
#ifndef PEERAGE_SHELL_REDIS_REDIS_EVAL_H
#define PEERAGE_SHELL_REDIS_REDIS_EVAL_H

#include <hiredis/async.h>
#include <stdbool.h>

/* The scripts that a connection has sent to the server. Set `count` to 0 to forget them. */
struct redis_known_scripts {
    struct {
        const char *text;       /* the script; it is a constant, so its address identifies it */
        char sha[41];
    } all[32];
    unsigned count;
};

/* One call of a script, which can be sent more than once. */
struct redis_eval {
    const char *script;
    char *arguments;            /* the arguments as a RESP array, from redisvFormatCommand; or NULL */
    size_t bytes;
};

/* Format the arguments of a script's call. `format` begins with the number of keys.
 * Returns false if memory is short. */
bool redis_eval_init(struct redis_eval *, const char *script, const char *format, va_list);
/* Send the call, by EVALSHA if the server knows the script and by EVAL otherwise. Returns false if memory is short. */
bool redis_eval_send(const struct redis_eval *, struct redis_known_scripts *, redisAsyncContext *,
                     redisCallbackFn *, void *token);
/* Free the call's arguments. This may be called any number of times. */
void redis_eval_deinit(struct redis_eval *);

/* Return whether the reply is NOSCRIPT, so that the script has not run. The reply may be NULL. */
bool redis_eval_is_unknown(const redisReply *);

#endif
