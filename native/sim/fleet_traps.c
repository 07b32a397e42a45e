/* Stopping a node in the middle of a step. Its store has changed then, and its neighbours can see that in its window.
 * But the window has not followed the node's view, and no effect has been carried out. */
#include "sim/fleet_gossip.h"
#include "sim/fleet_state.h"

void fleet_trap_step(struct fleet *f, unsigned i, const char *key, unsigned steps, uint32_t stall_ms)
{
    assert(!f->trap.has_caught);
    f->trap = (struct step_trap){.is_set = true, .node = i, .key = key, .steps = steps, .stall_ms = stall_ms};
}

void fleet_untrap_step(struct fleet *f) { f->trap.is_set = false; }

bool fleet_is_mid_step(const struct fleet *f, unsigned i) { return f->trap.has_caught && f->trap.node == i; }

/* Only a frame between two nodes makes a step that leaves all its effects to fleet_apply. */
bool fleet_trap_awaits(struct fleet *f, const struct event *e)
{
    if (!f->trap.is_set || f->trap.node != e->node)
        return false;
    if (e->kind != EVENT_REQUEST && (e->kind != EVENT_REPLY || fleet_conn(f, e->conn)->caller))
        return false;
    return f->trap.key ? fleet_holds(f, e->node, f->trap.key) : f->trap.steps-- == 0;
}

bool fleet_trap_catches(struct fleet *f, struct effects *fx)
{
    struct step_trap *trap = &f->trap;

    if (trap->key && fleet_holds(f, trap->node, trap->key))
        return false;
    trap->is_set = false;
    trap->has_caught = true;
    trap->effects = *fx;
    list_init(&trap->effects.completed);
    list_move_all(&trap->effects.completed, &fx->completed);
    fleet_stall(f, 1u << trap->node, trap->stall_ms);
    return true;
}

void fleet_trap_release(struct fleet *f, unsigned i, bool goes_on)
{
    struct effects *fx = &f->trap.effects;

    if (!fleet_is_mid_step(f, i))
        return;
    f->trap.has_caught = false;
    if (goes_on)
        fleet_apply(f, i, fx);
    while (!list_empty(&fx->completed))
        list_remove(fx->completed.next);
    effects_deinit(fx);
}
