/* Sealed memfds and robust futexes (see shared_memory.h). */
#include "shell/system/shared_memory.h"

#include <sys/mman.h>

void shared_memory_unmap(const void *memory, size_t bytes)
{
    if (memory)
        munmap((void *)memory, bytes);
}

#ifdef __linux__

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "shell/system/fork.h"

#ifndef F_SEAL_FUTURE_WRITE
#define F_SEAL_FUTURE_WRITE 0x10
#endif

static int seals_of(const struct shared_memory_kind *kind)
{
    return F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL | (kind->is_open ? 0 : F_SEAL_FUTURE_WRITE);
}

/* The kernel's struct robust_list_head, followed by the list's only entry. musl comes without <linux/futex.h>. */
struct robust_futexes {
    struct {
        void *first;
        long futex_offset;      /* from an entry to its futex */
        void *pending;
    } head;
    void *entry;                /* points to the next one, and the last to the head */
};

static_assert(sizeof(struct robust_futexes) <= SHARED_MEMORY_WATCH_WORDS * sizeof(uint64_t), "the list fits its room");

static void *map_for_this_process(int fd, size_t bytes, int protection)
{
    fork_hold();        /* a child that is forked before the advice would keep the mapping */
    void *memory = mmap(NULL, bytes, protection, MAP_SHARED, fd, 0);
    if (memory != MAP_FAILED &&
        (madvise(memory, bytes, MADV_DONTFORK) < 0 || madvise(memory, bytes, MADV_DONTDUMP) < 0)) {
        munmap(memory, bytes);
        memory = MAP_FAILED;
    }
    fork_release();
    return memory == MAP_FAILED ? NULL : memory;
}

/* The pages are allocated at once. Otherwise a write to one would raise SIGBUS if memory is short by then. */
void *shared_memory_create(const struct shared_memory_kind *kind, int *fd)
{
    size_t bytes = kind->bytes;

    fork_hold();
    *fd = fork_keep(memfd_create(kind->name, MFD_CLOEXEC | MFD_ALLOW_SEALING));
    fork_release();
    bool is_allocated = *fd >= 0 && fallocate(*fd, 0, 0, (off_t)bytes) == 0;
    void *memory = is_allocated ? map_for_this_process(*fd, bytes, PROT_READ | PROT_WRITE) : NULL;
    if (memory && fcntl(*fd, F_ADD_SEALS, seals_of(kind)) == 0)
        return memory;
    shared_memory_unmap(memory, bytes);
    fork_close(*fd);
    *fd = -1;
    return NULL;
}

void *shared_memory_map(const struct shared_memory_kind *kind, int fd)
{
    int seals = fcntl(fd, F_GET_SEALS), needed = seals_of(kind);
    struct stat status;

    if (seals < 0 || (seals & needed) != needed || fstat(fd, &status) < 0 || status.st_size != (off_t)kind->bytes)
        return NULL;
    return map_for_this_process(fd, kind->bytes, kind->is_open ? PROT_READ | PROT_WRITE : PROT_READ);
}

/* The list stands in the shared memory, because the OOM killer may free private memory before the thread ends. */
bool shared_memory_watch_thread(_Atomic uint32_t *life, uint64_t room[SHARED_MEMORY_WATCH_WORDS])
{
    struct robust_futexes *at = (void *)room;
    struct robust_futexes list = {
        .head = {.first = &at->entry, .futex_offset = (char *)life - (char *)&at->entry},
        .entry = &at->head,
    };
    long tid = syscall(SYS_gettid);

    memcpy(room, &list, sizeof list);
    atomic_store_explicit(life, (uint32_t)tid, memory_order_seq_cst);
    return tid > 0 && syscall(SYS_set_robust_list, room, sizeof list.head) == 0;
}

void shared_memory_unwatch_thread(void)
{
    (void)syscall(SYS_set_robust_list, NULL, sizeof((struct robust_futexes *)NULL)->head);
}

#else

void *shared_memory_create(const struct shared_memory_kind *kind, int *fd)
{
    (void)kind;
    *fd = -1;
    return NULL;
}

void *shared_memory_map(const struct shared_memory_kind *kind, int fd)
{
    (void)kind, (void)fd;
    return NULL;
}

bool shared_memory_watch_thread(_Atomic uint32_t *life, uint64_t room[SHARED_MEMORY_WATCH_WORDS])
{
    (void)life, (void)room;
    return false;
}

void shared_memory_unwatch_thread(void) {}

#endif
