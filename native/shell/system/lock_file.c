/* Locks of open file descriptions (see lock_file.h). */
#include "shell/system/lock_file.h"

#include <errno.h>
#include <fcntl.h>

#include "shell/system/fork.h"

int lock_file_open(const char *path, int flags)
{
    struct fork_delay delay;

    if (!fork_init()) {
        errno = ENOMEM;
        return -1;
    }
    fork_delay_begin(&delay, FORK_DELAY_MS);        /* a disk may be too slow for fork_hold */
    int fd = open(path, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
    fork_hold();
    fd = fork_keep(fd);
    fork_release();
    fork_delay_end(&delay);
    return fd;
}

int lock_file_set(int fd, struct lock_range range, bool waits)
{
    struct flock lock = {
        .l_type = (short)range.type, .l_whence = SEEK_SET, .l_start = range.offset, .l_len = range.bytes};

#ifdef F_OFD_SETLK
    int rc = fcntl(fd, waits ? F_OFD_SETLKW : F_OFD_SETLK, &lock);
    if (rc == 0 || errno != EINVAL)
        return rc;
#endif
    return fcntl(fd, waits ? F_SETLKW : F_SETLK, &lock);
}

void lock_file_close(int fd)
{
    /* Unlock explicitly, because a child that has not run yet still has the description. No length means the whole
     * file. */
    (void)lock_file_set(fd, (struct lock_range){.type = F_UNLCK}, false);
    fork_close(fd);
}
