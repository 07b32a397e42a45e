/* A guard that keeps forks away from OpenSSL's locks. OpenSSL takes locks of the whole process while it looks for an
 * algorithm, and a child that is forked then inherits them taken. The core knows nothing of forks, so it only marks
 * these calls, and the shell says what guards them (shell/system/fork.h). A cipher or hash that is set up takes no
 * lock. */
#ifndef PEERAGE_PROTOCOL_OPENSSL_GUARD_H
#define PEERAGE_PROTOCOL_OPENSSL_GUARD_H

struct openssl_guard {
    void (*enter)(void), (*leave)(void);
};

/* Install the guard, which must stay valid from then on. Any thread may call this. Until the first call, there is no
 * guard. */
void openssl_guard_set(const struct openssl_guard *);

/* Enter and leave a section that may take OpenSSL's locks. Sections don't nest. Give openssl_leave what openssl_enter
 * has returned. */
const struct openssl_guard *openssl_enter(void);
void openssl_leave(const struct openssl_guard *);

#endif
