/* Draws the sites, injects the faults and runs the rounds of host_crashes.h. */
#include "sim/host_crashes.h"

#include <stdlib.h>

#include "core/replication/durability.h"
#include "sim/fleet_journal.h"
#include "sim/session_clients.h"

#define HOSTS_MAX 4u
#define WAIT_MS 300000u         /* for how long the first host waits for the others */
#define SETTLE_MS_MAX 200000u
#define FULL_CACHE_BYTES (128u << 10)

enum ending { AT_ONCE, POWER_LOSS, APART, AMID_FAULT, ENDINGS };
enum mishap { NO_MISHAP, NEW_HOST, COMMAND, ALL_AGAIN, SOME_AGAIN, STALL, PARTITION, LATE_HOST, LOST_DISK, BACKUP, ROLLBACK, MISHAPS };

static const char *const endings[ENDINGS] = {"at once", "power loss", "seconds apart", "amid a fault"};
static const char *const mishaps[MISHAPS] = {"no mishap", "new host", "command", "all crash again", "some crash again", "stall",
                                             "partition", "late host", "lost disk", "restored backup", "rollback"};

struct site {
    struct fleet *fleet;
    struct fleet_journal_config *journal;
    struct prng prng;
    struct session_clients clients;
    uint32_t hosts[HOSTS_MAX], workers, guest;      /* nodes, as bits. The guest is on the last host */
    unsigned host_count;
    bool is_full;
    int64_t set_back_ms;        /* how far the clocks are behind the latest time that they have shown */
    struct disk backup;
    const char *failure, *ending, *mishap;
    FILE *trace;
};

struct tally {
    unsigned played[ENDINGS][MISHAPS], lossy[ENDINGS][MISHAPS];
};

static unsigned below(struct site *s, unsigned bound) { return (unsigned)prng_below(&s->prng, bound); }
/* Return a random delay. Short and long delays are equally likely. */
static unsigned delay_ms(struct site *s, unsigned ms_max) { return below(s, 1 + (ms_max >> below(s, 10))); }
static uint32_t running(const struct site *s) { return fleet_running(s->fleet); }
static uint32_t one_of(struct site *s, uint32_t nodes) { return 1u << sessions_pick(&s->prng, nodes); }
static void work(struct site *s, uint32_t ms) { sessions_work(&s->clients, ms); }

static uint32_t host_among(struct site *s, uint32_t nodes)
{
    uint32_t node = one_of(s, nodes);
    const uint32_t *host = s->hosts;

    while (!(*host & node))
        host++;
    return *host;
}

static unsigned count_hosts(const struct site *s, uint32_t nodes)
{
    unsigned count = 0;

    for (unsigned i = 0; i < s->host_count; i++)
        count += (nodes & s->hosts[i]) != 0;
    return count;
}

static void tell(struct site *s, const char *what, uint32_t nodes)
{
    if (s->trace)
        fprintf(s->trace, "## [%llu] %s %x\n", (unsigned long long)fleet_now_ms(s->fleet), what, nodes);
}

static void boot(struct site *s, uint32_t nodes)
{
    tell(s, "boot", nodes & ~running(s));
    fleet_boot(s->fleet, nodes & ~running(s));
}

static void crash(struct site *s, uint32_t nodes, bool is_silent)
{
    nodes &= running(s);
    tell(s, is_silent ? "vanish" : "crash", nodes);
    fleet_tear_frames(s->fleet, nodes);
    (is_silent ? fleet_vanish : fleet_crash)(s->fleet, nodes);
    sessions_collect(&s->clients);
}

static void shut_down(struct site *s, uint32_t nodes)
{
    tell(s, "stop", nodes & running(s));
    fleet_shut_down(s->fleet, nodes & running(s));
    while (running(s) & nodes)
        work(s, 20);
}

static void step_clocks(struct site *s, int64_t by_ms)
{
    tell(s, "step the clocks", 0);
    s->set_back_ms = s->set_back_ms > by_ms ? s->set_back_ms - by_ms : 0;
    fleet_step_clocks(s->fleet, s->workers | s->guest, by_ms);
}

