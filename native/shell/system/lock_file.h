/* Locks on bytes of a file that last as long as their process wants them, and no longer.
 *
 * A record lock of POSIX ends when its process closes any descriptor of the file, as a backup does.
 * So these belong to the open file description (F_OFD_SETLK). Both kinds exclude each other. A child
 * would share the description, so a fork closes it there (fork.h).
 *
 * A kernel that lacks such locks gets those of POSIX.
 */
#ifndef PEERAGE_SHELL_SYSTEM_LOCK_FILE_H
#define PEERAGE_SHELL_SYSTEM_LOCK_FILE_H

#include <stdbool.h>
#include <stdint.h>

struct lock_range {
    int type;               /* F_RDLCK, F_WRLCK or F_UNLCK */
    int64_t offset, bytes;
};

/* Open a file that only its user may use, without following a symbolic link. Returns its descriptor, or -1 with
 * errno. */
int lock_file_open(const char *path, int flags);
/* Lock or unlock a range of bytes. Returns 0, or -1 with errno, which is EAGAIN or EACCES if another process has
 * locked a byte of the range. */
int lock_file_set(int fd, struct lock_range, bool waits);
/* Release the file's locks, and close it. Don't call this in a forked child. */
void lock_file_close(int fd);

#endif
