/* Operating failures. This table makes the enum, the texts, and in the binding the Python
 * exceptions. Functions return 0 or one of these, negative. The public header repeats the numbers,
 * and a static assertion checks them.
 */
#ifndef PEERAGE_BASE_ERRORS_H
#define PEERAGE_BASE_ERRORS_H

/* X(name, number, text) */
#define PEERAGE_ERRORS(X)                                                        \
    X(NOMEM, 1, "out of memory")                                                 \
    X(TOO_BIG, 2, "too big: a key with its prefix is at most 1024 bytes, a channel 255, a value " \
      "with its head 8 MiB; shorten the one that is longer")                     \
    X(FULL, 3, "a bound is reached, try again later")                            \
    X(CLOSED, 4, "the peer layer is closed, so this call can't run; make it before the node closes") \
    X(TIMEOUT, 5, "no answer in time; try again, or allow a longer timeout")     \
    X(LOST, 6, "the load was lost, ask again")                                   \
    X(RECURSIVE, 8, "a cached function needs its own result, directly or through others; " \
      "break the cycle, or leave one of them uncached")                          \
    X(SETTING, 9, "a setting is wrong, or does not allow this call; run `peerage doctor` to check the settings") \
    X(SYSTEM, 10, "a system call failed; errno has the cause")                   \
    X(FORKED, 11, "this node belongs to the parent process; create a new one after the fork") \
    X(UNREACHABLE, 12, "no node answered; check that the workers run, and that this process can reach them") \
    X(UNSUPPORTED, 13, "the peer does not support this, or the call is malformed; " \
      "check its arguments, and that all nodes run the same release")            \
    X(MISSING, 14, "something that the call needs is missing: an argument, a matching secret, " \
      "or a library, if peerage was built without it")                           \
    X(INTERRUPTED, 15, "interrupted by a signal")                                \
    X(UNSURE, 16, "the key's owner did not answer in time: the change may have been applied, " \
      "or not; read the key to find out")                                        \
    X(NO_NUMBER, 17, "the value is not a whole number, or the sum is above 64 bits; " \
      "set the key to a smaller whole number first")                             \
    X(APART, 18, "this process can't join the workers that use its PEER_STATE_DIR: nothing was changed; " \
      "give it their network, PEER_SECRET and PEER_ENCRYPTION")

enum err {
    ERR_OK = 0,
#define X(name, number, text) ERR_##name = -(number),
    PEERAGE_ERRORS(X)
#undef X
};

/* A constant text for `code`; never NULL. */
const char *err_text(int code);

/* As the error of a load: it has not failed, but a transaction keeps its result. No release can make an exception of it. */
#define ERROR_HELD "peerage: held"
/* The same for a dependent result that an invalidation has overtaken (store/ledger.h). */
#define ERROR_OUTDATED "peerage: outdated"

#endif
