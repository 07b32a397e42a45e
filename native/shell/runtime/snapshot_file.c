/* Writing the encrypted chunks of a snapshot (see snapshot_file.h). */
#include "shell/runtime/snapshot_file.h"

#include <errno.h>
#include <sys/random.h>
#include <unistd.h>

#include "core/base/errors.h"
#include "core/base/memory.h"
#include "shell/system/clock.h"

struct snapshot_file {
    struct snapshot_cipher cipher;
    int fd;
};

struct snapshot_file *snapshot_file_new(const struct seal *seal, int fd)
{
    struct snapshot_file *file = mem_alloc(sizeof *file);

    if (!file)
        return NULL;
    file->fd = fd;
    if (snapshot_cipher_init(&file->cipher, seal) &&
        getentropy(file->cipher.random, sizeof file->cipher.random) == 0)
        return file;
    snapshot_file_free(file);
    return NULL;
}

void snapshot_file_free(struct snapshot_file *file)
{
    int why = errno;

    if (file)
        snapshot_cipher_deinit(&file->cipher);
    mem_free(file);
    errno = why;
}

int snapshot_file_append(struct snapshot_file *file, enum snapshot_kind kind, struct span page)
{
    struct blob *sealed =
        snapshot_seal(&file->cipher, &(struct snapshot_chunk){kind, clock_wall_ms(), page});
    int rc = sealed ? 0 : ERR_NOMEM;

    for (size_t done = 0; rc == 0 && done < sealed->bytes;) {
        ssize_t written = write(file->fd, sealed->at + done, sealed->bytes - done);
        if (written >= 0)
            done += (size_t)written;
        else if (errno != EINTR)
            rc = ERR_SYSTEM;
    }
    blob_unref(sealed);
    return rc;
}

/* Replace the file's contents by a head of zeros, which reads as damaged and needs no room on the disk. Returns
 * whether that has worked. */
static bool invalidate(int fd)
{
    return ftruncate(fd, 0) == 0 && ftruncate(fd, SNAPSHOT_HEAD_BYTES) == 0;
}

void snapshot_file_record(struct snapshot_file *file, struct blob *page)
{
    if (page && snapshot_file_append(file, SNAPSHOT_JOURNAL, blob_span(page)) < 0)
        invalidate(file->fd);
    blob_unref(page);
}
