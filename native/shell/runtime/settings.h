/* Options -> checked settings. A wrong option becomes one line: the variable, what it got, what it
 * takes. The line never contains a part of the secret. Nothing is opened or resolved here. */
#ifndef PEERAGE_SHELL_RUNTIME_SETTINGS_H
#define PEERAGE_SHELL_RUNTIME_SETTINGS_H

#include "core/base/address.h"
#include "core/base/limits.h"
#include "core/protocol/seal.h"
#include "peerage.h"
#include "shell/runtime/redis_url.h"

#define REDIS_PREFIX_BYTES_MAX 129u
#define HOST_BYTES_MAX 254u     /* a DNS name and its zero */

/* One entry of PEERS. */
struct peer_seed {
    char host[HOST_BYTES_MAX];  /* a name, or "" when addr is numeric */
    struct addr addr;
    uint16_t port;              /* 0: the whole port range */
};

struct settings {
    bool enabled, backup, coordinate, observer, guest, encryption, unix_sockets;
    bool allow_written;         /* PEER_ALLOW_CIDR was given */
    bool advertise_given;
    bool redis_given;           /* REDIS_URL was, and this build can use it */
    bool sealed;                /* `seal` is set */
    uint16_t port;
    unsigned port_range;
    struct addr listen, advertise;
    struct cidr allowed[CIDRS_MAX];
    unsigned allowed_count;
    struct peer_seed seeds[SEEDS_MAX];
    unsigned seed_count;
    char label[256];
    uint32_t zone;              /* hash of PEER_ZONE; 0: none */
    uint32_t timeout_ms, load_timeout_ms, busy_poll_us;
    size_t cache_bytes;
    struct seal seal;           /* if enabled, or for Redis */
    struct redis_url redis;
    char redis_prefix[REDIS_PREFIX_BYTES_MAX];
};

/* 0 or ERR_SETTING with the line. */
int settings_read(struct settings *, const struct peerage_options *, char line[PEERAGE_LINE_MAX]);
void settings_deinit(struct settings *);        /* wipes the keys */

/* The address that others get: the given one; else the source address of the default route, or, if
 * that is outside PEER_ALLOW_CIDR, towards a numeric entry of PEERS; else loopback. `warning` gets a
 * line for the log, or stays empty. 0 or ERR_SETTING with the line. */
int settings_advertise(const struct settings *, struct addr *out, char warning[PEERAGE_LINE_MAX],
                       char line[PEERAGE_LINE_MAX]);

/* May this address connect? It must be in an allowed block, or be one of this host's own. */
bool settings_allow(const struct settings *, const struct addr *own_hosts, size_t own_count,
                    const struct addr *);

#endif
