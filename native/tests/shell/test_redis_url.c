/* REDIS_URL, a line a case. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/base.h"
#include "shell/runtime/redis_url.h"

struct good {
    const char *url;
    bool tls;
    const char *host;
    unsigned port, db;
    const char *user, *password, *path, *where;
};

static const struct good goods[] = {
    {"redis://h", false, "h", 6379, 0, "", "", "", "h:6379"},
    {"redis://h/", false, "h", 6379, 0, "", "", "", "h:6379"},
    {"redis://10.0.0.1:7000/3", false, "10.0.0.1", 7000, 3, "", "", "", "10.0.0.1:7000"},
    {"redis://:p@h:1/0", false, "h", 1, 0, "", "p", "", "h:1"},
    {"redis://p@h", false, "h", 6379, 0, "", "p", "", "h:6379"},
    {"redis://u:p@h", false, "h", 6379, 0, "u", "p", "", "h:6379"},
    {"redis://u%3A:p%40%2f@h", false, "h", 6379, 0, "u:", "p@/", "", "h:6379"},
    {"redis://u:p@ss@h", false, "h", 6379, 0, "u", "p@ss", "", "h:6379"},
    {"redis://[fd00::1]:7/2", false, "fd00::1", 7, 2, "", "", "", "[fd00::1]:7"},
    {"redis://[::1]", false, "::1", 6379, 0, "", "", "", "[::1]:6379"},
    {"redis://h?db=5", false, "h", 6379, 5, "", "", "", "h:6379"},
    {"redis://:7000", false, "localhost", 7000, 0, "", "", "", "localhost:7000"},
    {"rediss://h", true, "h", 6379, 0, "", "", "", "h:6379"},
    {"unix:///run/r.sock", false, "", 0, 0, "", "", "/run/r.sock", "/run/r.sock"},
    {"unix://:p@/run/r.sock?db=1", false, "", 0, 1, "", "p", "/run/r.sock", "/run/r.sock"},
    {"unix://localhost/r.sock", false, "", 0, 0, "", "", "/r.sock", "/r.sock"},
    {"REDIS://h:/2/#note", false, "h", 6379, 2, "", "", "", "h:6379"},
    {"valkey://h/x?db=", false, "h", 6379, 0, "", "", "", "h:6379"},
    {"valkeys://h/1?timeout=3&db=2&db=3&flag", true, "h", 6379, 2, "", "", "", "h:6379"},
    {"redis://:1%zz+#%2@h?password=no", false, "h", 6379, 0, "", "1%zz+#%2", "", "h:6379"},
    {"redis://u@h?password=a+b%26@", false, "h", 6379, 0, "u", "a b&@", "", "h:6379"},
    {"redis://?host=h&port=7&username=u&password=p", false, "h", 7, 0, "u", "p", "", "h:7"},
    {"rediss+sentinel://u:p@a,[::1]:7/main/4", true, "a", 26379, 4, "u", "p", "", "a:26379"},
};

static const char *const bads[] = {
    "", "h", "http://h", "redis://h:0", "redis://h:65536", "redis://h:x", "redis://h?db=x",
    "redis://[::1", "redis://[::1]7", "redis://a%00b@h", "unix://", "unix://r.sock", "redis://a,b",
    "redis+sentinel://h", "redis+sentinel://h/", "redis+cluster://h", "sentinel://h/0",
    "redis+sentinel://a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q/main",
};

static void every_form_is_read(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(goods); i++) {
        const struct good *g = &goods[i];
        struct redis_url u;
        const char *takes = redis_url_read(&u, g->url);
        if (takes)
            fail_msg("%s was refused", g->url);
        assert_int_equal(u.tls, g->tls);
        assert_string_equal(u.servers[0].host, g->host);
        assert_int_equal(u.servers[0].port, g->port);
        assert_int_equal(u.db, g->db);
        assert_string_equal(u.login.user, g->user);
        assert_string_equal(u.login.password, g->password);
        assert_string_equal(u.path, g->path);
        assert_string_equal(u.where, g->where);
    }
}

static void a_wrong_url_is_refused(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(bads); i++) {
        struct redis_url u;
        if (!redis_url_read(&u, bads[i]))
            fail_msg("%s was taken", bads[i]);
    }
}

/* Every part at its bound, and one more. */
static void each_part_may_fill_its_room_and_no_more(void **state)
{
    char url[8192], part[5000];
    struct redis_url u;

    (void)state;
    struct {
        const char *format;
        size_t most;
    } parts[] = {
        {"redis://%s", sizeof u.servers[0].host - 1},
        {"redis://%s:p@h", sizeof u.login.user - 1},
        {"redis://:%s@h", sizeof u.login.password - 1},
        {"unix:///%s", sizeof u.path - 2},
    };
    for (size_t i = 0; i < ARRAY_COUNT(parts); i++) {
        for (size_t more = 0; more < 2; more++) {
            memset(part, 'x', sizeof part);
            part[parts[i].most + more] = 0;
            char *at = strchr(parts[i].format, '%');
            size_t before = (size_t)(at - parts[i].format);
            memcpy(url, parts[i].format, before);
            memcpy(url + before, part, strlen(part));
            strcpy(url + before + strlen(part), at + 2);
            if ((redis_url_read(&u, url) == NULL) != (more == 0))
                fail_msg("%s with %zu bytes", parts[i].format, parts[i].most + more);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_form_is_read),
        cmocka_unit_test(a_wrong_url_is_refused),
        cmocka_unit_test(each_part_may_fill_its_room_and_no_more),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
