/* For LD_PRELOAD. While the file $SLOW_DISK exists, writes block, and leave $SLOW_DISK.blocks to say so.
 * With $SMALL_DISK, every file system has only so many bytes free. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#undef _FILE_OFFSET_BITS
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pwrite(int fd, const void *at, size_t bytes, off_t offset)
{
    const char *gate = getenv("SLOW_DISK");
    char *sign;

    if (gate && access(gate, F_OK) == 0 && bytes > 8) {     /* not the note of an fsync */
        if (asprintf(&sign, "%s.blocks", gate) < 0)
            abort();
        close(open(sign, O_WRONLY | O_CREAT, 0600));
        free(sign);
        while (access(gate, F_OK) == 0)
            usleep(5000);
    }
    return syscall(SYS_pwrite64, fd, at, bytes, offset);
}

ssize_t pwrite64(int fd, const void *at, size_t bytes, off64_t offset) { return pwrite(fd, at, bytes, offset); }

int statvfs(const char *path, struct statvfs *out)
{
    const char *free_bytes = getenv("SMALL_DISK");

    (void)path;
    *out = (struct statvfs){.f_frsize = 1, .f_blocks = 1, .f_bavail = free_bytes ? strtoul(free_bytes, NULL, 10) : 1u << 30};
    return 0;
}

int statvfs64(const char *path, struct statvfs64 *out) { return statvfs(path, (struct statvfs *)out); }
