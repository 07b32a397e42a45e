/* Shared by the files of this folder, its tests and the simulator. */
#ifndef PEERAGE_MEMBERSHIP_SWIM_STATE_H
#define PEERAGE_MEMBERSHIP_SWIM_STATE_H

#include "core/base/limits.h"
#include "core/base/random.h"
#include "core/membership/gossip.h"
#include "core/membership/gossip_format.h"
#include "core/membership/listed_hosts.h"
#include "core/membership/members.h"
#include "core/membership/suspicion.h"
#include "core/membership/swim.h"
#include "core/protocol/round_trip.h"

#define HELPERS_MAX 8u
#define RELAYS_MAX 32u              /* pings for other nodes at one time */
#define ADMISSIONS_MAX 256u         /* joins that wait for proof */
#define DISTANCES 64u               /* far hosts whose round trips are kept */
#define PULL_WAIT_MS_MAX 60000u
#define VERSION_JUMP_MAX (1u << 16)
#define SILENT_HOSTS_MAX 8u         /* that are checked at one time */
/* A start may be from before its host's clock was corrected, so only an absurd one is refused. */
#define FUTURE_MS_MAX CLOCK_ERROR_MS_MAX
#define DEAD_OBSERVER_KEPT_MS 60000u
#define TABLE_NEWS_MAX 40u          /* records of a table that are gossiped: one datagram's worth */
#define BACKLOG_MIN 100u            /* with so much news in the queue, gossip is behind */
#define WITNESSES_WANTED 8u         /* members that probe a suspect next, of all */
#define EVICT_S_MIN 60u             /* if the table is full, tombstones this old may go */
#define NEWS_S_MAX 10u              /* an older death is only a suspicion */
#define SWEEP_EVERY_MS 10000u
#define TOLD_AT_ONCE_MAX 64u
#define ALONE_WARNING_MS 10000u
#define ANSWERS_MAX 32u             /* accusations that are answered at once... */
#define ANSWER_EVERY_MS 50u         /* ...then one each, so that two nodes don't go on for ever */

struct probe {
    bool active, asked, acked;
    bool heard;                         /* some member sent something since the probe began */
    bool host_heard;                    /* the same, of the target's host */
    uint8_t helper_count, nack_count;
    uint32_t target, sequence, second_sequence;
    uint64_t node_id;
    uint64_t began_ms, ask_ms, end_ms;
    uint64_t helpers[HELPERS_MAX];      /* node ids; 0 once it has answered */
};

/* A ping for another node, which has sent a PING_REQ. */
struct ping_relay {
    bool used, nacked;
    uint32_t sequence, origin_sequence;
    struct addr origin;
    uint64_t origin_id, target_id;
    uint64_t nack_ms, end_ms;
};

/* A join that waits for proof that the joiner can be reached. */
struct admission {
    struct member_update joiner;
    struct addr source;
    uint64_t token, end_ms;
    uint64_t digest;
    uint32_t live;
    uint32_t round_trip_ms;     /* known if proven_udp */
    bool proven_udp, proven_tcp;
};

struct seed {
    struct addr *addrs;
    size_t count;
    uint64_t name_hash;         /* see listed_hosts.h */
    uint64_t asked_ms;
    bool asked;
    bool is_elsewhere;          /* it names another host, or does not resolve */
    bool may_grow;              /* a DNS name, which may stand for further hosts soon */
};

/* Another host, from which nothing has come since a probe of one of its members began. */
struct silent_host {
    struct addr host;
    uint32_t sequence;          /* of its pings, and of the requests to witnesses */
    uint32_t rounds;
    uint32_t nacks;             /* of witnesses that had no answer either */
    uint32_t echoes;            /* acks of siblings */
    uint64_t since_ms, round_ms;
};

/* The round trips to a host that is not near. */
struct distance {
    struct addr host;
    struct rtt rtt;
};

struct swim {
    struct swim_config config;
    struct swim_params p;
    struct prng prng;
    struct members members;
    struct gossip gossip;
    struct suspicions suspicions;
    enum swim_phase phase;

