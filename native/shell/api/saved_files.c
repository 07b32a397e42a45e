/* Surveys a fleet's files in a state directory (see saved_files.h). */
#include "shell/api/saved_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/journal/chunks.h"
#include "core/journal/names.h"
#include "core/journal/own_values.h"
#include "shell/journal/files.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

static struct span read_at(int fd, off_t offset, uint8_t *to, size_t bytes)
{
    ssize_t got = pread(fd, to, bytes, offset);

    return span_of(to, got < 0 ? 0 : (size_t)got);
}

struct file_reading {
    int fd;
    off_t offset;
    bool is_opened;
};

static size_t read_on(void *context, uint8_t *to, size_t bytes)
{
    struct file_reading *file = context;
    size_t got = read_at(file->fd, file->offset, to, bytes).bytes;

    file->offset += (off_t)got;
    return got;
}

static bool stop_reading(void *context, const struct snapshot_chunk *chunk)
{
    (void)chunk;
    ((struct file_reading *)context)->is_opened = true;
    return false;
}

static bool opens_first_chunk(const struct seal *seal, int fd)
{
    struct file_reading first = {.fd = fd};

    (void)snapshot_read(seal, &(struct snapshot_source){.read = read_on, .take = stop_reading, .context = &first});
    return first.is_opened;
}

/* Return why no secret opens a snapshot or journal file, as a finding, or 0 if one does or the file is damaged. */
static unsigned try_secrets(const struct seal *seal, int fd)
{
    uint8_t first_bytes[FILE_BEGIN_BYTES], last_bytes[SNAPSHOT_END_BYTES];
    struct stat status;

    if (fstat(fd, &status) < 0)
        return 0;
    struct span first = read_at(fd, 0, first_bytes, sizeof first_bytes);
    struct span last = read_at(fd, status.st_size - (off_t)sizeof last_bytes, last_bytes, sizeof last_bytes);
    enum chunk_verdict as_journal = chunks_try_secrets(seal, first);
    enum snapshot_verdict as_snapshot = snapshot_try_secrets(seal, first, last);

    if (as_snapshot == SNAPSHOT_OTHER_SECRET && opens_first_chunk(seal, fd))
        return 0;      /* only its end is damaged */
    if (as_journal == CHUNKS_OK || as_snapshot == SNAPSHOT_OK)
        return 0;
    if (as_journal == CHUNKS_OTHER_SECRET || as_snapshot == SNAPSHOT_OTHER_SECRET)
        return SAVED_OTHER_SECRET;
    if (as_journal == CHUNKS_OTHER_VERSION || as_snapshot == SNAPSHOT_OTHER_VERSION)
        return SAVED_LATER_FORMAT;
    return 0;
}

/* The survey. */

struct survey {
    struct peerage *peerage;
    const char *folder, *fleet;
    bool reads_values;
    bool has_entries;
    unsigned findings;
};

struct joined_path {
    char text[PATH_MAX];
};

/* Return the path of a name within a folder. A path that is too long comes out empty, and so names no file. */
static struct joined_path join(const char *folder, const char *name)
{
    struct joined_path path;
    int bytes = snprintf(path.text, sizeof path.text, "%s/%s", folder, name);

    if (bytes < 0 || (size_t)bytes + sizeof(struct path) >= sizeof path.text)       /* the journal's port appends more */
        path.text[0] = '\0';
    return path;
}

/* Return whether a file exists, as far as this user can tell, but denies it this access. */
static bool denies(const char *path, int access)
{
    return faccessat(AT_FDCWD, path, access, AT_EACCESS) < 0 && (errno == EACCES || errno == EPERM || errno == EROFS);
}

/* Check that this user can read and void a file. The file's owner can void it without write access, by its mtime. */
static void check_access(struct survey *s, const char *path)
{
    struct stat status;

    if (denies(path, R_OK) || (denies(path, W_OK) && stat(path, &status) == 0 && status.st_uid != geteuid()))
        s->findings |= SAVED_CLOSED;
}

/* Return whether a folder's count of links proves that it has no subfolder. Each worker makes one in its state directory. */
static bool is_unused(const char *folder)
{
    struct stat status;

    return stat(folder, &status) == 0 && status.st_nlink == 2;
}

