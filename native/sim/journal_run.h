/* One seed of journal_chaos.h, shared by the journal_*.c files. */
#ifndef PEERAGE_SIM_JOURNAL_RUN_H
#define PEERAGE_SIM_JOURNAL_RUN_H

#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"
#include "sim/journal_chaos.h"

#define MODEL_KEYS 24u
#define MODEL_STATES_MAX 24u
#define MODEL_PAST_MAX 64u
#define MODEL_HORIZON_MS 60000u

enum model_verb { MODEL_GET, MODEL_SET, MODEL_BRIEF, MODEL_DELETE, MODEL_ADD, MODEL_INCR, MODEL_CLEAR };

/* A key has one call at a time, so its state is known but for the calls that had no answer. 0 is no value. */
struct model_key {
    char name[32];
    int64_t states[MODEL_STATES_MAX + MODEL_PAST_MAX];      /* that it may have now */
    unsigned state_count;
    int64_t brief;                          /* this value expires, so it may be gone already, */
    uint64_t brief_until_ms;                /* and must be by then */
    uint64_t incr_until_ms;     /* an increment without an answer may still be on its way */
    int64_t unanswered;         /* so may a set, add or delete, which leaves this state, */
    uint64_t unanswered_until_ms;       /* for so long */
    struct {
        int64_t state;
        uint64_t until_ms;
    } past[MODEL_PAST_MAX];                 /* a ring of the states that confirmed writes have replaced */
    unsigned past_count;
    struct model_call {
        enum model_verb verb;
        int64_t value;
        unsigned node;
        uint64_t begun_ms;
        bool is_checked;
        const struct fleet_ask *read;
        const struct fleet_change *write;
    } call;                                 /* both NULL: none is under way */
};

struct journal_run {
    struct prng prng;
    struct fleet *fleet;
    struct fleet_journal_config *journal;
    const struct journal_options *options;
    uint32_t workers, guest, other_host;    /* nodes, as bits */
    struct model_key keys[MODEL_KEYS];
    uint32_t busy_keys;         /* the others rest, so that no new write hides a lost one */
    bool is_strict;             /* each call must see all confirmed writes; else only the audit must */
    int64_t last_value;
    uint64_t calls;
    char failure[160];          /* the first one */
};

static inline uint32_t model_below(struct journal_run *r, uint32_t bound) { return (uint32_t)prng_below(&r->prng, bound); }

/* journal_clients.c */
unsigned model_pick(struct journal_run *, uint32_t bits);
void model_fail(struct journal_run *, const char *key, const char *what, int64_t value);
void model_init(struct journal_run *);
void model_work(struct journal_run *, uint32_t ms);
/* These nodes have ended, so their calls get no answer. */
void model_orphan(struct journal_run *, uint32_t nodes);
/* Any key may have lost its value. */
void model_allow_loss(struct journal_run *);
/* Any key may be as it was at any time since, but no code that was spent. */
void model_allow_since(struct journal_run *, uint64_t since_ms);
void model_finish(struct journal_run *);
/* Every node reads every key. What they agree on must stay. */
void model_audit(struct journal_run *);

/* journal_faults.c */
struct journal_fault {
    const char *name;
    void (*inject)(struct journal_run *);
};

extern const struct journal_fault journal_faults[];
extern const unsigned journal_fault_count;

/* Start the workers that don't run, and let the clients work until the journal is whole. */
void journal_faults_end(struct journal_run *);

#endif
