/* Nodes with a real redis-server, and many threads at once. The Python tests cover more, but the
 * sanitizers see only these. Skipped if there is no redis-server. */
#include <netinet/in.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/support/shell_nodes.h"

#define UP 2

static pid_t server;
static char url[64];

static bool server_listens(const char *port)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(port)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    bool listens = connect(fd, (struct sockaddr *)&at, sizeof at) == 0;

    close(fd);
    return listens;
}

static bool start_server(void)
{
    static char port[16];

    if (!port[0])
        snprintf(port, sizeof port, "%d", nodes_base_port() + 15);
    snprintf(url, sizeof url, "redis://127.0.0.1:%s/0", port);
    server = fork();
    if (server == 0) {
        /* and nothing of it keeps a pipe of ours open if a test fails */
        if (!freopen("/dev/null", "w", stdout) || !freopen("/dev/null", "w", stderr))
            _exit(126);
        execlp("redis-server", "redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "",
               "--dir", "/tmp", (char *)NULL);
        _exit(127);
    }
    bool ended = false;
    NODES_UNTIL(server_listens(port) || (ended = waitpid(server, NULL, WNOHANG) != 0));
    return !ended;
}

static void kill_server(void)
{
    if (server <= 0)
        return;
    kill(server, SIGKILL);
    waitpid(server, NULL, 0);
    server = 0;
}

static peerage *new_node(void)
{
    struct peerage_options o;

    nodes_options(&o);
    o.enabled = 0;
    o.redis_url = url;
    return nodes_start(&o);
}

static void await_stat(peerage *p, const char *name, double least)
{
    NODES_UNTIL(nodes_stat(p, name) >= least);
}

static void await_state(peerage *p, int state)
{
    NODES_UNTIL((int)nodes_stat(p, "redis_state") == state);
}

/* Eight threads ask for it at once. */
static void two_nodes_load_a_key_once(void **state)
{
    struct asker askers[8];
    peerage *nodes[2];
    int loads = 0;

    (void)state;
    if (!start_server())
        skip();
    for (int i = 0; i < 2; i++) {
        nodes[i] = new_node();
        await_state(nodes[i], UP);
    }
    memset(askers, 0, sizeof askers);
    for (int i = 0; i < 8; i++) {
        askers[i].node = nodes[i % 2];
        snprintf(askers[i].key, sizeof askers[i].key, "raced");
        askers[i].flags = PEERAGE_LOADS;
        askers[i].loads = "made once";
        askers[i].load_ms = 100;
        asker_run(&askers[i]);
    }
    for (int i = 0; i < 8; i++) {
        asker_join(&askers[i]);
        loads += askers[i].answer.kind == PEERAGE_LOAD;
        if (askers[i].answer.kind != PEERAGE_LOAD)
            assert_true(nodes_is(&askers[i].answer, "made once"));
    }
    assert_int_equal(loads, 1);
    assert_int_equal(nodes_stats_of(nodes, 2, "redis_load_leases"), 1);
    for (int i = 0; i < 2; i++)
        peerage_free(nodes[i]);
    kill_server();
}

static void every_question_is_answered_while_redis_goes_and_comes(void **state)
{
    struct asker askers[4];
    char name[32];

    (void)state;
    if (!start_server())
        skip();
    peerage *p = new_node();
    await_state(p, UP);
    for (int round = 0; round < 12; round++) {
        memset(askers, 0, sizeof askers);
        snprintf(name, sizeof name, "key%d", round);
        for (int i = 0; i < 4; i++) {
            askers[i].node = p;
            snprintf(askers[i].key, sizeof askers[i].key, "%s", name);
            askers[i].flags = PEERAGE_LOADS;
            askers[i].loads = "value";
            askers[i].load_ms = 10;
            asker_run(&askers[i]);
        }
        if (round % 4 == 0)
            kill_server();
        if (round % 4 == 2)
            assert_true(start_server());
        for (int i = 0; i < 4; i++) {
            asker_join(&askers[i]);
            assert_true(askers[i].answer.kind == PEERAGE_LOAD ||
                        nodes_is(&askers[i].answer, "value"));
        }
    }
    await_state(p, UP);
    peerage_free(p);
    kill_server();
}