    /* The arguments of the call under way. */
    uint64_t now_ms, wall_ms;
    struct swim_out *out;
    size_t answer_bytes_max;            /* 0: no limit but the datagram's */

    struct probe probe;
    uint64_t probe_ms;                  /* the next probe begins */
    uint32_t sequence;
    uint32_t health;
    struct distance distances[DISTANCES];       /* by the host's hash */
    uint64_t cut_off_since_ms;          /* NEVER_MS: this node does not seem cut off */
    struct ping_relay relays[RELAYS_MAX];
    uint32_t relay_count;
    struct silent_host silent_hosts[SILENT_HOSTS_MAX];
    uint32_t silent_host_count;

    uint64_t gossip_ms;                 /* the next round, if anything is queued */
    uint64_t mismatch_ms;               /* digests differ since... */
    uint32_t mismatches;                /* ...so many times, less those that agreed */
    uint64_t pull_wait_ms;              /* how long they may; grows while pulls bring nothing */
    uint64_t pull_end_ms;               /* NEVER_MS: no pull is under way */
    struct addr pull_addr;
    uint64_t pull_id;
    uint64_t mended;                    /* differences ever found, in this table or another */
    uint64_t mended_at_pull;

    struct seed seeds[SEEDS_MAX];
    struct seed roster;
    size_t seed_next;
    uint64_t discovering_since_ms, round_ms;    /* round_ms: the next round of joins */
    uint32_t rounds;
    bool answered, admitted, warned_alone, have_seeds;
    bool knows_fleet;                   /* it has had the table of a member that is not of a new host */
    bool founds;                        /* it has a table, but one without an owner */
    uint64_t joining_until_ms;          /* NEVER_MS: not joining */
    const _Atomic bool *is_unlisted;    /* see swim_hold_joining; may be NULL */
    uint64_t rejoin_ms, alone_ms, alone_since_ms;
    uint64_t rejoin_below;              /* dead addresses tried, as a place in their order */
    uint32_t rejoin_newest_s;
    struct {
        unsigned count, logged;
        unsigned unseen;                /* those of `count` at whose address no worker has been seen */
        unsigned short_by;              /* how many fewer hosts the fleet has than PEERS lists */
        uint32_t members;               /* order_count when they were counted */
        uint64_t counted_ms;
        uint64_t since_ms;              /* `count` has been above `logged` since then */
    } missing;                          /* hosts */
    struct listed_hosts listed_hosts;
    struct addr replaced;               /* send a join to the node that took this address... */
    uint64_t replaced_ms;               /* ...then */
    struct admission *admissions;
    uint32_t admission_count, admission_capacity;

    uint32_t answers;                   /* see swim_may_answer() */
    uint64_t answers_ms;
    uint64_t sweep_ms;
    uint64_t due_ms;                    /* the result of swim_due_ms() */
    struct swim_stats stats;
};

/* The sender of a datagram or page, while this node reads it. */
struct sender {
    struct addr source;
    uint64_t node_id;
    uint32_t record;            /* MEMBER_NONE if unknown */
    bool table;                 /* a page or welcome: its deaths are old news */
    uint32_t passed_on;         /* records of the table that were gossiped */
    bool accuses;               /* out: it accuses this node */
};

/* Tombstones are stamped in seconds. The offset leaves room for deaths from before this
 * machine's boot. */
static inline uint32_t stamp(uint64_t now_ms)
{
    return (uint32_t)(now_ms / 1000) + 200000u;
}

static inline struct member *self_of(const struct swim *s)
{
    return members_at(&s->members, MEMBER_SELF);
}

/* An observer's tombstone only keeps an old page from bringing the observer back. */
static inline uint64_t swim_tombstone_ms(const struct swim *s, uint16_t flags)
{
    return flags & SWIM_OBSERVER ? DEAD_OBSERVER_KEPT_MS : s->p.dead_member_kept_ms;
}

