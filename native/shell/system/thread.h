/* Starting threads, and telling them apart. */
#ifndef PEERAGE_SHELL_SYSTEM_THREAD_H
#define PEERAGE_SHELL_SYSTEM_THREAD_H

#include <pthread.h>
#include <stdint.h>

/* Runs `run(argument)` in a new thread. `thread` NULL: detached. Returns 0 or errno's number. No
 * signal reaches the thread, so the application's handlers run in the application's threads. */
int thread_start(pthread_t *thread, void *(*run)(void *), void *argument);

/* Of the calling thread, from 1 on. Never used again by another one, as pthread_self() would be. */
uint64_t thread_id(void);

#endif
