/* Takes, seizes and frees latches. The rule numbers refer to latches.h. */
#include "core/cache/latches.h"

static_assert(BELL_LATCHES <= UINT16_MAX, "posts.seized has room for a latch's number");

static uint64_t load(const _Atomic uint64_t *word) { return atomic_load_explicit(word, memory_order_seq_cst); }
static uint16_t number_of(uint64_t channel_hash) { return (uint16_t)(channel_hash % BELL_LATCHES); }
static uint64_t held_by_self(const struct posts *all) { return LATCH_HELD | all->own.head->id; }

/* A held latch never counts as current, because its value is greater than any count of the bell. */
bool latches_is_current(const struct bell *bell, uint64_t channel_hash)
{
    return bell_has_answered(bell, load(&bell->latches[number_of(channel_hash)]));
}

bool latches_attest(const struct posts *all, uint64_t backup_id, uint64_t channel_hash, uint64_t version)
{
    const struct board *board = all->own.head ? posts_board_of(all, backup_id) : NULL;

    return board && load(&posts_bell_of(all, backup_id)->versions[number_of(channel_hash)]) == version &&
           load(&board->head->version) < version;
}

bool latches_take(struct posts *all, struct bell *owner, uint64_t channel_hash, struct latch *out)
{
    out->word = &owner->latches[number_of(channel_hash)];
    if (!posts_apply_rule(all, LATCHES_RULE_WRITERS))
        atomic_store(out->word, 0);
    out->found = load(out->word);
    return !(out->found & LATCH_HELD) && atomic_compare_exchange_strong(out->word, &out->found, held_by_self(all));
}

void latches_free(struct posts *all, struct latch latch, uint64_t ring)
{
    atomic_compare_exchange_strong(latch.word, &(uint64_t){held_by_self(all)}, ring);
}

void latches_note_version(struct bell *backup, uint64_t channel_hash, uint64_t version)
{
    atomic_store(&backup->versions[number_of(channel_hash)], version);
}

bool latches_seize(struct posts *all, uint64_t channel_hash)
{
    if (!posts_apply_rule(all, LATCHES_RULE_OWNER))
        return true;
    uint64_t found = atomic_exchange(&all->bell->latches[number_of(channel_hash)], held_by_self(all));
    if (found == held_by_self(all))
        return true;
    if (all->seized_count < BELL_LATCHES)       /* only a neighbour that breaks the rules can fill the list */
        all->seized[all->seized_count++] = number_of(channel_hash);
    if (found & LATCH_HELD)
        posts_revoke(all, found);
    return found <= atomic_load_explicit(&all->answered, memory_order_relaxed);
}

void latches_seize_held(struct posts *all)
{
    for (unsigned number = 0; number < BELL_LATCHES; number++) {
        if (atomic_load_explicit(&all->bell->latches[number], memory_order_relaxed) & LATCH_HELD)
            latches_seize(all, number);
    }
}

void latches_free_seized(struct posts *all)
{
    while (all->seized_count)
        atomic_store(&all->bell->latches[all->seized[--all->seized_count]], 0);
}