static void close_ends_the_wait_for_another_nodes_lease(void **state)
{
    struct asker holder, waiter;

    (void)state;
    if (!start_server())
        skip();
    peerage *first = new_node(), *second = new_node();
    await_state(first, UP);
    await_state(second, UP);
    memset(&holder, 0, sizeof holder);
    holder.node = first;
    snprintf(holder.key, sizeof holder.key, "held");
    holder.flags = PEERAGE_LOADS;
    holder.loads = "late";
    holder.load_ms = 1500;
    waiter = holder;
    waiter.node = second;
    asker_run(&holder);
    await_stat(first, "redis_load_leases", 1);
    asker_run(&waiter);
    await_stat(second, "redis_waits", 1);
    peerage_close(second, 0);
    asker_join(&waiter);
    /* It may get the permission to load, if the node closes its connection to Redis first. */
    if (waiter.answer.kind != PEERAGE_LOAD) {
        assert_int_equal(waiter.answer.kind, PEERAGE_TROUBLE);
        assert_int_equal(waiter.answer.error, PEERAGE_E_CLOSED);
    }
    asker_join(&holder);
    peerage_free(second);
    peerage_free(first);
    kill_server();
}

/* Somebody without the secret puts a pickle in place of one value, and moves that to another key. */
static void forged_and_moved_values_are_loaded_again(void **state)
{
    static const char *const keys[] = {"one", "two"};
    char attack[600];

    (void)state;
    if (!start_server())
        skip();
    for (int forged = 0; forged <= 2; forged += 2) {
        peerage *p = new_node();
        await_state(p, UP);
        for (int i = 0; i < 2; i++)
            assert_int_equal(nodes_ask_or_load(p, keys[i], "value").kind, PEERAGE_LOAD);
        await_stat(p, "redis_writes", 2);
        assert_int_equal(nodes_stat(p, "redis_refused"), forged);
        peerage_free(p);
        snprintf(attack, sizeof attack, "redis-cli -u %s EVAL \""
                 "local names = redis.call('KEYS', '*:value:*') "
                 "redis.call('SET', names[2], redis.call('GET', names[1]), 'PX', 9999) "
                 "redis.call('SET', names[1], string.char(1, 3, 0, 0, 0, 0, 99, 0, 0, 0, 0, 0, 0, 0, "
                 "0, 0) .. 'N.', 'PX', 9999)\" 0 >/dev/null", url);
        assert_int_equal(system(attack), 0);
    }
    kill_server();
}

/* The error names no password. peerage_start_quietly starts the same node. */
static void a_start_without_redis_and_peers_says_so(void **state)
{
    char line[PEERAGE_LINE_MAX], with_password[96];
    struct peerage_options o;

    (void)state;
    nodes_options(&o);
    snprintf(with_password, sizeof with_password, "redis://u:hidden@127.0.0.1:%d/0",
             nodes_base_port() + 15);
    o.redis_url = with_password;
    peerage *p = nodes_new(&o);
    assert_int_equal(peerage_start(p, line), PEERAGE_E_UNREACHABLE);
    assert_non_null(strstr(line, "REDIS_URL"));
    assert_non_null(strstr(line, "127.0.0.1"));
    assert_null(strstr(line, "hidden"));
    assert_int_equal(peerage_state(p), PEERAGE_NEW);
    assert_int_equal(peerage_start_quietly(p, line), 0);
    assert_int_equal(nodes_stat(p, "members"), 1);
    peerage_free(p);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_nodes_load_a_key_once),
        cmocka_unit_test(every_question_is_answered_while_redis_goes_and_comes),
        cmocka_unit_test(close_ends_the_wait_for_another_nodes_lease),
        cmocka_unit_test(forged_and_moved_values_are_loaded_again),
        cmocka_unit_test(a_start_without_redis_and_peers_says_so),
    };

    nodes_child_main(argc, argv);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    kill_server();
    return failed;
}
