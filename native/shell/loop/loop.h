/* The loop thread: gossip, answers to other nodes, this node's own requests, and all timers.
 *
 * It blocks all signals, never calls the application, and waits for nothing but its sockets
 * (appends.h says what happens if the disk blocks). It
 * reads what has arrived (up to 64 datagrams, then TCP) before timers fire. So a node that stood
 * still hears the acknowledgements before it accuses anybody. Timers are at most 20 ms late because
 * of that.
 */
#ifndef PEERAGE_SHELL_LOOP_LOOP_H
#define PEERAGE_SHELL_LOOP_LOOP_H

#include <ev.h>

#include "core/cache/effects.h"
#include "core/membership/splits.h"
#include "core/membership/swim.h"
#include "peerage.h"
#include "shell/connection/busy_poll.h"
#include "shell/loop/appends.h"
#include "shell/loop/calls.h"
#include "shell/loop/losses.h"
#include "shell/loop/neighbours.h"
#include "shell/loop/reachability.h"
#include "shell/loop/server.h"
#include "shell/loop/udp.h"
#include "shell/system/poller.h"

struct redis;
struct resolver;
struct locked;

struct loop {
    struct peerage *peerage;
    struct ev_loop *ev;
    ev_async async;             /* the mailbox */
    ev_timer timer;             /* whatever is due next */
    ev_prepare prepare;         /* before it sleeps: write, set the timer */
    uint64_t due_ms;            /* what the timer is set to */
    struct busy_poll busy_poll; /* for the next question from this host */
    uint64_t poll_until_ns;     /* 0: it is not polling */
    unsigned asked;             /* requests from this host since it last slept or polled */
    struct swim_out out;
    struct log_limit limits[SWIM_LOG_COUNT];    /* of membership's log lines, by kind */
    struct udp udp;
    struct server server;
    struct calls calls;
    ev_io calls_io;
    struct watch watches[SWIM_WATCHED_MAX];
    struct list links, dials;   /* struct wire and struct dial in links.c */
    uint64_t turned_ms;         /* clock_real_ms of the last links_flush */
    struct resolver *resolver;  /* NULL: no names in PEERS */
    struct redis *redis;        /* NULL: no REDIS_URL */
    int adopted[ADOPTED_MAX];   /* libev's own descriptors, kept for fork */
    unsigned adopted_count;
    bool membership_ended;      /* left, or another node has the address */
    bool stopping;              /* it stops once its last answers are written, */
    uint64_t stop_by_ms;        /* or at this time */
    bool stopped;
    bool members_untold;        /* memory was short: tell the cache about members later */
    bool has_found_fleet;       /* the resolver has been told so */
    uint64_t sweep_ms;
    struct losses losses;
    struct reachability reachability;
    struct splits splits;
    struct relief relief;
    uint64_t said_hash;         /* of the last "Peers: ..." line */
    uint64_t said_coordinator;  /* its node id; 0: none */
};

/* loop_start.c. Call the first two under peerage.life. */

/* Bind, join, start the thread, set p->loop. Returns 0, or an error with its line. */
int loop_start(struct peerage *, char line[PEERAGE_LINE_MAX]);
/* Leave, end all connections and waits, join the thread, free. */
void loop_stop(struct peerage *);
/* Let the loop thread change what this node says of itself. False: out of memory. */
bool loop_set_flags(struct peerage *, uint16_t mask, uint16_t flags);

/* Everything below is for the loop thread alone. */

/* loop.c */
void loop_watch(struct loop *);         /* register everything with libev */
void *loop_run(void *loop);             /* the thread */
/* Send answers, start calls. Frees the effects. */
void loop_carry(struct loop *, struct effects *);
/* Write what waits for the sockets. */
void loop_flush(struct loop *);
/* Watch a socket for these events from now on. */
void loop_watch_io(struct loop *, ev_io *, int events);
/* A locked section (locked.h). Its answers and calls leave at its end. */
void loop_locked_begin(struct loop *, struct locked *);
void loop_locked_end(struct loop *, struct locked *);

/* membership.c */

/* Carry out what membership wants done. Call it after each call that filled loop->out. */
void loop_carry_membership(struct loop *);
/* Nobody listens at a member's address. `closed`: a connection to it has ended, too. */
void loop_refused(struct loop *, const struct addr *, uint64_t node_id, bool closed);
/* Tell other threads whether the host is alone or new, and the resolver whether to hurry. */
void loop_publish_standing(struct loop *);
void loop_leave(struct loop *);         /* tell the others that this node leaves */
void loop_end_membership(struct loop *);    /* from then on this node works alone */

#endif
