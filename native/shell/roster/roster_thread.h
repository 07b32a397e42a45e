/* The clerk: the thread that keeps this node's card, reads the others, and tells membership and the log of them.
 * It is none of the journal's lanes, because it also runs without a journal, and during a long recovery.
 * Call these functions under peerage.life.
 */
#ifndef PEERAGE_SHELL_ROSTER_ROSTER_THREAD_H
#define PEERAGE_SHELL_ROSTER_ROSTER_THREAD_H

struct peerage;

/* As peerage_open_roster. */
int roster_thread_open(struct peerage *, const char *folder);
/* The loop thread has started. */
void roster_thread_announce(struct peerage *);
/* The node has left, and closed its journal. */
void roster_thread_close(struct peerage *);

#endif
