/* A model of one host's directory, with a page cache.
 *
 * Names change atomically and in order, as on a journaling file system: a power loss takes them back to some moment
 * since the last fsync of a folder. A file keeps its bytes up to its own last fsync. Beyond that point it is truncated,
 * zeroed or garbled.
 *
 * The functions return what the calls of core/journal/port.h do.
 */
#ifndef PEERAGE_SIM_DISK_H
#define PEERAGE_SIM_DISK_H

#include "core/base/random.h"
#include "core/journal/port.h"

struct disk_names {
    struct disk_name {
        char path[128];
        int inode;
    } *at;
    size_t count;
};

struct disk {
    struct prng prng;
    struct disk_names names, durable;  /* the names as they are now, and as a power loss would leave them */
    struct disk_inode {
        uint8_t *at;
        size_t bytes, room, synced;
        bool is_folder;
    } *inodes;                  /* the files and folders; a handle is an index into this */
    size_t inode_count;
    bool is_full;               /* files can't grow, and only some names can be made */
};

void disk_init(struct disk *, uint64_t seed);
void disk_deinit(struct disk *);
/* Replace the contents of a disk by what another has now, as a backup or its restore does. */
void disk_copy(struct disk *to, const struct disk *from);

int disk_list(const struct disk *, port_found *, void *argument);
bool disk_exists(const struct disk *, const char *path);
int disk_open(struct disk *, const char *path, enum port_mode);
int64_t disk_read(const struct disk *, int handle, uint64_t offset, uint8_t *to, size_t bytes);
int disk_write(struct disk *, int handle, uint64_t offset, struct span);
int disk_sync(struct disk *, int handle);
int disk_make_folder(struct disk *, const char *path);
int disk_rename(struct disk *, const char *from, const char *to);
int disk_remove(struct disk *, const char *path);

/* Make all names and bytes durable, as the kernel does twice a minute. */
void disk_write_back(struct disk *);
/* Take the disk back to what a power loss would leave of it. */
void disk_lose_power(struct disk *);

#endif
