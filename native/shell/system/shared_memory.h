/* Memory that one process writes and others may only read: a sealed memfd (Linux 5.1 and later).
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

/* Make zeroed memory, and return its only writable mapping. *fd gets a descriptor for readers, which is kept for fork
 * (fork.h). Returns NULL if that fails. */
void *shared_memory_create(size_t bytes, int *fd);
/* Map the memory of another process for reading. Returns NULL unless it has exactly this size, and is sealed so that it
 * can't shrink and nobody can map it for writing. The caller still closes `fd`. */
const void *shared_memory_map(int fd, size_t bytes);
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
