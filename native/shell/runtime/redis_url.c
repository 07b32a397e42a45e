/* Reading REDIS_URL (see redis_url.h). Each part is the text from `at` up to `end`. */
#include "shell/runtime/redis_url.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* The log redacts a login inside a URL, so it is named apart. */
#define LOGIN ", with any user:password@ before the host"
#define TAKES "redis://host[:port][/db], rediss://..., valkey://... or unix:///path" LOGIN
#define TAKES_SENTINEL "redis+sentinel://host[:port][,host[:port]...]/service[/db]" LOGIN
#define TAKES_OPTIONS "options as redis-py does, such as ?db=1&ssl_cert_reqs=required"

/* Percent-decoded into `out`; a % without a code stays. `plus` is what a + stands for. False: too
 * long, or a zero byte. */
static bool decode(const char *at, const char *end, char plus, char *out, size_t room)
{
    for (; at < end; at++) {
        char c = *at;
        if (c == '+') {
            c = plus;
        } else if (c == '%' && end - at >= 3 && isxdigit((uint8_t)at[1]) && isxdigit((uint8_t)at[2])) {
            c = (char)strtoul((char[]){at[1], at[2], 0}, NULL, 16);
            at += 2;
        }
        if (c == 0 || --room == 0)
            return false;
        *out++ = c;
    }
    *out = 0;
    return true;
}

/* The first `c`, or `end`. */
static const char *up_to(const char *at, const char *end, char c)
{
    while (at < end && *at != c)
        at++;
    return at;
}

static bool is_word(const char *at, const char *end, const char *word)
{
    return (size_t)(end - at) == strlen(word) && strncasecmp(at, word, strlen(word)) == 0;
}

static bool read_number(const char *at, const char *end, unsigned *out)
{
    size_t digits = strspn(at, "0123456789");

    if (digits == 0 || digits > 9 || at + digits != end)
        return false;
    *out = (unsigned)strtoul(at, NULL, 10);
    return true;
}

/* Options. */

/* The value of the first option of this name that has one. NULL: there is none. */
static const char *find_option(const char *query, const char *name, const char **end)
{
    for (const char *at = query; *at == '?' || *at == '&'; at = *end) {
        *end = at + 1 + strcspn(at + 1, "&#");
        const char *equals = up_to(at, *end, '=');
        if (is_word(at + 1, equals, name) && equals + 1 < *end)
            return equals + 1;
    }
    return NULL;
}

static bool text_option(const char *query, const char *name, char *out, size_t room)
{
    const char *end, *at = find_option(query, name, &end);

    return !at || decode(at, end, ' ', out, room);
}

static bool number_option(const char *query, const char *name, unsigned *out)
{
    const char *end, *at = find_option(query, name, &end);

    return !at || read_number(at, end, out);
}

static bool option_is(const char *query, const char *name, const char *const *words)
{
    const char *end, *at = find_option(query, name, &end);

    while (at && *words && !is_word(at, end, *words))
        words++;
    return at && *words;
}

static bool read_options(struct redis_url *u, const char *query, unsigned *port)
{
    static const char *const none[] = {"none", "cert_none", NULL};
    static const char *const no[] = {"0", "f", "false", "n", "no", NULL};

    u->ssl.any_certificate = option_is(query, "ssl_cert_reqs", none);
    u->ssl.any_name = option_is(query, "ssl_check_hostname", no);
#define TEXT(name, field) text_option(query, name, u->field, sizeof u->field)
    return TEXT("username", login.user) && TEXT("password", login.password) &&
           TEXT("sentinel_username", sentinel_login.user) &&
           TEXT("sentinel_password", sentinel_login.password) && TEXT("host", servers[0].host) &&
           TEXT("ssl_ca_certs", ssl.ca_certs) && TEXT("ssl_ca_path", ssl.ca_path) &&
           TEXT("ssl_ca_data", ssl.ca_data) && TEXT("ssl_certfile", ssl.certfile) &&
           TEXT("ssl_keyfile", ssl.keyfile) && TEXT("ssl_password", ssl.password) &&
           TEXT("ssl_ciphers", ssl.ciphers) && number_option(query, "port", port) &&
           number_option(query, "ssl_min_version", &u->ssl.min_version);
#undef TEXT
}

/* The parts in front of the options. They win over an option, except for the database. */

