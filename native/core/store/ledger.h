/* The ledger: the last invalidation of each name that this node has heard of. With it, a result can depend on other
 * results. This header has the whole argument.
 *
 * A *name* is the hash of a key, channel, tag, function or cache. Every node hears every mark, and every write of a key
 * that has copies. A *dependent* result begins with its *uses* (uses.h): the names of all results that went into it,
 * each with the version that its maker knew. The store hides it once the ledger has a later version of one of them. So
 * an invalidation sends nothing more than before, and may come from a release that has no ledger.
 *
 * Take an invalidation W of an inner result, and a result R that has used the inner result from before W.
 *
 * R does not claim to know W (cache/collector.h).
 *   1. If its maker heard W during the run, the run is *overtaken*. R goes to its own caller alone.
 *   2. If the maker heard W earlier, and yet got the old inner result, that result's version shows it. The same follows.
 *   3. Otherwise R has a version below W's for that name.
 *
 * Each node that has R hears W.
 *   4. W returns only when all workers that answer have applied it.
 *   5. A node that starts, or may have missed a write, fetches what it lacks from the ledgers of the others
 *      (replication/ledgers.c). Until then it may serve R, just as it may serve the inner result.
 *
 * No node forgets W and keeps R. The ledger holds LEDGER_NAMES_MAX names, and is complete from its *floor* on: the later
 * of its start, and of the last news that it has *lost* by overflow. Doubt never raises the floor.
 *   6. A stored result remembers the number of the last news that it was compared with. It is hidden if later news is
 *      lost before the next comparison. Each hit and the sweep compare, so a result may get much older than the floor.
 *   7. A result that arrives is admitted if it was made after the floor. So is an older one that its sender has just
 *      compared with a ledger. In both cases its names are compared here too, because the sender may lack W.
 *   8. Results from files and from Redis are never admitted, since nobody has compared them meanwhile.
 *   9. A node may miss W for so long that the others lose it. The next exchange shows such a *gap*, and the fleet begins
 *      a new *epoch*, in which no older result is valid.
 *
 * W may also be a set that R's maker has heard, but whose value was out of reach, so that the inner result was loaded.
 *  10. R then expires as soon as that result, or the repair begins a new epoch (replication/blind_loads.c). If R keeps
 *      its own ttl, it expires early only if that load came during its run.
 *
 * R may have *widened* a source: in place of its many narrow names, R has a few wide ones, of which W invalidates one
 * too, and not before the narrow ones. But the maker may have heard a later write of that wide name before W. Then R's
 * version of it is not below W's.
 *  11. So R is shared only if no such W is still on its way. Either the later write is older than LEDGER_UNHEARD_MS, or
 *      the maker has since fetched the other ledgers. One of them is the owner's, which had W before the later write.
 *  12. R also has the name LEDGER_LATE, and its maker remembers the highest version of a wide name that it has relied
 *      on. When it hears any news up to that version, such as W's narrow name, it invalidates LEDGER_LATE. That overtakes
 *      the run. If R is shared already, the maker had missed W, as in step 5, and has the others fetch its ledger.
 *
 * A maker that has lost W can't name its version, and a node that still has W would refuse its results for ever. So a
 * result is *excused* from the news that its maker had lost. Nothing else excuses it: a maker that has just started or
 * woken up may simply not have heard W.
 *
 * Assumptions about time. Versions are compared only for one name, so 1 to 6 need no clock. For 7, 11 and the excuse,
 * the clocks of versions must agree within LEDGER_UNHEARD_MS, and a write must reach a member within that time or count
 * as missed. Step 2 passes over news from before the inner load, because owners forget versions; step 9 covers it.
 *
 * A node has a ledger only if its own program, or that of a worker beside it, has a dependent result.
 * Part of the store. Call these functions under the node's lock.
 */
#ifndef PEERAGE_STORE_LEDGER_H
#define PEERAGE_STORE_LEDGER_H

#include "core/base/blob.h"
#include "core/base/map.h"
#include "core/store/uses.h"

#define LEDGER_NAMES_MAX 65536u
#define LEDGER_UNHEARD_MS 1000u
#define LEDGER_BUCKETS 512u
#define LEDGER_EVERYTHING 1u        /* the name of the mark that covers all entries */
#define LEDGER_LATE 2u              /* the name of step 12 */
#define LEDGER_BATCH_MS 10u         /* the names of one write get their versions within this time */

/* The simulator turns these rules off, one at a time, to show that each is needed. */
enum ledger_rule {
    LEDGER_RULE_OVERTAKEN = 1,      /* steps 1 and 2 */
    LEDGER_RULE_FETCH = 2,          /* step 5 */
    LEDGER_RULE_FLOOR = 4,          /* steps 6 and 7 */
    LEDGER_RULE_EXCUSE = 8,         /* only overflow excuses */
    LEDGER_RULE_GAP = 16,           /* step 9 */
};

