/* What guards the calls that take OpenSSL's locks (see openssl_guard.h). */
#include "core/protocol/openssl_guard.h"

#include <stdatomic.h>

static _Atomic(const struct openssl_guard *) current;

void openssl_guard_set(const struct openssl_guard *guard)
{
    atomic_store(&current, guard);
}

const struct openssl_guard *openssl_enter(void)
{
    const struct openssl_guard *guard = atomic_load(&current);

    if (guard)
        guard->enter();
    return guard;
}

void openssl_leave(const struct openssl_guard *guard)
{
    if (guard)
        guard->leave();
}
