/* See dependents.h. */
#include "core/store/dependents.h"

#include "core/base/memory.h"
#include "core/store/store_state.h"

#define OUTDATED 0u             /* in place of the number of the last news that an entry was compared with */

struct dependents {
    struct ledger *ledger;
    struct blame *blames[BLAMES_MAX];       /* the texts of each stand behind it */
    unsigned next_blame;
    bool has_results;       /* the store has held a valid dependent result */
    bool is_declared;       /* this process's own program has dependent results */
};

bool dependents_begin(struct store *s, uint64_t clock)
{
    if (s->dependents)
        return true;
    s->dependents = mem_zalloc(sizeof *s->dependents);
    if (s->dependents && !(s->dependents->ledger = ledger_new(clock, max_u64(s->last_buried, s->marks.last_id))))
        dependents_end(s);
    return s->dependents;
}

void dependents_end(struct store *s)
{
    if (!s->dependents)
        return;
    for (unsigned i = 0; i < BLAMES_MAX; i++)
        mem_free(s->dependents->blames[i]);
    ledger_free(s->dependents->ledger);
    mem_free(s->dependents);
    s->dependents = NULL;
}

void dependents_declare(struct store *s)
{
    s->definitions.changes += !s->dependents->is_declared;      /* so that each stored result is checked again */
    s->dependents->is_declared = true;
}

struct ledger *dependents_ledger(const struct store *s) { return s->dependents ? s->dependents->ledger : NULL; }

/* Results that arrive. */

bool dependents_is_outdated(const struct store *s, unsigned value_type, struct span value, uint64_t vouched)
{
    struct uses uses;

    if (!uses_are_in(value_type, value))
        return false;
    if (!uses_decode(value, &uses))
        return true;
    return s->dependents ? ledger_admit(s->dependents->ledger, &uses, vouched) != LEDGER_HOLDS : !vouched;
}

/* A process that lacks an inner function may only keep the result for another program. But if it has dependent results
 * itself, the outer function, or another version of the inner one, a run here may import other code. */
static bool is_foreign_source(const struct store *s, struct span key, struct use_source source)
{
    uint64_t own = definitions_stamp(&s->definitions, source.label);

    if (own)
        return stamp_digest(own) != stamp_digest(source.stamp);
    return (s->dependents && s->dependents->is_declared) || definitions_stamp(&s->definitions, key) ||
           definitions_have_version_of(&s->definitions, source.label);
}

bool dependents_is_foreign(const struct store *s, struct span key, unsigned value_type, struct span value)
{
    struct use_source source;
    struct uses uses;

    if (!uses_are_in(value_type, value) || !uses_decode(value, &uses))
        return false;
    for (struct reader in = reader_of(uses.sources); uses_next_source(&in, &source);) {
        if (source.stamp && is_foreign_source(s, key, source))
            return true;
    }
    return false;
}

/* Blames. */

const struct blame *dependents_blame(const struct store *s, unsigned index)
{
    return s->dependents && index < BLAMES_MAX ? s->dependents->blames[index] : NULL;
}

static void count_blame(struct dependents *d, struct span tally, struct span source)
{
    for (unsigned i = 0; i < BLAMES_MAX && d->blames[i]; i++) {
        if (span_equal(d->blames[i]->source, source) && span_equal(d->blames[i]->tally, tally)) {
            d->blames[i]->count++;
            return;
        }
    }
    struct blame *blame = mem_alloc(sizeof *blame + tally.bytes + source.bytes);
    if (!blame)
        return;
    uint8_t *text = (uint8_t *)(blame + 1);
    *blame = (struct blame){.tally = span_copy(tally, &text), .count = 1};
    blame->source = span_copy(source, &text);
    mem_free(d->blames[d->next_blame]);
    d->blames[d->next_blame] = blame;
    d->next_blame = (d->next_blame + 1) % BLAMES_MAX;
}

/* Stored results. */

static uint8_t *last_word_of(const struct entry *e)
{
    return (uint8_t *)key_at(e) + e->key_bytes + e->value_bytes + 8 * ((size_t)e->tag_words - 1);
}

void dependents_admit(const struct store *s, struct entry *e, uint64_t vouched)
{
    bool is_valid = s->dependents && !dependents_is_outdated(s, e->value_type, value_of(e), vouched);
    uint64_t compared = is_valid ? s->dependents->ledger->number : OUTDATED;

    memcpy(last_word_of(e), &compared, 8);
    if (is_valid)
        s->dependents->has_results = true;
}

bool dependents_hide(struct store *s, struct entry *e)
{
    uint64_t compared;
    struct uses uses;

    memcpy(&compared, last_word_of(e), 8);
    if (compared == OUTDATED || compared == s->dependents->ledger->number)
        return compared == OUTDATED;
    long outdated = uses_decode(value_of(e), &uses) ? ledger_compare(s->dependents->ledger, &uses, compared)
                                                    : LEDGER_CANNOT_TELL;
    if (outdated >= 0)
        count_blame(s->dependents, tally_numbered(&s->tallies, e->tally)->name, uses_label_of(&uses, (uint32_t)outdated));
    compared = outdated == LEDGER_HOLDS ? s->dependents->ledger->number : OUTDATED;
    memcpy(last_word_of(e), &compared, 8);
    return compared == OUTDATED;
}

/* A new node gets the marks of a long time at once, and learns the recent ones from the ledgers of the others. But a mark
 * that comes after its first result, or is from its own time, may have been lost by those ledgers, and counts as a repair. */
void dependents_note_mark(struct store *s, struct mark mark)
{
    struct ledger *l = s->dependents->ledger;
    struct news news = {.name = mark.tag ? mark.tag : LEDGER_EVERYTHING, .version = mark.id, .at = mark.id};

    if (mark.id <= ledger_floor(l) && mark.id <= l->born && s->marks.by_version && !s->dependents->has_results) {
        l->forgotten = ++l->number;     /* this overtakes the runs under way */
        return;
    }
    if (mark.id <= ledger_floor(l))
        news.at = l->latest + 1;
    ledger_note(l, news);
}
