/* Sends a Lua script by EVAL the first time, and by EVALSHA afterwards (see redis_eval.h). */
#include "shell/redis/redis_eval.h"

#include <openssl/evp.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/memory.h"
#include "shell/system/fork.h"

#define FRAMING_BYTES 80U       /* room for the command's name and the three RESP length headers before the script */

static const char *known_sha(const struct redis_known_scripts *known, const char *script)
{
    for (unsigned i = 0; i < known->count; i++) {
        if (known->all[i].text == script)
            return known->all[i].sha;
    }
    return NULL;
}

/* Note a script's hash, so that later calls use EVALSHA. If that fails, the script keeps being sent as text. */
static void remember_script(struct redis_known_scripts *known, const char *script)
{
    uint8_t sha[20];

    if (known->count == sizeof known->all / sizeof known->all[0])
        return;
    fork_hold();
    bool is_hashed = EVP_Digest(script, strlen(script), sha, NULL, EVP_sha1(), NULL) == 1;
    fork_release();
    if (!is_hashed)
        return;
    sodium_bin2hex(known->all[known->count].sha, sizeof known->all[0].sha, sha, sizeof sha);
    known->all[known->count++].text = script;
}

bool redis_eval_init(struct redis_eval *e, const char *script, const char *format, va_list arguments)
{
    *e = (struct redis_eval){.script = script};
    int bytes = redisvFormatCommand(&e->arguments, format, arguments);

    e->bytes = bytes > 0 ? (size_t)bytes : 0;
    return bytes > 0;
}

/* Build the EVAL or EVALSHA command, and send it. `e->arguments` is already a RESP array, "*<count>\r\n<words>". Two
 * words are inserted at its front: the command's name, and the script's text or hash. */
bool redis_eval_send(const struct redis_eval *e, struct redis_known_scripts *known, redisAsyncContext *context,
                     redisCallbackFn *answered, void *token)
{
    const char *sha = known_sha(known, e->script);
    const char *name = sha ? "EVALSHA" : "EVAL", *script = sha ? sha : e->script;
    char *words;
    unsigned long count = strtoul(e->arguments + 1, &words, 10);
    size_t words_bytes = e->bytes - (size_t)(words - e->arguments), room = FRAMING_BYTES + strlen(script);
    char *command = mem_alloc(room + words_bytes + 1);

    if (!command)
        return false;
    size_t front_bytes = (size_t)snprintf(command, room, "*%lu\r\n$%zu\r\n%s\r\n$%zu\r\n%s", count + 2,
                                          strlen(name), name, strlen(script), script);
    memcpy(command + front_bytes, words, words_bytes);
    command[front_bytes + words_bytes] = '\0';      /* hiredis parses the command with strchr */
    bool sent = redisAsyncFormattedCommand(context, answered, token, command, front_bytes + words_bytes) == REDIS_OK;
    mem_free(command);
    if (sent && !sha)
        remember_script(known, e->script);
    return sent;
}

void redis_eval_deinit(struct redis_eval *e)
{
    redisFreeCommand(e->arguments);
    e->arguments = NULL;
}

bool redis_eval_is_unknown(const redisReply *a)
{
    return a && a->type == REDIS_REPLY_ERROR && strncmp(a->str, "NOSCRIPT", 8) == 0;
}