static bool read_login(struct redis_login *l, const char *at, const char *end)
{
    const char *colon = up_to(at, end, ':');

    if (colon == end && !l->password[0])        /* redis://password@host, as some write it */
        return decode(at, end, '+', l->password, sizeof l->password);
    return (at == colon || decode(at, colon, '+', l->user, sizeof l->user)) &&
           (colon + 1 >= end || decode(colon + 1, end, '+', l->password, sizeof l->password));
}

static bool read_server(struct redis_server *s, const char *at, const char *end, unsigned port)
{
    bool v6 = *at == '[';
    const char *host_end = up_to(at, end, v6 ? ']' : ':'), *colon = host_end + v6;

    if (colon > end || (at < host_end && !decode(at + v6, host_end, '+', s->host, sizeof s->host)) ||
        (colon < end && *colon != ':') || (colon + 1 < end && !read_number(colon + 1, end, &port)))
        return false;
    if (!s->host[0])
        memcpy(s->host, "localhost", sizeof "localhost");
    s->port = (uint16_t)port;
    return port > 0 && port <= UINT16_MAX;
}

static bool read_servers(struct redis_url *u, const char *at, const char *end, unsigned port)
{
    for (const char *comma; at <= end; at = comma + 1) {
        comma = up_to(at, end, ',');
        if (u->server_count == (u->service[0] ? REDIS_SERVERS_MAX : 1) ||
            !read_server(&u->servers[u->server_count++], at, comma, port))
            return false;
    }
    redis_server_format(&u->servers[0], u->where);
    return true;
}

/* A path that is no number leaves the database at 0. */
static void read_db(struct redis_url *u, const char *at, const char *end)
{
    while (at < end && *at == '/')
        at++;
    while (at < end && end[-1] == '/')
        end--;
    read_number(at, end, &u->db);
}

static bool read_path(struct redis_url *u, const char *at, const char *end)
{
    if (at == end || !decode(at, end, '+', u->path, sizeof u->path))
        return false;
    snprintf(u->where, sizeof u->where, "%s", u->path);
    return true;
}

/* Read the part behind the scheme. */
static const char *read_rest(struct redis_url *u, const char *at, bool is_unix, bool is_sentinel)
{
    const char *host = at;
    unsigned port = is_sentinel ? 26379 : 6379;

    for (const char *c = at; *c && *c != '/' && *c != '?'; c++) {
        if (*c == '@')
            host = c + 1;
    }
    const char *query = host + strcspn(host, "?#"), *slash = up_to(host, query, '/'), *db = slash;
    if (!read_options(u, query, &port))
        return TAKES_OPTIONS;
    bool read = host == at || read_login(&u->login, at, host - 1);
    if (is_sentinel) {
        db = slash < query ? up_to(slash + 1, query, '/') : query;
        read = read && slash + 1 < db && decode(slash + 1, db, '+', u->service, sizeof u->service);
    }
    if (!read || !(is_unix ? read_path(u, slash, query) : read_servers(u, host, slash, port)))
        return is_sentinel ? TAKES_SENTINEL : TAKES;
    if (!is_unix)
        read_db(u, db, query);
    return number_option(query, "db", &u->db) ? NULL : TAKES_OPTIONS;
}

const char *redis_url_read(struct redis_url *u, const char *url)
{
    const char *end = strstr(url, "://");

    memset(u, 0, sizeof *u);
    if (!end)
        return TAKES;
    if (is_word(url, end, "sentinel"))      /* Celery's form, which does not name the service */
        return TAKES_SENTINEL;
    const char *plus = up_to(url, end, '+');
    bool is_unix = is_word(url, end, "unix"), is_sentinel = is_word(plus, end, "+sentinel");
    u->tls = is_word(url, plus, "rediss") || is_word(url, plus, "valkeys");
    bool is_tcp = u->tls || is_word(url, plus, "redis") || is_word(url, plus, "valkey");
    if (!is_unix && !(is_tcp && (plus == end || is_sentinel)))
        return TAKES;
    return read_rest(u, end + 3, is_unix, is_sentinel);
}

void redis_server_format(const struct redis_server *s, char out[REDIS_WHERE_BYTES])
{
    snprintf(out, REDIS_WHERE_BYTES, strchr(s->host, ':') ? "[%s]:%u" : "%s:%u", s->host, s->port);
}
