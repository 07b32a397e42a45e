/* A resolver for LD_PRELOAD that asks no name server. The lookup of hangs.test never ends, and web.test is 127.0.0.1. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found)
{
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};

    while (name && strcmp(name, "hangs.test") == 0)
        pause();
    numeric.ai_flags |= AI_NUMERICHOST;
    return real(name && strcmp(name, "web.test") == 0 ? "127.0.0.1" : name, service, &numeric, found);
}
