/* Writing and reading the files of the cards (see cards.h). */
#include "shell/roster/cards.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/memory.h"
#include "shell/system/fork.h"

#define FORMAT 1u
#define ID_DIGITS 16u
#define OPEN_FLAGS (O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)

struct card_name {
    char text[2 * ID_DIGITS + 8];
};

static struct card_name name_of(uint64_t node_id, uint64_t boot_id, const char *suffix)
{
    struct card_name name;

    snprintf(name.text, sizeof name.text, "%016" PRIx64 ".%016" PRIx64 "%s", node_id, boot_id, suffix);
    return name;
}

static int open_folder(const struct card_files *f) { return open(f->folder, O_RDONLY | O_DIRECTORY | OPEN_FLAGS); }

/* Writing. */

/* Give a file to the folder's owner, if root runs a command beside that user's service. Returns false on failure. */
static bool give_to_owner(int fd, int folder)
{
    struct stat about;

    return geteuid() != 0 || (fstat(folder, &about) == 0 && fchown(fd, about.st_uid, about.st_gid) == 0) || errno == EPERM;
}

/* Create, lock and fill this node's card under a temporary name, then rename it. Returns its descriptor, or -1. */
static int create(const struct card_files *f, int folder, const char line[CARD_BYTES])
{
    struct card_name temporary = name_of(f->node_id, f->boot_id, ".new");

    fork_hold();
    int fd = fork_keep(openat(folder, temporary.text, O_RDWR | O_CREAT | O_EXCL | OPEN_FLAGS, 0600));
    fork_release();
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0 && give_to_owner(fd, folder) &&
        pwrite(fd, line, CARD_BYTES, 0) == CARD_BYTES &&
        renameat(folder, temporary.text, folder, name_of(f->node_id, f->boot_id, "").text) == 0)
        return fd;
    int why = errno;
    unlinkat(folder, temporary.text, 0);
    fork_close(fd);
    errno = why;
    return -1;
}

bool cards_post(struct card_files *f, const struct card *c)
{
    char line[CARD_BYTES] = "", address[ADDR_TEXT_MAX];
    int folder = open_folder(f);
    struct stat about;
    bool is_posted;

    if (folder < 0)
        return false;
    snprintf(line, sizeof line, "%x %x %x %" PRIx64 " %" PRIx64 " %" PRIx64 " %s\n", FORMAT, (unsigned)c->state,
             (unsigned)c->is_guest, c->place, c->since_ms, c->ahead_ms, c->addr.port ? addr_format(&c->addr, address) : "");
    if (f->fd >= 0 && fstatat(folder, name_of(f->node_id, f->boot_id, "").text, &about, AT_SYMLINK_NOFOLLOW) == 0) {
        is_posted = memcmp(line, f->line, CARD_BYTES) == 0 || pwrite(f->fd, line, CARD_BYTES, 0) == CARD_BYTES;
    } else {
        fork_close(f->fd);
        f->fd = create(f, folder, line);
        is_posted = f->fd >= 0;
    }
    if (is_posted)
        memcpy(f->line, line, CARD_BYTES);
    close(folder);
    return is_posted;
}

void cards_withdraw(struct card_files *f)
{
    int folder = f->fd < 0 ? -1 : open_folder(f);

    if (folder >= 0) {
        unlinkat(folder, name_of(f->node_id, f->boot_id, "").text, 0);
        close(folder);
    }
    fork_close(f->fd);
    f->fd = -1;
}

/* Reading. */

/* Parse the line of a card. A line of another format is taken for a worker that serves, which is the safe guess. */
static struct card parse(uint64_t node_id, char *at)
{
    struct card c = {.node_id = node_id, .state = CARD_SERVING};

    if (strtoull(at, &at, 16) != FORMAT)
        return c;
    c.state = (enum card_state)min_u64(strtoull(at, &at, 16), CARD_APART);
    c.is_guest = strtoull(at, &at, 16);
    c.place = strtoull(at, &at, 16);
    c.since_ms = strtoull(at, &at, 16);
    c.ahead_ms = strtoull(at, &at, 16);
    at += strspn(at, " ");
    at[strcspn(at, " \n")] = 0;
    if (!addr_parse(at, &c.addr))
        c.addr = (struct addr){.port = 0};
    return c;
}

static bool add(struct card_list *list, struct card c)
{
    struct card *at = mem_room(list->at, list->count, &list->room, sizeof c);

    if (at) {
        list->at = at;
        at[list->count++] = c;
    }
    return at;
}

static bool read_card(const struct card_files *f, int folder, const char *name, struct card_list *living,
                      struct card_list *ended)
{
    char line[CARD_BYTES + 1] = "", *dot;
    uint64_t node_id = strtoull(name, &dot, 16), boot_id = *dot ? strtoull(dot + 1, NULL, 16) : 0;

    if (node_id == f->node_id || strcmp(name, name_of(node_id, boot_id, "").text) != 0)
        return true;
    int fd = openat(folder, name, O_RDONLY | OPEN_FLAGS);
    if (fd < 0)
        return errno != EMFILE && errno != ENFILE && errno != ENOMEM;
    bool lives = flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
    bool counts = pread(fd, line, CARD_BYTES, 0) >= 0 && boot_id == f->boot_id;
    close(fd);
    /* If the card has just been withdrawn, its node has left gracefully, and is not reported as ended. */
    if (!lives && unlinkat(folder, name, 0) < 0)
        return true;
    return !counts || add(lives ? living : ended, parse(node_id, line));
}

bool cards_read(const struct card_files *f, struct card_list *living, struct card_list *ended)
{
    int fd = open_folder(f);
    DIR *folder = fd < 0 ? NULL : fdopendir(fd);
    bool is_whole = true;

    if (fd < 0)
        return errno != EMFILE && errno != ENFILE && errno != ENOMEM;
    if (!folder) {
        close(fd);
        return false;
    }
    for (const struct dirent *e; is_whole && (e = readdir(folder));)
        is_whole = read_card(f, fd, e->d_name, living, ended);
    closedir(folder);
    return is_whole;
}