/* Begin a call that may have effects. False if this node has left. */
static inline bool swim_begin(struct swim *s, uint64_t now_ms, struct swim_out *out)
{
    s->now_ms = now_ms;
    s->out = out;
    return s->phase != SWIM_PHASE_GONE;
}

/* swim.c: set due_ms, at the end of every call that changes something */
void swim_set_due(struct swim *);

/* send.c: effects. A message carries the record `about` (or MEMBER_NONE) first, then what its
 * kind and `with` say. */
enum { WITH_NOTHING = 0, WITH_SELF = 1, WITH_NEWS = 2 };
void swim_send(struct swim *, const struct addr *, uint64_t node_id, struct swim_message *,
               uint32_t about, unsigned with);
void swim_gossip(struct swim *, uint32_t to, uint32_t about, unsigned with);
void swim_tell_at_once(struct swim *, uint32_t about);      /* to 64 members, at once */
struct swim_effect *swim_effect(struct swim *, enum swim_effect_kind, const struct addr *,
                                uint64_t node_id, struct span payload);     /* NULL: dropped */
void swim_log(struct swim *, enum swim_log, const struct addr *, uint64_t node_id,
              uint64_t other_id, uint64_t value);
struct member_update swim_update_of(const struct swim *, uint32_t i, uint64_t now_ms);
uint32_t swim_log_members(const struct swim *);
bool swim_may_answer(struct swim *);    /* answer an accusation? Takes one of `answers` */

/* distance.c: how long an ack from this host may take; one has come after `ms` */
uint32_t swim_ack_timeout_ms(struct swim *, const struct addr *);
void swim_ack_took(struct swim *, const struct addr *, uint64_t ms);

/* merge.c: records change */
void swim_merge(struct swim *, const struct member_update *, struct sender *);
void swim_accuse(struct swim *, uint32_t i);
void swim_declare_dead(struct swim *, uint32_t i);
void swim_remove(struct swim *, uint32_t i);                /* a tombstone */
void swim_renew(struct swim *, uint16_t flags);             /* our flags, under a new version */
void swim_set_phase(struct swim *, enum swim_phase);

/* silent_hosts.c */
void swim_host_silent(struct swim *, const struct addr *, uint64_t since_ms);
void swim_host_heard(struct swim *, const struct addr *);
void swim_witness_heard(struct swim *, const struct swim_message *);    /* ACK, REACHED or NACK */
void swim_silent_hosts_tick(struct swim *);
uint64_t swim_silent_hosts_due_ms(const struct swim *);
void swim_silent_hosts_shift(struct swim *, uint64_t by_ms);

/* seeds.c */
void swim_ask_all_seeds(struct swim *);
void swim_table_shared(struct swim *, const struct addr *);     /* this node has all that this member has */
void swim_seeds_tick(struct swim *);
uint64_t swim_seeds_due_ms(const struct swim *);
bool swim_seed_names_host(const struct seed *, const struct addr *host);

/* missing_hosts.c */
bool swim_entry_repeats_host(const struct swim *, size_t entry);    /* of an earlier entry, with another port */
void swim_missing_follow(struct swim *);        /* at once, if members have come or gone */
void swim_missing_tick(struct swim *);

/* join.c: phases, admission */
void swim_join_tick(struct swim *);
uint64_t swim_join_due_ms(const struct swim *);
void swim_join_send(struct swim *, const struct addr *);
void swim_join_heard(struct swim *, const struct swim_message *, struct sender *);
void swim_challenge_heard(struct swim *, const struct swim_message *, const struct sender *);
void swim_proof_heard(struct swim *, const struct swim_message *, const struct sender *);
void swim_welcome_heard(struct swim *, const struct swim_message *, const struct sender *);
void swim_have_table(struct swim *);    /* ends discovering */

/* table_pull.c: digests and pages */
void swim_digest_heard(struct swim *, uint32_t sender, uint64_t digest);
void swim_pull_start(struct swim *, const struct addr *, uint64_t node_id);
void swim_pull_end(struct swim *, bool complete);

#endif