/* One invalidation. Times are those of the clock of versions. */
struct news {
    uint64_t name, version;
    /* When it took effect: the time in its version, unless that lags or the news came by a repair. */
    uint64_t at;
    bool is_broadcast;          /* all members were told, so one that lacks it has missed it */
};

/* The last news of the wide names of one run (step 11). All zero if there is none. */
struct wide_news {
    uint64_t number, at;
};

struct ledger {
    struct map names;           /* in the order in which this node has heard of them */
    size_t names_max;
    uint64_t born;              /* when this node began to hear writes */
    uint64_t start;             /* like `born`, or the start of an older ledger that this one has adopted */
    uint64_t lost, latest;      /* the times of the latest news that it has lost, and that it has had */
    uint64_t preceded_by;       /* the version of the last invalidation that the node had heard before it had a ledger */
    uint64_t epoch;
    uint64_t number;            /* counts the news; the last one that this node has heard has this number */
    uint64_t forgotten;         /* news up to this number may be gone */
    uint64_t relied;            /* news up to this version is late (step 12) */
    bool has_late_news;
    unsigned broken_rules;
    uint32_t digests[LEDGER_BUCKETS];       /* of the news, by the time in their versions */
};

/* Create a ledger that is complete from `clock` on. Returns NULL if memory is short. */
struct ledger *ledger_new(uint64_t clock, uint64_t preceded_by);
void ledger_free(struct ledger *);      /* NULL is fine */

static inline bool ledger_keeps(const struct ledger *l, enum ledger_rule rule) { return !(l->broken_rules & rule); }
static inline uint64_t ledger_floor(const struct ledger *l) { return max_u64(l->start, l->lost); }

/* Record an invalidation, unless a later one of its name is known. Returns whether it was news. */
bool ledger_note(struct ledger *, struct news);
/* Make the ledger complete only from `clock` on, because the node has heard nothing so far, or has emptied itself. */
void ledger_restart(struct ledger *, uint64_t clock);
/* Move on to this epoch, if it is later. Returns whether it was. */
bool ledger_enter_epoch(struct ledger *, uint64_t epoch);

/* Note that a result takes the present version of this wide name to cover all earlier writes, and update *last. */
void ledger_rely_on(struct ledger *, uint64_t name, struct wide_news *last);
/* Invalidate LEDGER_LATE with this new version. Call it if the ledger has late news. */
void ledger_end_widened(struct ledger *, uint64_t version);

/* Return the version of a name's last invalidation, or 0. Unless it is NULL, *number gets the number of that news. */
uint64_t ledger_version(const struct ledger *, uint64_t name, uint64_t *number);
/* Return whether the name has a later version than `known`, which took effect after `excused`. */
bool ledger_outdates(const struct ledger *, uint64_t name, uint64_t known, uint64_t excused);

#define LEDGER_HOLDS (-1)
#define LEDGER_CANNOT_TELL (-2)
/* A value of `vouched`: the result comes straight from its maker, which vouches for the time when it was made. */
#define LEDGER_JUST_MADE 1u

/* Compare a result's uses with the ledger. Both functions return the index of an outdated use, LEDGER_HOLDS or
 * LEDGER_CANNOT_TELL.
 *
 * ledger_admit is for a result that arrives. Its sender has compared it with all news up to the time `vouched`, which
 * is 0 if the sender has not compared it. The second function is for a stored result, which this node has compared with
 * the news up to the number `compared`. */
long ledger_admit(const struct ledger *, const struct uses *, uint64_t vouched);
long ledger_compare(const struct ledger *, const struct uses *, uint64_t compared);

/* The exchange (ledger_format.c). docs/dev/PROTOCOL.md has the bytes. */

enum ledger_request_flags {
    LEDGER_DECLARED = 1,        /* the sender's program has dependent results, so begin a ledger if you have none */
    LEDGER_HAS_NEWS = 2,        /* the sender has news that nobody was told of, so fetch it */
    LEDGER_REPEATS = 4,         /* the sender has not got your last answer */
};

struct ledger_request {
    unsigned flags;
    uint64_t lost, epoch;
    struct span digests;        /* borrowed */
};

/* Encode a request for what this ledger lacks, or the answer to one. Both return NULL if memory is short. */
struct blob *ledger_encode_request(const struct ledger *, unsigned flags);
struct blob *ledger_encode_answer(const struct ledger *, const struct ledger_request *);
/* Decode a request. Returns false if it is malformed, or of a later format. */
bool ledger_decode_request(struct span, struct ledger_request *out);

struct ledger_adoption {
    bool is_readable, has_gap;
    uint64_t epoch;             /* the sender's epoch, which the caller enters */
};

/* Record the news of an answer. */
struct ledger_adoption ledger_adopt(struct ledger *, struct span answer);

#endif