static void cut(struct site *s, uint32_t host)
{
    tell(s, "cut", host);
    sessions_set_parted(&s->clients, true);
    fleet_cut(s->fleet, host, s->workers & ~host);
    fleet_cut(s->fleet, s->workers & ~host, host);
}

static bool is_protected(struct site *s)
{
    FLEET_EACH(i, running(s)) {
        if (fleet_journal_stats(s->fleet, i).of_fleet != JOURNAL_WHOLE)
            return false;
    }
    return true;
}

static void settle(struct site *s)
{
    fleet_heal(s->fleet);
    for (uint32_t ms = 0; ms < SETTLE_MS_MAX && (fleet_stalled(s->fleet) || !fleet_agrees(s->fleet, running(s))); ms += 500)
        work(s, 500);
    work(s, 3000);
    sessions_set_parted(&s->clients, false);
}

/* Wait until each worker says that a crash of all would lose nothing. */
static void await_protection(struct site *s)
{
    for (uint32_t ms = 0; !is_protected(s) && !s->failure; ms += 2000) {
        work(s, 100);
        fleet_run(s->fleet, is_protected(s) ? 0 : 1900);
        if (ms > WAIT_MS + SETTLE_MS_MAX)
            s->failure = "the journals never became whole";
    }
}

/* Ordinary faults. Each fault may still be active when its function returns. */

/* Stop or kill a worker or a host, or start a host that is down. At least two hosts stay. */
static void change_members(struct site *s)
{
    uint32_t host = host_among(s, s->workers), nodes = below(s, 2) ? host : one_of(s, running(s));
    bool may_stay_away = nodes == host && count_hosts(s, running(s)) > 2;

    if (running(s) & nodes) {
        if (below(s, 2))
            crash(s, nodes, nodes == host && below(s, 2));
        shut_down(s, nodes);
        if (may_stay_away && below(s, 2))
            return;
        work(s, delay_ms(s, 30000));
    }
    /* A host with PEERS starts as new. Only then can its workers replace predecessors that seem to have started later. */
    if (s->set_back_ms && !(running(s) & host)) {
        tell(s, "boot as a new host", nodes);
        fleet_boot_new_hosts(s->fleet, nodes);
    } else {
        boot(s, nodes);
    }
}

static void begin_fault(struct site *s)
{
    uint32_t host = host_among(s, running(s)), ms = 20 + delay_ms(s, 100000);
    uint32_t stalled = below(s, 2) ? host : one_of(s, host);

    switch (below(s, 8)) {
    case 0:
    case 1:
        tell(s, "stall", stalled);
        fleet_stall(s->fleet, stalled, ms);
        work(s, below(s, ms + 1000));
        break;
    case 2:
        cut(s, host);
        work(s, ms / 2);
        break;
    case 3:
        step_clocks(s, below(s, 2) ? 3600000 : -(int64_t)ms);
        break;
    default:
        change_members(s);
    }
}

static void play_prelude(struct site *s)
{
    for (unsigned left = below(s, 4); left > 0; left--) {
        begin_fault(s);
        settle(s);
        work(s, below(s, 100) ? delay_ms(s, 80000) : HORIZON_MS + 200000);
    }
    await_protection(s);
    sessions_audit(&s->clients, false);
}

/* How all hosts go down. */

/* Let the clients work until some worker is about to change its disk. */
static void aim_at_disk(struct site *s)
{
    fleet_journal_trap(s->fleet, running(s), below(s, 1u << below(s, 8)), 1000);
    for (uint32_t ms = 0; ms < 1500 && !fleet_journal_has_trapped(s->fleet); ms += 5)
        work(s, 5);
    fleet_journal_untrap(s->fleet);
}

