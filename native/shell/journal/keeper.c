/* Opening and closing the journal, and running its lanes on threads (see keeper.h). */
#include "shell/journal/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/errors.h"
#include "core/base/memory.h"
#include "core/journal/names.h"
#include "shell/journal/files.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"
#include "shell/system/fork.h"
#include "shell/system/thread.h"

/* Wait until the lane has work, or until `until_ms`. Returns false if its thread must end. */
static bool await_work(struct peerage *p, enum journal_lane lane, pthread_cond_t *due, uint64_t until_ms)
{
    struct journaling *j = &p->journaling;

    shell_lock(p);
    while (!j->ends && !(j->lanes_due & lane) && wait_until(due, &p->lock, until_ms))
        ;
    j->lanes_due &= ~(unsigned)lane;
    bool goes_on = !j->ends;
    pthread_mutex_unlock(&p->lock);
    return goes_on;
}

static void *run_watch(void *argument)
{
    struct peerage *p = argument;
    struct file_port port;

    files_port_init(&port, p);
    for (uint64_t due_ms = 0; await_work(p, LANE_WATCH, &p->journaling.watch_due, due_ms);)
        due_ms = journal_watch(p->journaling.core, &port.port);
    return NULL;
}

static void *run_maintenance(void *argument)
{
    struct peerage *p = argument;
    struct file_port port;

    files_port_init(&port, p);
    while (await_work(p, LANE_MAINTENANCE, &p->journaling.maintenance_due, clock_now_ms() + JOURNAL_MAINTENANCE_MS))
        journal_maintain(p->journaling.core, &port.port);
    return NULL;
}

static char *copy_text(const char *text, uint8_t **at)
{
    return text ? (char *)span_copy(span_of(text, strlen(text) + 1), at).at : NULL;
}

/* Open the parent of the journal's folder, or return AT_FDCWD. The folder's owner may be unable to reach it by its
 * path: systemd keeps a dynamic user's directory below one that only root may enter. */
static int open_parent(char *folder)
{
    char *slash = strrchr(folder, '/');

    if (!slash || !slash[1])
        return AT_FDCWD;
    *slash = 0;
    fork_hold();
    int fd = fork_keep(open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    fork_release();
    *slash = '/';
    return fd < 0 ? AT_FDCWD : fd;
}

static struct journal_place *make_place(const struct peerage_journal_options *o)
{
    size_t bytes = o->code_prefix_bytes + strlen(o->folder) + strlen(o->sentinels) + (o->sentinel ? strlen(o->sentinel) : 0);
    struct journal_place *place = mem_zalloc(sizeof *place + bytes + 3);
    struct stat about;

    if (!place)
        return NULL;
    uint8_t *at = place->code_prefix;
    place->code_prefix_bytes = span_copy(span_of(o->code_prefix, o->code_prefix_bytes), &at).bytes;
    place->folder = copy_text(o->folder, &at);
    place->sentinel = copy_text(o->sentinel, &at);
    place->sentinels = copy_text(o->sentinels, &at);
    place->is_durable = o->durable;
    if (geteuid() == 0 && lstat(o->folder, &about) == 0) {
        place->owner = about.st_uid;
        place->group = about.st_gid;
    }
    place->parent = place->owner ? open_parent(place->folder) : AT_FDCWD;
    return place;
}

/* Stop the threads of both lanes, and wait for them. A guest finishes a running compaction first, because it may be
 * the only process for a long time. */
static void stop_lanes(struct peerage *p)
{
    struct journaling *j = &p->journaling;

    shell_lock(p);
    const struct member_list *list = cache_members(node_cache(p->node));
    if (!list || list->self < 0 || !list->members[list->self].guest)
        journal_interrupt(j->core);
    j->ends = true;
    pthread_cond_signal(&j->watch_due);
    pthread_cond_signal(&j->maintenance_due);
    pthread_mutex_unlock(&p->lock);
    while (j->thread_count)
        pthread_join(j->threads[--j->thread_count], NULL);
}

int keeper_open(struct peerage *p, const struct peerage_journal_options *o)
{
    struct journaling *j = &p->journaling;
    struct journal_config c = {
        .node = p->node, .seal = &p->settings.seal, .node_id = p->node_id, .boot_id = files_boot_id(),
        .cache_bytes = p->settings.cache_bytes, .horizon_ms = HORIZON_MS, .is_durable = o->durable, .is_wanted = o->wanted,
    };
    struct file_port port;
    struct locked t;

    if (j->place || p->closed || !p->settings.enabled || p->settings.observer)
        return ERR_SETTING;
    if (strlen(o->folder) + sizeof(struct path) >= PATH_MAX) {
        errno = ENAMETOOLONG;
        return ERR_SYSTEM;
    }
    if (!c.boot_id || getentropy(&c.seed, sizeof c.seed) < 0)
        return ERR_SYSTEM;
    if (!(j->place = make_place(o)))
        return ERR_NOMEM;
    c.code_prefix = span_of(j->place->code_prefix, j->place->code_prefix_bytes);
    locked_begin(p, &t);
    j->core = journal_new(&c, t.now_ms);
    locked_end(p, &t);
    if (!j->core)
        return ERR_NOMEM;
    files_port_init(&port, p);
    journal_watch(j->core, &port.port);
    j->awaits_recovery = journal_has_stopped_holders(j->core);
    void *(*const lanes[])(void *) = {run_watch, run_maintenance};
    int rc = 0;
    while (rc == 0 && j->thread_count < ARRAY_COUNT(lanes)) {
        rc = thread_start(&j->threads[j->thread_count], lanes[j->thread_count], p);
        j->thread_count += rc == 0;
    }
    if (rc == 0)
        return 0;
    keeper_close(p);
    errno = rc;
    return ERR_SYSTEM;
}

static bool is_filling(struct peerage *p)
{
    const struct member_list *list = cache_members(node_cache(p->node));

    return p->journaling.core && !p->journaling.ends && list && list->self >= 0 && list->members[list->self].candidate &&
           journal_stats(p->journaling.core).state == JOURNAL_FILLING;
}

void keeper_await_whole(struct peerage *p, uint32_t ms)
{
    uint64_t until_ms = clock_now_ms() + ms;

    shell_lock(p);
    while (is_filling(p) && wait_until(&p->changed, &p->lock, until_ms))
        ;
    pthread_mutex_unlock(&p->lock);
}

bool keeper_keep(struct peerage *p, bool handed_off)
{
    struct journaling *j = &p->journaling;
    struct file_port port;

    if (!j->core || j->has_left || j->is_kept)
        return handed_off || j->is_kept;
    stop_lanes(p);
    files_port_init(&port, p);
    j->is_kept = journal_keep(j->core, &port.port, handed_off);
    return j->is_kept;
}

void keeper_close(struct peerage *p)
{
    struct journaling *j = &p->journaling;
    struct file_port port;

    if (!j->core || j->has_left)
        return;
    j->has_left = true;
    stop_lanes(p);
    files_port_init(&port, p);
    journal_leave(j->core, &port.port);
}

void keeper_free(struct peerage *p)
{
    journal_free(p->journaling.core);
    if (p->journaling.place)
        fork_close(p->journaling.place->parent);
    mem_free(p->journaling.place);
    journaling_deinit(&p->journaling);
}
