/* Stops a node in the middle of a step. The node's store has changed by then, and its neighbours can see that in its
 * window. But the window does not reflect the node's view yet, and no effect has been carried out. */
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

static void hold_effects(struct step_trap *trap, struct effects *fx)
{
    trap->effects = *fx;
    list_init(&trap->effects.completed);
    list_move_all(&trap->effects.completed, &fx->completed);
}

bool fleet_trap_catches(struct fleet *f, struct effects *fx)
{
    struct step_trap *trap = &f->trap;

    if (trap->key && fleet_holds(f, trap->node, trap->key))
        return false;
    trap->is_set = false;
    trap->has_caught = true;
    hold_effects(trap, fx);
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

/* Stops a writer within a latched write. The rest of the fleet runs inside the core's hook, so the writer's code is the
 * same as in a real process. */

struct stop {
    struct fleet *fleet;
    const struct fleet_interruption *how;
    unsigned node, steps;
    void *saved;                /* the shared memory as the writer has left it at its death */
};

static void at_step(void *context)
{
    struct stop *stop = context;
    struct fleet *f = stop->fleet;

    if (stop->steps++ != stop->how->step)
        return;
    *(stop->how->dies ? &f->interruptions.killed_steps : &f->interruptions.stalled_steps) |= UINT64_C(1) << stop->how->step;
    f->trap = (struct step_trap){.has_caught = true, .node = stop->node};
    fleet_stall(f, 1u << stop->node, stop->how->stall_ms);
    stop->how->meanwhile(stop->how->context);
    assert(fleet_is_mid_step(f, stop->node));
    stop->saved = stop->how->dies ? fleet_posts_save(f) : NULL;
}

void fleet_hold_next_write(struct fleet *f) { f->interruptions.holds_next = true; }

/* A writer that dies still has to return from the core. What it then writes to shared memory is undone. */
bool fleet_interrupt_write(struct fleet *f, const struct fleet_interruption *how)
{
    struct changer *c = f->changers[f->changer_count - 1];
    struct windows *windows = f->stations[c->node].windows;
    struct stop stop = {.fleet = f, .how = how, .node = c->node};
    struct effects fx;

    assert(f->interruptions.holds_next && !f->trap.has_caught && how->step < 64);
    f->interruptions.holds_next = false;
    effects_init(&fx);
    if (windows) {
        windows->posts.at_step = at_step;
        windows->posts.step_context = &stop;
    }
    fleet_begin_write(f, c, &fx);
    if (windows)
        windows->posts.at_step = NULL;
    if (stop.saved)
        fleet_posts_restore(f, stop.saved);
    if (stop.steps > how->step) {
        hold_effects(&f->trap, &fx);
        return true;
    }
    fleet_apply(f, c->node, &fx);
    effects_deinit(&fx);
    return false;
}
