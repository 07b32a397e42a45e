/* The floor of a write: the messages, tags and appends that its guarantees need, and nothing else. Each key
 * has an owner and a backup among some processes. The caller sends each owner its keys, and the owner
 * appends them to a file. Then it sends each backup its keys. There is no store, no Python and no
 * encryption, and values have no tag. The caller polls for a single answer, and sleeps for several.
 *
 *     bench_hops WORKERS FOLDER
 *
 * reads lines of `KEYS VALUE_BYTES CALLS`, and prints the mean microseconds of a call for each.
 * Without arguments it does nothing.
 */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/random.h"
#include "core/protocol/hmac.h"
#include "shell/system/clock.h"

#define WORKERS_MAX 64u
#define HEAD_BYTES 176u         /* what the tag of a frame covers */
#define KEY_BYTES 60u           /* with the fields of its replica */
#define MESSAGE_BYTES_MAX (128u << 10)

struct head {
    uint32_t bytes, appends;
};

static struct hmac_key key;
static uint8_t buffer[MESSAGE_BYTES_MAX];
static int sockets[WORKERS_MAX], file;     /* the caller is worker 0 */
static off_t file_bytes;

static void make_tag(void) { hmac_sign(&key, span_of(buffer, HEAD_BYTES), SPAN_NONE, buffer + HEAD_BYTES); }

static void send_message(int fd, struct head head)
{
    head.bytes += HEAD_BYTES;
    memcpy(buffer, &head, sizeof head);
    make_tag();
    if (head.bytes > sizeof buffer || send(fd, buffer, head.bytes, MSG_NOSIGNAL) != head.bytes)
        exit(1);
}

/* Ends the process if the other one has ended. */
static struct head receive_message(int fd)
{
    struct head head = {.bytes = sizeof head};

    for (size_t bytes = 0; bytes < head.bytes;) {
        ssize_t got = recv(fd, buffer + bytes, sizeof buffer - bytes, 0);
        if (got <= 0)
            exit(0);
        bytes += (size_t)got;
        memcpy(&head, buffer, sizeof head);
    }
    make_tag();
    return head;
}

static void append(size_t bytes)
{
    if (pwrite(file, buffer, bytes, file_bytes) < 0)
        exit(1);
    file_bytes += (off_t)bytes;
}

static void open_file(const char *folder)
{
    if ((file = open(folder, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600)) < 0)
        exit(1);
}

static void serve(int fd)
{
    for (;;) {
        struct head head = receive_message(fd);
        if (head.appends)
            append(head.bytes);
        send_message(fd, (struct head){0, false});
    }
}

/* One message for each worker that has bytes, and all their answers. */
static void exchange(const uint32_t *bytes, unsigned workers, bool appends)
{
    struct pollfd waiting[WORKERS_MAX];
    unsigned count = 0;

    for (unsigned i = 1; i < workers; i++) {
        if (!bytes[i])
            continue;
        send_message(sockets[i], (struct head){bytes[i], appends});
        waiting[count++] = (struct pollfd){.fd = sockets[i], .events = POLLIN};
    }
    if (appends && bytes[0])
        append(bytes[0]);
    for (bool spins = count == 1; count;) {
        poll(waiting, count, spins ? 0 : -1);
        for (unsigned i = count; i-- > 0;) {
            if (!waiting[i].revents)
                continue;
            receive_message(waiting[i].fd);
            waiting[i] = waiting[--count];
        }
    }
}

static void write_keys(struct prng *prng, unsigned workers, unsigned long keys, unsigned long value_bytes)
{
    uint32_t to_owners[WORKERS_MAX] = {0}, to_backups[WORKERS_MAX] = {0};

    while (keys--) {
        uint64_t owner = prng_below(prng, workers), backup = (owner + 1 + prng_below(prng, workers - 1)) % workers;
        to_owners[owner] += KEY_BYTES + (uint32_t)value_bytes;
        to_backups[backup] += KEY_BYTES + (uint32_t)value_bytes;
    }
    exchange(to_owners, workers, true);
    exchange(to_backups, workers, false);
}

static void start_worker(unsigned i, const char *folder)
{
    int ends[2];
    pid_t child = socketpair(AF_UNIX, SOCK_STREAM, 0, ends) < 0 ? -1 : fork();

    if (child < 0)
        exit(1);
    sockets[i] = ends[0];
    if (child == 0) {
        while (i)
            close(sockets[i--]);
        open_file(folder);
        serve(ends[1]);
    }
    close(ends[1]);
}

int main(int count, char **arguments)
{
    unsigned workers = count == 3 ? (unsigned)strtoul(arguments[1], NULL, 10) : 0;
    struct prng prng;
    char line[64], *at;

    if (workers < 2 || workers > WORKERS_MAX) {
        puts("driven by scripts/bench.py --only verbs");
        return count > 1;
    }
    hmac_init(&key, span_text("any"));
    prng_seed(&prng, 1);
    for (unsigned i = 1; i < workers; i++)
        start_worker(i, arguments[2]);
    open_file(arguments[2]);
    while ((at = fgets(line, sizeof line, stdin))) {
        unsigned long keys = strtoul(at, &at, 10), value_bytes = strtoul(at, &at, 10), calls = strtoul(at, &at, 10);
        uint64_t began_ns = clock_now_ns();
        for (unsigned long i = 0; i < calls; i++)
            write_keys(&prng, workers, keys, value_bytes);
        printf("%.3f\n", (double)(clock_now_ns() - began_ns) / 1000 / (double)calls);
        fflush(stdout);
    }
    for (unsigned i = 1; i < workers; i++)
        close(sockets[i]);
    while (wait(NULL) > 0)
        ;
    return 0;
}