static void end_hosts(struct site *s, enum ending ending)
{
    bool is_silent = ending == POWER_LOSS || below(s, 2);

    if (ending == AMID_FAULT) {
        begin_fault(s);
        work(s, delay_ms(s, 8000));
    }
    if (ending != APART)
        aim_at_disk(s);
    uint64_t first_ms = fleet_now_ms(s->fleet);
    for (uint32_t powerless = ending == POWER_LOSS ? host_among(s, running(s)) | below(s, 1u << FLEET_NODES_MAX) : 0; running(s);) {
        uint32_t host = host_among(s, running(s));
        crash(s, host, is_silent);
        if (host & powerless)
            fleet_journal_cut_power(s->fleet, sessions_pick(&s->prng, host));
        if (running(s) && (ending == APART || ending == POWER_LOSS))
            work(s, ending == APART ? delay_ms(s, 30000) : below(s, 300));
    }
    /* GUARANTEES: "only the last two seconds' writes may be lost". */
    if (ending == POWER_LOSS)
        sessions_forfeit(&s->clients, first_ms - POWER_LOSS_MS, FORFEIT_BUT_CODES);
    /* GUARANTEES: "writes that only this host has confirmed are lost", if the other side has struck it off. */
    if (s->clients.parted_ms)
        sessions_forfeit(&s->clients, s->clients.parted_ms, FORFEIT_ALL);
    fleet_heal(s->fleet);
}

/* How the hosts come back. */

/* Start the workers in random order, with random gaps. */
static void boot_in_turn(struct site *s, uint32_t nodes, uint32_t gap_ms_max)
{
    while (nodes & ~running(s)) {
        uint32_t host = host_among(s, nodes & ~running(s)) & nodes & ~running(s);
        boot(s, one_of(s, host) | (host & below(s, 1u << FLEET_NODES_MAX)));
        work(s, delay_ms(s, gap_ms_max));
    }
}

/* Let the clients work until a worker has values from its files, and a little longer. */
static void await_reading(struct site *s)
{
    for (uint32_t ms = 0; ms < 3000; ms += 10) {
        work(s, 10);
        FLEET_EACH(i, running(s))
            ms = cache_view(node_cache(fleet_node(s->fleet, i)))->is_provisional ? 3000 : ms;
    }
    work(s, delay_ms(s, 1500));
}

static void suffer_in_recovery(struct site *s, enum mishap mishap)
{
    uint32_t all = running(s), host = host_among(s, all), some = below(s, 2) ? host : one_of(s, host);

    await_reading(s);
    if (mishap == STALL) {
        tell(s, "stall", some);
        fleet_stall(s->fleet, some, 20 + delay_ms(s, 40000));
    } else if (mishap == PARTITION) {
        cut(s, host);
    } else {
        crash(s, mishap == ALL_AGAIN ? all : some, below(s, 2) && (mishap == ALL_AGAIN || some == host));
    }
}

static void bring_back(struct site *s, uint32_t fleet, enum ending ending, enum mishap mishap)
{
    uint32_t host = host_among(s, fleet);
    unsigned node = sessions_pick(&s->prng, host);
    uint64_t began_ms = fleet_now_ms(s->fleet);

    if (mishap == LOST_DISK) {
        disk_deinit(fleet_journal_disk_of(s->fleet, node));
        disk_init(fleet_journal_disk_of(s->fleet, node), node);
    } else if (mishap == ROLLBACK) {
        s->journal->nodes &= ~host;
        fleet_journal_remove_sentinel_of(s->fleet, node);
    } else if (mishap == COMMAND && fleet & s->hosts[s->host_count - 1]) {
        fleet_boot_guests(s->fleet, s->guest);
        work(s, 4000);
        (below(s, 2) ? fleet_crash : fleet_shut_down)(s->fleet, s->guest);
        while (running(s))
            work(s, 20);
    } else if (mishap == LATE_HOST) {
        boot_in_turn(s, fleet & ~host, 1000);
        work(s, WAIT_MS + delay_ms(s, WAIT_MS));
    }
    bool interrupts = mishap >= ALL_AGAIN && mishap <= PARTITION;
    boot_in_turn(s, mishap == NEW_HOST ? s->workers : fleet, interrupts && below(s, 4) ? 500 : WAIT_MS / FLEET_NODES_MAX);
    if (interrupts) {
        suffer_in_recovery(s, mishap);
        /* GUARANTEES: "A host that was outdated or new takes the writes with it that it has confirmed alone". */
        if (mishap <= SOME_AGAIN && ending >= APART)
            sessions_forfeit(&s->clients, began_ms, FORFEIT_ALL);
        work(s, delay_ms(s, 20000));
        boot(s, fleet);
    }
    settle(s);
    if (mishap == ROLLBACK) {
        shut_down(s, host);
        s->journal->nodes |= host;
        boot(s, host);
        settle(s);
    }
}

