/* Memory that several processes map: a sealed memfd (Linux 5.1 and later).
 *
 * On other systems, and where a system call filter refuses a call, these functions fail and leave nothing behind.
 * No mapping is inherited by a forked child or written to a core dump.
 */
#ifndef PEERAGE_SHELL_SYSTEM_SHARED_MEMORY_H
#define PEERAGE_SHELL_SYSTEM_SHARED_MEMORY_H

#include <stdatomic.h>

#include "core/base/base.h"

#define SHARED_MEMORY_ENDED 0x40000000u     /* the kernel's FUTEX_OWNER_DIED */
#define SHARED_MEMORY_WATCH_WORDS 4u

/* A kind of shared memory. */
struct shared_memory_kind {
    const char *name;           /* as /proc shows it */
    size_t bytes;
    bool is_open;               /* every process that has the descriptor may write it, and not only its maker */
};

/* Make zeroed memory, and return a writable mapping. *fd gets a descriptor for others, which is kept for fork (fork.h).
 * Returns NULL if that fails. */
void *shared_memory_create(const struct shared_memory_kind *, int *fd);
/* Map the memory of another process, for reading only unless it is open. Returns NULL unless it has exactly the kind's
 * size and seals: it can't shrink, and nobody can map it for writing unless it is open. The caller still closes `fd`. */
void *shared_memory_map(const struct shared_memory_kind *, int fd);
/* Unmap what either function has returned. NULL is fine. */
void shared_memory_unmap(const void *, size_t bytes);

/* Let the kernel set SHARED_MEMORY_ENDED in *life when the calling thread ends, for whatever reason. That happens
 * before the process's sockets close. `room` must be in the same shared memory. Returns false if the kernel refuses.
 *
 * This is the robust futex on which robust mutexes are built. A pthread_mutex_t would not do, because a reader can't
 * lock memory that it can't write, and the place of its futex differs between C libraries. A thread has only one list
 * of robust futexes, so the calling thread must use no robust mutex. */
bool shared_memory_watch_thread(_Atomic uint32_t *life, uint64_t room[SHARED_MEMORY_WATCH_WORDS]);
/* Undo shared_memory_watch_thread. Call it on the same thread, before the memory is unmapped. */
void shared_memory_unwatch_thread(void);

#endif