/* Open a file with entries, and try the secrets on it. Returns -1 on failure, as when a worker has removed the file. */
static int open_entries(struct survey *s, const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

    s->has_entries = true;
    if (fd >= 0)
        s->findings |= try_secrets(&s->peerage->settings.seal, fd);
    return fd;
}

static void survey_snapshot(struct survey *s, const char *path, bool is_log)
{
    struct file_reading file = {.fd = open_entries(s, path)};
    struct snapshot_source source = {.read = read_on, .context = &file, .is_journal = is_log};

    check_access(s, path);
    if (s->reads_values && own_values_in_snapshot(&source, &s->peerage->settings.seal, clock_wall_ms()))
        s->findings |= SAVED_OWN_VALUES;
    if (file.fd >= 0)
        close(file.fd);
}

/* If there are set values, only their files count, so that a damaged file of results can't keep workers from them. */
static void survey_listing(struct survey *s, const char *folder, const struct listing *files)
{
    bool has_sets = false;

    FOREACH_FILE(files, f)
        has_sets |= f->kind == FILE_LOG || f->kind == FILE_BASE;
    FOREACH_FILE(files, f) {
        struct joined_path path = join(folder, names_path(f).text);
        bool decides = file_has_records(f) && (f->kind != FILE_RESULTS || !has_sets);
        if (decides || f->kind == FILE_GENERATION)
            check_access(s, path.text);
        int fd = decides ? open_entries(s, path.text) : -1;
        if (fd >= 0)
            close(fd);
    }
}

static void survey_journal(struct survey *s, struct joined_path folder)
{
    struct peerage *p = s->peerage;
    struct journal_place place = {.folder = folder.text, .parent = AT_FDCWD};
    struct listing files = {.files = NULL};
    struct file_port port;

    files_port_init(&port, p);
    port.place = &place;
    if (names_list(&port.port, 0, &files))
        survey_listing(s, folder.text, &files);
    else if (port.why == EACCES || port.why == EPERM)
        s->findings |= SAVED_CLOSED;
    if (files.has_live)
        check_access(s, folder.text);
    names_deinit(&files);
    const struct rendezvous *hash = store_marks(cache_store(node_cache(p->node)))->hash;
    if (s->reads_values && own_values_in_journal(&port.port, &p->settings.seal, hash, files_boot_id()))
        s->findings |= SAVED_OWN_VALUES;
}

static void survey_name(struct survey *s, const char *name)
{
    size_t fleet_bytes = strlen(s->fleet);
    char sentinel_end[NAME_MAX], journal[NAME_MAX];

    if (strncmp(name, s->fleet, fleet_bytes) != 0)
        return;
    const char *end = name + fleet_bytes;
    bool is_log = fnmatch(".*.guests.journal", end, 0) == 0;
    (void)snprintf(sentinel_end, sizeof sentinel_end, ".any.%s.journal", s->fleet);
    (void)snprintf(journal, sizeof journal, "%s.journals", s->fleet);
    if (is_log || fnmatch(".*.snapshot", end, 0) == 0 || fnmatch(".*.spares", end, 0) == 0)
        survey_snapshot(s, join(s->folder, name).text, is_log);
    else if (strcmp(end, sentinel_end) == 0 && join(s->folder, journal).text[0])      /* without it, the journal is void */
        survey_journal(s, join(s->folder, journal));
}

unsigned saved_files_survey(struct peerage *p, const char *folder, const char *fleet, bool reads_values)
{
    struct survey s = {.peerage = p, .folder = folder, .fleet = fleet, .reads_values = reads_values};
    unsigned in_doubt = reads_values ? SAVED_OWN_VALUES : 0;

    if (denies(folder, R_OK | X_OK))
        return is_unused(folder) ? 0 : SAVED_HIDDEN | SAVED_CLOSED | in_doubt;
    DIR *listed = opendir(folder);
    if (!listed)
        return errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == EIO ? in_doubt : 0;
    for (const struct dirent *e; (e = readdir(listed));)
        survey_name(&s, e->d_name);
    closedir(listed);
    if (s.has_entries && denies(folder, W_OK))
        s.findings |= SAVED_CLOSED;
    return s.findings;
}