/* Return whether every value must be back. The exceptions are those of the guarantees: a crash "while a host joins, restarts
 * or is struck off", and a third host that outlives two others. */
static bool promises_all(const struct site *s, uint32_t fleet, enum ending ending, enum mishap mishap)
{
    bool ends_well = ending == AT_ONCE || (ending != AMID_FAULT && count_hosts(s, fleet) == 2) || ending == POWER_LOSS;

    return !s->is_full && ends_well && (mishap <= COMMAND || (mishap == ALL_AGAIN && ending != APART));
}

static void play_round(struct site *s, struct tally *tally)
{
    enum mishap mishap = (enum mishap)below(s, MISHAPS);
    mishap = mishap == LATE_HOST && below(s, 4) ? SOME_AGAIN : mishap;      /* a late host takes long to simulate */
    enum ending ending = mishap == BACKUP || mishap == COMMAND ? AT_ONCE : (enum ending)below(s, ENDINGS);
    unsigned backed_up = sessions_pick(&s->prng, running(s));

    tell(s, s->ending = endings[ending], 0);
    tell(s, s->mishap = mishaps[mishap], 0);
    await_protection(s);
    if (mishap == BACKUP)
        disk_copy(&s->backup, fleet_journal_disk_of(s->fleet, backed_up));
    if (mishap == BACKUP && below(s, 8) == 0)
        work(s, HORIZON_MS + 200000);
    play_prelude(s);
    work(s, delay_ms(s, 3000));
    uint32_t fleet = running(s);
    end_hosts(s, ending);
    if (mishap == BACKUP) {
        disk_copy(fleet_journal_disk_of(s->fleet, backed_up), &s->backup);
        /* GUARANTEES: "A restored backup may also undo the last second's sets and tag invalidations". */
        sessions_forfeit(&s->clients, fleet_now_ms(s->fleet) - SYNC_EVERY_MS - 100, FORFEIT_BUT_DELETES);
    }
    fleet_run(s->fleet, delay_ms(s, 4 * HORIZON_MS));
    /* GUARANTEES: "a process that starts after a step back is behind by that step, until it meets a worker or a file". */
    bool all_have_files = ending != AMID_FAULT && mishap != NEW_HOST && mishap < LOST_DISK;
    if (below(s, 3) == 0)
        step_clocks(s, all_have_files && below(s, 4) ? -(int64_t)delay_ms(s, 36000000) : 3600000);
    if (!all_have_files && s->set_back_ms > 0)
        step_clocks(s, s->set_back_ms);
    s->journal->read_ms = below(s, 3) ? 0 : delay_ms(s, 200);
    bring_back(s, fleet, ending, mishap);
    s->journal->read_ms = 0;
    if (promises_all(s, fleet, ending, mishap))
        await_protection(s);
    bool has_lost = sessions_audit(&s->clients, true) > 0;
    tally->played[ending][mishap] += !s->is_full;
    tally->lossy[ending][mishap] += has_lost && !s->is_full;
    if (has_lost && promises_all(s, fleet, ending, mishap))
        s->failure = "a value is lost";
    if (s->clients.revived)
        s->failure = "a former value is back";
}

