/* *Routines* are stackless coroutines, also known as protothreads.
 *
 * A routine returns false when it waits, and its next call resumes there. It returns true when it has ended. Each
 * routine keeps its resume point in one byte of `x->places`. So:
 *
 *   - A local variable does not survive a wait. Keep such state in a field of `x`.
 *   - The arguments of a TRY are evaluated again each time, and must not change meanwhile.
 */
#ifndef PEERAGE_HTTP_ROUTINES_H
#define PEERAGE_HTTP_ROUTINES_H

#define BEGIN(routine)                          \
    uint8_t *const place = &x->places[routine]; \
    switch (*place) {                           \
    default:
#define RETURN return *place = 0, true
#define END \
    }       \
    RETURN

#define ENTER_AT(number, call)          \
    do {                                \
        *place = (number);              \
        __attribute__((fallthrough));   \
    case (number):                      \
        if (!(call))                    \
            return false;               \
    } while (0)

/* Run another routine to its end. */
#define TRY(call) ENTER_AT(__COUNTER__ + 1, call)

#endif
