/* The roster's thread: it keeps this node's card, reads the others, and tells membership and the log of them.
 * It is none of the journal's lanes, because it also runs without a journal, and during a long recovery.
 * Call these functions under peerage.life.
 */
#ifndef PEERAGE_SHELL_ROSTER_ROSTER_THREAD_H
#define PEERAGE_SHELL_ROSTER_ROSTER_THREAD_H

struct peerage;

/* Post this node's card, look at the others, and start the thread. The result is that of peerage_open_roster. */
int roster_thread_open(struct peerage *, const char *folder);
/* Put the node's address on its card. Call it once the loop thread has started. */
void roster_thread_announce(struct peerage *);
/* Stop the thread, and remove the card. Call it when the node has left, and has closed its journal. */
void roster_thread_close(struct peerage *);

#endif
