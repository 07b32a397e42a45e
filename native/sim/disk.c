/* The model of a directory with a page cache (see disk.h). */
#include "sim/disk.h"

#include <stdio.h>
#include <stdlib.h>

#include "sim/fleet_state.h"

#define ROOT 0
#define COMMIT_ODDS 16u         /* one in this many changes of names becomes durable without an fsync */

#define FOREACH_NAME(d, n) for (struct disk_name *n = (d)->names.at; n && n < (d)->names.at + (d)->names.count; n++)

static int new_inode(struct disk *d, bool is_folder)
{
    d->inodes = fleet_grow(d->inodes, d->inode_count, sizeof *d->inodes);
    d->inodes[d->inode_count] = (struct disk_inode){.is_folder = is_folder};
    return (int)d->inode_count++;
}

void disk_init(struct disk *d, uint64_t seed)
{
    *d = (struct disk){.inodes = NULL};
    prng_seed(&d->prng, seed);
    new_inode(d, true);
}

void disk_deinit(struct disk *d)
{
    for (size_t i = 0; i < d->inode_count; i++)
        free(d->inodes[i].at);
    free(d->inodes);
    free(d->names.at);
    free(d->durable.at);
}

static void add_name(struct disk_names *names, const char *path, int inode)
{
    names->at = fleet_grow(names->at, names->count, sizeof *names->at);
    snprintf(names->at[names->count].path, sizeof names->at->path, "%s", path);
    names->at[names->count++].inode = inode;
}

static void copy_names(struct disk_names *to, const struct disk_names *from)
{
    to->count = 0;
    for (size_t i = 0; i < from->count; i++)
        add_name(to, from->at[i].path, from->at[i].inode);
}

void disk_copy(struct disk *to, const struct disk *from)
{
    disk_deinit(to);
    disk_init(to, from->inode_count);
    FOREACH_NAME(from, n) {
        const struct disk_inode *original = &from->inodes[n->inode];
        int inode = new_inode(to, original->is_folder);
        add_name(&to->names, n->path, inode);
        disk_write(to, inode, 0, span_of(original->at, original->bytes));
    }
    disk_write_back(to);
}

static int note_change(struct disk *d)
{
    if (prng_below(&d->prng, COMMIT_ODDS) == 0)
        copy_names(&d->durable, &d->names);
    return 0;
}

static const struct disk_name *find(const struct disk *d, const char *path)
{
    FOREACH_NAME(d, n) {
        if (strcmp(n->path, path) == 0)
            return n;
    }
    return NULL;
}

static bool is_below(const char *path, const char *folder)
{
    return strncmp(path, folder, strlen(folder)) == 0 && path[strlen(folder)] == '/';
}

static bool has_parent(const struct disk *d, const char *path)
{
    char parent[sizeof d->names.at->path];
    const char *slash = strrchr(path, '/');

    if (!slash)
        return true;
    snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
    return find(d, parent);
}

int disk_list(const struct disk *d, port_found *found, void *argument)
{
    FOREACH_NAME(d, n) {
        if (!strchr(n->path, '/') || is_below(n->path, "live"))
            found(argument, n->path, d->inodes[n->inode].bytes);
    }
    return 0;
}

bool disk_exists(const struct disk *d, const char *path) { return find(d, path); }

static int create(struct disk *d, const char *path, bool is_folder)
{
    if (find(d, path) || !has_parent(d, path))
        return PORT_RACED;
    if (d->is_full && prng_below(&d->prng, 2))
        return PORT_FAILED;
    int inode = new_inode(d, is_folder);
    add_name(&d->names, path, inode);
    note_change(d);
    return inode;
}

int disk_open(struct disk *d, const char *path, enum port_mode mode)
{
    if (mode == PORT_CREATE)
        return create(d, path, false);
    if (path[0] == '.')
        return ROOT;
    return find(d, path) ? find(d, path)->inode : PORT_RACED;
}

int disk_make_folder(struct disk *d, const char *path)
{
    int inode = create(d, path, true);

    return inode < 0 ? inode : 0;
}

int64_t disk_read(const struct disk *d, int handle, uint64_t offset, uint8_t *to, size_t bytes)
{
    const struct disk_inode *file = &d->inodes[handle];

    bytes = min_size(bytes, file->bytes - min_u64(offset, file->bytes));
    if (bytes)
        memcpy(to, file->at + offset, bytes);
    return (int64_t)bytes;
}

int disk_write(struct disk *d, int handle, uint64_t offset, struct span s)
{
    struct disk_inode *file = &d->inodes[handle];
    bool fails = d->is_full && offset + s.bytes > file->bytes;

    assert(offset <= file->bytes);
    s.bytes = fails ? prng_below(&d->prng, s.bytes) : s.bytes;
    if (offset + s.bytes > file->room) {
        file->room = 2 * (offset + s.bytes);
        if (!(file->at = realloc(file->at, file->room)))
            abort();
    }
    if (s.bytes)
        memcpy(file->at + offset, s.at, s.bytes);
    file->bytes = max_u64(file->bytes, offset + s.bytes);
    return fails ? PORT_FAILED : 0;
}

int disk_sync(struct disk *d, int handle)
{
    d->inodes[handle].synced = d->inodes[handle].bytes;
    if (d->inodes[handle].is_folder)
        copy_names(&d->durable, &d->names);
    return 0;
}

static void drop_names(struct disk *d, const char *path)
{
    size_t kept = 0;

    FOREACH_NAME(d, n) {
        if (strcmp(n->path, path) != 0 && !is_below(n->path, path))
            d->names.at[kept++] = *n;
    }
    d->names.count = kept;
}

int disk_rename(struct disk *d, const char *from, const char *to)
{
    if (!find(d, from) || !has_parent(d, to))
        return PORT_RACED;
    FOREACH_NAME(d, n) {
        if (is_below(n->path, to))
            return PORT_RACED;
    }
    if (d->is_full && prng_below(&d->prng, 4) == 0)
        return PORT_FAILED;
    drop_names(d, to);
    FOREACH_NAME(d, n) {
        char path[sizeof n->path];
        if (strcmp(n->path, from) != 0 && !is_below(n->path, from))
            continue;
        if (snprintf(path, sizeof path, "%s%s", to, n->path + strlen(from)) >= (int)sizeof path)
            abort();
        memcpy(n->path, path, sizeof path);
    }
    return note_change(d);
}

int disk_remove(struct disk *d, const char *path)
{
    if (!find(d, path))
        return PORT_RACED;
    drop_names(d, path);
    return note_change(d);
}

void disk_write_back(struct disk *d)
{
    for (size_t i = 0; i < d->inode_count; i++)
        disk_sync(d, d->inodes[i].is_folder ? ROOT : (int)i);
}

void disk_lose_power(struct disk *d)
{
    copy_names(&d->names, &d->durable);
    for (struct disk_inode *file = d->inodes; file < d->inodes + d->inode_count; file++) {
        size_t from = file->synced + prng_below(&d->prng, file->bytes - file->synced + 1);
        size_t bytes = prng_below(&d->prng, file->bytes - from + 1);
        unsigned fate = (unsigned)prng_below(&d->prng, 3);
        if (fate == 0)
            file->bytes = from;
        /* A sector is written atomically, so a file's head is either complete or missing. */
        if (fate != 0 && from < 512 && file->synced == 0)
            from = 0, bytes = min_size(max_u64(bytes, 512), file->bytes);
        for (size_t i = 0; fate != 0 && i < bytes; i++)
            file->at[from + i] = fate == 1 ? 0 : (uint8_t)prng_next(&d->prng);
        file->synced = file->bytes;
    }
}
