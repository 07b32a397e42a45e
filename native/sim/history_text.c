/* Printing histories for people, and reading those that scripts/write_faults.py records. A recorded history has these
 * lines, with the fields of history.h. Faults come first, and a key's calls follow its line.
 *
 *     with redis
 *     fault NAME level begin healed end loss apart side side
 *     key NAME
 *     call VERB result node begin end value ttl confirmed offered
 */
#include "sim/history.h"

#include <inttypes.h>
#include <stdlib.h>

#define CONTEXT_OPS 8       /* so many writes are shown before the first call that matters */

static const char *const verbs[OP_VERBS] = {"get", "load", "set", "delete", "add", "incr", "touch",
                                            "mark", "agreed", "forfeit"};

static void print_nodes(const char *label, uint32_t nodes, FILE *out)
{
    if (nodes)
        fprintf(out, ", %s", label);
    for (unsigned i = 0; i < 32; i++) {
        if (nodes >> i & 1)
            fprintf(out, " n%u", i);
    }
}

static void print_time(const char *label, uint64_t ms, FILE *out)
{
    if (ms)
        fprintf(out, ", %s %" PRIu64, label, ms);
}

static void print_period(const struct fault_period *p, FILE *out)
{
    fprintf(out, "   [%" PRIu64 "] FAULT %s", p->begin_ms, p->name);
    print_nodes("of", p->sides[0], out);
    print_nodes("and of", p->sides[1], out);
    print_nodes(p->must_empty ? "must empty" : "may empty", p->may_empty, out);
    print_time("loss", p->loss_ms, out);
    print_time("sides settled", p->apart_ms, out);
    print_time("healed", p->healed_ms, out);
    print_time("calm", p->end_ms, out);
    fputc('\n', out);
}

static void print_op(const struct op *op, const struct violation *v, FILE *out)
{
    static const char *const results[] = {"no", "yes", "unknown"};
    const char *pointer = op == v->witness ? " *" : "  ";

    fprintf(out, "%s [%" PRIu64 "] +%-5" PRIu64 " n%u %s", op == v->op ? "=>" : pointer,
            op->begin_ms, op->end_ms - op->begin_ms, op->node, verbs[op->verb]);
    if (op->value)
        fprintf(out, " %" PRId64, op->value);
    else if (op->verb == OP_GET || op->verb == OP_AGREED)
        fputs(" nothing", out);
    print_time("ttl", op->ttl_ms, out);
    if ((op->verb >= OP_DELETE && op->verb <= OP_TOUCH) || op->result == RESULT_UNKNOWN)
        fprintf(out, ": %s", results[op->result]);
    if (!op->confirmed && (op->verb == OP_SET || op->verb == OP_DELETE || op->verb == OP_MARK))
        fputs(" (not confirmed)", out);
    if (op->period && op->level > op->period->level)
        fputs(op->level == LEVEL_SPLIT ? " (as in a partition)" : " (during a stall)", out);
    if (op->by_window)
        fputs(" (from windows)", out);
    fputc('\n', out);
}

void history_explain(const struct history *h, const struct timeline *t, const struct violation *v,
                     FILE *out)
{
    const struct op *last = v->op ? v->op : &h->ops[h->count - 1];
    const struct op *op = v->witness && v->witness < last ? v->witness : last;
    size_t period = 0;

    for (int shown = 0; op > h->ops && shown < CONTEXT_OPS; op--)
        shown += op->verb != OP_GET;
    for (; op < h->ops + h->count && op->begin_ms <= last->end_ms; op++) {
        for (; period < t->count && t->periods[period].begin_ms <= op->begin_ms; period++) {
            if (period + 1 == t->count || t->periods[period + 1].end_ms > op->begin_ms)
                print_period(&t->periods[period], out);
        }
        print_op(op, v, out);
    }
}

/* Reading. */

struct line {
    char kind[8], name[HISTORY_NAME_BYTES];
    uint64_t at[8];
    size_t count;
};

static bool split_line(char *text, struct line *out)
{
    int used = 0;
    char *end = NULL;

    if (sscanf(text, "%7s %47s%n", out->kind, out->name, &used) != 2)
        return false;
    text += used;
    for (out->count = 0; out->count < ARRAY_COUNT(out->at); out->count++, text = end) {
        out->at[out->count] = (uint64_t)strtoll(text, &end, 10);
        if (end == text)
            break;
    }
    return *text == '\n';
}

static bool read_period(const struct line *l, struct timeline *t)
{
    if (strcmp(l->kind, "fault") != 0 || l->count != 8 || l->at[0] > LEVEL_SPLIT)
        return false;
    struct fault_period *p = timeline_add(t);
    *p = (struct fault_period){.level = (enum fault_level)l->at[0], .begin_ms = l->at[1],
                               .healed_ms = l->at[2], .end_ms = l->at[3], .loss_ms = l->at[4],
                               .is_loss_noted_late = true, .apart_ms = l->at[5],
                               .sides = {(uint32_t)l->at[6], (uint32_t)l->at[7]}};
    memcpy(p->name, l->name, sizeof p->name);
    return true;
}

static bool read_op(const struct line *l, struct history *h)
{
    unsigned verb = 0;

    while (verb < OP_VERBS && strcmp(l->name, verbs[verb]) != 0)
        verb++;
    if (strcmp(l->kind, "call") != 0 || l->count != 8 || verb == OP_VERBS || h->count == 0 ||
        l->at[0] > RESULT_UNKNOWN || l->at[1] >= 32)
        return false;
    history_add(h, &(struct op){.verb = (enum op_verb)verb, .result = (enum op_result)l->at[0],
                                .node = (unsigned)l->at[1], .begin_ms = l->at[2], .end_ms = l->at[3],
                                .value = (int64_t)l->at[4], .ttl_ms = (uint32_t)l->at[5],
                                .confirmed = l->at[6] != 0, .offered = (int64_t)l->at[7]});
    return true;
}

static bool holds(struct history *h, const struct timeline *t, FILE *out)
{
    struct violation v = h->count ? history_check(h, t) : (struct violation){0};

    if (v.what) {
        fprintf(out, "FAILED key %s: %s\n", h->key, v.what);
        history_explain(h, t, &v, out);
    }
    return !v.what;
}

bool history_check_file(FILE *in, FILE *out)
{
    struct timeline timeline = {0};
    struct history h = {0};
    struct line line = {0};
    char text[256];
    bool good = true;

    while (fgets(text, sizeof text, in)) {
        bool readable = split_line(text, &line);
        if (strcmp(text, "with redis\n") == 0) {
            timeline.has_tier = true;
        } else if (readable && strcmp(line.kind, "key") == 0) {
            good &= holds(&h, &timeline, out);
            h.count = h.checked = 0;
            memcpy(h.key, line.name, sizeof h.key);
            history_add(&h, &(struct op){.verb = OP_AGREED, .confirmed = true});
        } else if (!readable || !(read_period(&line, &timeline) || read_op(&line, &h))) {
            fprintf(out, "This is no line of a history: %s", text);
            good = false;
        }
    }
    good &= holds(&h, &timeline, out);
    history_deinit(&h);
    free(timeline.periods);
    return good;
}