static void build(struct site *s, uint64_t seed, uint32_t broken_rules)
{
    struct fleet_config config = {.seed = seed, .timeout_ms = 250, .load_timeout_ms = 10000, .horizon_ms = HORIZON_MS};
    unsigned hosts[FLEET_NODES_MAX];

    prng_seed(&s->prng, seed);
    s->host_count = 2 + below(s, HOSTS_MAX - 1);
    for (unsigned host = 0; host < s->host_count; host++) {
        for (unsigned left = 1 + below(s, s->host_count > 3 ? 2 : 3); left > 0; left--) {
            hosts[config.nodes] = host;
            s->hosts[host] |= 1u << config.nodes++;
        }
    }
    s->workers = (1u << config.nodes) - 1;
    s->guest = 1u << config.nodes;
    hosts[config.nodes++] = s->host_count - 1;
    s->is_full = below(s, 8) == 0;
    config.cache_bytes = s->is_full ? FULL_CACHE_BYTES : 0;
    config.latency_ms = 1 + below(s, 3);
    config.spread_ms = below(s, 5);
    if (below(s, 2)) {
        config.windows = UINT32_MAX;
        config.ring_bytes = 4096;
        config.has_idle_turns = true;
    }
    s->fleet = fleet_on_hosts(&config, hosts, s->trace);
    s->journal = fleet_journal_enable(s->fleet, &(struct fleet_journal_config){
        .nodes = s->workers | s->guest, .log_bytes_max = (s->is_full ? 65536u : 1024u) << below(s, 8), .broken_rules = broken_rules,
        .has_disk_per_host = true, .trace = s->trace});
    disk_init(&s->backup, seed);
    sessions_init(&s->clients, s->fleet, &s->prng, s->is_full ? FULL_CACHE_BYTES * config.nodes / 2 / SESSIONS : 16, s->trace);
}

static void print_tally(const struct tally *tally, FILE *out)
{
    fprintf(out, "  rounds with losses, of those without full caches:\n  %-18s", "");
    for (unsigned ending = 0; ending < ENDINGS; ending++)
        fprintf(out, "%15s", endings[ending]);
    for (unsigned mishap = 0; mishap < MISHAPS; mishap++) {
        fprintf(out, "\n  %-18s", mishaps[mishap]);
        for (unsigned ending = 0; ending < ENDINGS; ending++)
            fprintf(out, "%8u of%4u", tally->lossy[ending][mishap], tally->played[ending][mishap]);
    }
    fputc('\n', out);
}

unsigned host_crashes(uint64_t first_seed, uint64_t seeds, uint32_t broken_rules, FILE *out, FILE *trace)
{
    struct tally tally = {0};
    unsigned failed = 0;

    for (uint64_t seed = first_seed; seed < first_seed + seeds; seed++) {
        struct site *s = calloc(1, sizeof *s);
        if (!s)
            abort();
        s->trace = trace;
        build(s, seed, broken_rules);
        boot(s, s->host_count > 2 && below(s, 2) ? s->workers & ~host_among(s, s->workers & ~s->hosts[0]) : s->workers);
        fleet_run(s->fleet, 4000);
        settle(s);
        sessions_set_all(&s->clients);
        for (unsigned left = seed % 8 ? 1 : 2; left > 0 && !s->failure; left--)
            play_round(s, &tally);
        failed += s->failure != NULL;
        if (s->failure && out)
            fprintf(out, "FAILED seed %llu, %u hosts: %s (%s, %s) %s\n", (unsigned long long)seed, s->host_count, s->failure,
                    s->ending, s->mishap, s->clients.revived ? s->clients.revived : "");
        disk_deinit(&s->backup);
        fleet_free(s->fleet);
        free(s);
    }
    if (out) {
        fprintf(out, "crashes: %u of %llu seeds from %llu failed\n", failed, (unsigned long long)seeds, (unsigned long long)first_seed);
        print_tally(&tally, out);
    }
    return failed;
}
