/* Looking for the application's listeners and their connections (see clients.h). */
#include "shell/system/clients.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "shell/system/fork.h"

#define DESCRIPTORS 256     /* a new descriptor gets the lowest free number */
#define LISTENERS_MAX 16u

union endpoint {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    struct sockaddr_un local;
};

static int option_of(int fd, int option)
{
    int value = 0;
    socklen_t bytes = sizeof value;

    return getsockopt(fd, SOL_SOCKET, option, &value, &bytes) == 0 ? value : 0;
}

/* Read the local end of one of the application's stream sockets. Returns false for any other descriptor. */
static bool read_endpoint(int fd, union endpoint *out)
{
    socklen_t bytes = sizeof *out;

    memset(out, 0, sizeof *out);
    return option_of(fd, SO_TYPE) == SOCK_STREAM && getsockname(fd, &out->any, &bytes) == 0 && !fork_is_kept(fd);
}

static bool is_same_service(const union endpoint *a, const union endpoint *b)
{
    if (a->any.sa_family != b->any.sa_family)
        return false;
    switch (a->any.sa_family) {
    case AF_INET:
        return a->v4.sin_port == b->v4.sin_port;
    case AF_INET6:
        return a->v6.sin6_port == b->v6.sin6_port;
    case AF_UNIX:
        return memcmp(a->local.sun_path, b->local.sun_path, sizeof a->local.sun_path) == 0;
    default:
        return false;
    }
}

enum clients_state clients_look(void)
{
    union endpoint listeners[LISTENERS_MAX], own;
    unsigned count = 0;

    for (int fd = 0; fd < DESCRIPTORS && count < LISTENERS_MAX; fd++)
        count += option_of(fd, SO_ACCEPTCONN) && read_endpoint(fd, &listeners[count]);
    if (!count)
        return CLIENTS_NO_LISTENER;
    for (int fd = 0; fd < DESCRIPTORS; fd++) {
        if (!read_endpoint(fd, &own) || option_of(fd, SO_ACCEPTCONN))
            continue;
        for (unsigned i = 0; i < count; i++) {
            if (is_same_service(&own, &listeners[i]))
                return CLIENTS_CONNECTED;
        }
    }
    return CLIENTS_NONE;
}
