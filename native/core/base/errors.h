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
               "with its head 8 MiB")                                            \
    X(FULL, 3, "a bound is reached, try again later")                            \
    X(CLOSED, 4, "the peer layer is closed")                                     \
    X(TIMEOUT, 5, "no answer in time")                                           \
    X(LOST, 6, "the load was lost, ask again")                                   \
    X(RECURSIVE, 8, "a cached function needs its own result")                    \
    X(SETTING, 9, "a setting is wrong")                                          \
    X(SYSTEM, 10, "a system call failed")                                        \
    X(FORKED, 11, "this node belongs to the parent process")                     \
    X(UNREACHABLE, 12, "no node answered")                                       \
    X(UNSUPPORTED, 13, "the peer does not support this")                         \
    X(MISSING, 14, "built without it")                                           \
    X(INTERRUPTED, 15, "interrupted by a signal")                                \
    X(UNSURE, 16, "the key's owner did not answer in time: the change may have been applied, " \
              "or not")                                                          \
    X(NO_NUMBER, 17, "the value is not a whole number, or the sum is above 64 bits") \
    X(APART, 18, "this process can't join the workers that use its PEER_STATE_DIR: nothing was changed")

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

#endif
