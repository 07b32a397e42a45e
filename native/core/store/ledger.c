/* Records invalidations, and compares the uses of results with them (see ledger.h). */
#include "core/store/ledger_state.h"

#include "core/base/memory.h"

struct ledger *ledger_new(uint64_t clock, uint64_t preceded_by)
{
    struct ledger *l = mem_zalloc(sizeof *l);

    if (!l)
        return NULL;
    map_init(&l->names);
    l->names_max = LEDGER_NAMES_MAX;
    l->preceded_by = preceded_by;
    ledger_restart(l, clock);
    return l;
}

void ledger_free(struct ledger *l)
{
    if (!l)
        return;
    LIST_FOREACH_SAFE(&l->names.all, link)
        mem_free(line_at(link));
    map_deinit(&l->names);
    mem_free(l);
}

void ledger_restart(struct ledger *l, uint64_t clock)
{
    l->born = l->start = clock;
    l->latest = max_u64(l->latest, clock);
    l->forgotten = ++l->number;
}

bool ledger_enter_epoch(struct ledger *l, uint64_t epoch)
{
    if (epoch <= l->epoch)
        return false;
    l->epoch = epoch;
    l->number++;
    return true;
}

/* Recording. */

static struct line *find_line(const struct ledger *l, uint64_t name)
{
    struct map_link *link = map_find(&l->names, name);

    return link ? CONTAINER_OF(link, struct line, link) : NULL;
}

static uint32_t digest_of(const struct line *line)
{
    return (uint32_t)((line->link.hash ^ line->version) * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static void add_line(struct ledger *l, struct line *line, uint64_t name)
{
    line->number = ++l->number;
    map_add(&l->names, &line->link, name);
    l->digests[bucket_of(line->version)] += digest_of(line);
}

static void remove_line(struct ledger *l, struct line *line)
{
    l->digests[bucket_of(line->version)] -= digest_of(line);
    map_remove(&l->names, &line->link);
}

static void lose_news(struct ledger *l, uint64_t at, uint64_t number)
{
    l->lost = max_u64(l->lost, at);
    l->forgotten = max_u64(l->forgotten, number);
}

bool ledger_note(struct ledger *l, struct news news)
{
    struct line *line = find_line(l, news.name);

    if (news.version <= (line ? line->version : 0))
        return false;
    l->latest = max_u64(l->latest, news.at);
    l->has_late_news |= news.version <= l->relied;
    if (line) {
        news.at = max_u64(news.at, line->at);
        remove_line(l, line);
    } else if (l->names.count >= l->names_max) {
        line = line_at(l->names.all.next);
        lose_news(l, line->at, line->number);
        remove_line(l, line);
    } else if (!(line = mem_alloc(sizeof *line))) {
        lose_news(l, news.at, ++l->number);
        return true;
    }
    *line = (struct line){.version = news.version, .at = news.at, .is_broadcast = news.is_broadcast};
    add_line(l, line, news.name);
    return true;
}

void ledger_rely_on(struct ledger *l, uint64_t name, struct wide_news *last)
{
    const struct line *line = find_line(l, name);

    if (!line)
        return;
    l->relied = max_u64(l->relied, line->version + ((uint64_t)LEDGER_BATCH_MS << VERSION_TIME_SHIFT));
    *last = (struct wide_news){max_u64(last->number, line->number), max_u64(last->at, line->at)};
}

void ledger_end_widened(struct ledger *l, uint64_t version)
{
    l->relied = 0;
    l->has_late_news = false;
    ledger_note(l, (struct news){.name = LEDGER_LATE, .version = version, .at = max_u64(version, l->lost + 1)});
}

void ledger_requeue(struct ledger *l, uint64_t number)
{
    while (l->names.count && line_at(l->names.all.next)->number <= number) {
        struct line *line = line_at(l->names.all.next);
        uint64_t name = line->link.hash;
        remove_line(l, line);
        add_line(l, line, name);
    }
}

/* Comparing. */

uint64_t ledger_version(const struct ledger *l, uint64_t name, uint64_t *number)
{
    const struct line *line = find_line(l, name);

    if (number)
        *number = line ? line->number : 0;
    return line ? line->version : 0;
}

static bool is_later(const struct line *line, uint64_t known, uint64_t excused)
{
    return line && line->version > known && line->at > excused;
}

bool ledger_outdates(const struct ledger *l, uint64_t name, uint64_t known, uint64_t excused)
{
    return is_later(find_line(l, name), known, excused);
}

static long compare_all(const struct ledger *l, const struct uses *uses)
{
    for (uint32_t i = 0; i < uses->count; i++) {
        struct use use = uses_at(uses, i);
        if (ledger_outdates(l, use.name, use.version, uses->excused))
            return i;
    }
    return LEDGER_HOLDS;
}

long ledger_admit(const struct ledger *l, const struct uses *uses, uint64_t vouched)
{
    bool is_vouched = (vouched == LEDGER_JUST_MADE ? uses->moment : vouched) > l->lost;
    bool is_covered = is_vouched || uses->moment >= ledger_floor(l) || !ledger_keeps(l, LEDGER_RULE_FLOOR);

    return is_covered && uses->epoch >= l->epoch ? compare_all(l, uses) : LEDGER_CANNOT_TELL;
}

long ledger_compare(const struct ledger *l, const struct uses *uses, uint64_t compared)
{
    if ((compared < l->forgotten && ledger_keeps(l, LEDGER_RULE_FLOOR)) || uses->epoch < l->epoch)
        return LEDGER_CANNOT_TELL;
    if (l->number - compared > uses->count)
        return compare_all(l, uses);
    /* There is less news than there are uses, so a hit costs the same for any number of inner results. */
    for (struct list *at = l->names.all.prev; at != &l->names.all && line_at(at)->number > compared; at = at->prev) {
        long i = uses_find(uses, line_at(at)->link.hash);
        if (i >= 0 && is_later(line_at(at), uses_at(uses, (uint32_t)i).version, uses->excused))
            return i;
    }
    return LEDGER_HOLDS;
}
