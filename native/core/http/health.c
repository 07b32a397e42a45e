/* See health.h. */
#include "core/http/health.h"

#include <math.h>
#include <stdlib.h>

#define SEVERAL 3
#define RUNS_ENOUGH 20          /* with fewer runs, nobody can say how often they fail */
#define FAILED_MIN 5
#define SHARE_MAX 0.1
#define MOMENT_S 3.0
#define PRESENT_S 6.0           /* what has not run for longer may have recovered */
#define QUIET_S 4.0             /* rejections and refusals count after this long without an accepted request */
#define PAUSE_S 1.0             /* the shortest pause that a rate limit begins */
#define CHANCE_MAX 1e-5
#define USUAL_FETCHES 9u        /* the usual wait is the median of this many fetches, few enough to forget an outage */
#define SLOW_TIMES 3            /* a slow kind hangs only after this many times its usual wait */
#define FAR_TIMES 10
#define LONG_S 10.0             /* the limit if few requests wait, and the upstream answers others */
#define UNKNOWN_S 90.0          /* a model that has never answered may just be slow, so a shorter wait is not serious */

/* Return the sum of all workers, and in `witness` the one whose run has failed last. */
static struct health_runs add_runs(const struct health_runs *runs, size_t workers, size_t *witness)
{
    struct health_runs all = {.failed_ago_s = INFINITY, .succeeded_ago_s = INFINITY};

    for (size_t i = 0; i < workers; i++) {
        all.runs += runs[i].runs;
        all.failed += runs[i].failed;
        all.succeeded_ago_s = fmin(all.succeeded_ago_s, runs[i].succeeded_ago_s);
        if (runs[i].failed_ago_s < all.failed_ago_s) {
            all.failed_ago_s = runs[i].failed_ago_s;
            *witness = i;
        }
    }
    for (size_t i = 0; i < workers; i++)
        all.failed_in_a_row += runs[i].failed_ago_s <= all.succeeded_ago_s ? runs[i].failed_in_a_row : 0;
    return all;
}

static struct health_failing failing_of(struct health_runs all)
{
    bool is_frequent = all.runs >= RUNS_ENOUGH && all.failed >= FAILED_MIN && all.failed > SHARE_MAX * all.runs;

    if (all.failed_in_a_row >= SEVERAL)
        return (struct health_failing){1, all.failed_ago_s};
    return (struct health_failing){is_frequent && all.failed_ago_s <= MOMENT_S ? all.failed / all.runs : 0, all.failed_ago_s};
}

struct health_failing health_judge_runs(const struct health_runs *runs, size_t workers)
{
    size_t witness;

    return failing_of(add_runs(runs, workers, &witness));
}

/* Chance. */

static int order(double a, double b) { return (a > b) - (a < b); }
static double began_ago_s(const struct health_sample *sample) { return sample->ago_s + sample->wait_s; }

static int by_end(const void *a, const void *b)
{
    return order(((const struct health_sample *)a)->ago_s, ((const struct health_sample *)b)->ago_s);
}

static int by_start(const void *a, const void *b) { return order(began_ago_s(a), began_ago_s(b)); }

static int by_wait(const void *a, const void *b)
{
    return order(((const struct health_sample *)a)->wait_s, ((const struct health_sample *)b)->wait_s);
}

static void sort(struct health_sample *samples, size_t count, int (*compare)(const void *, const void *))
{
    if (count)
        qsort(samples, count, sizeof *samples, compare);
}

/* Return how many outliers in a row are too many for chance. An outlier has this fate, and waited at least `wait_s`. */
static double needed_in_a_row(const struct health_sample *samples, size_t count, enum http_fate fate, double wait_s)
{
    size_t odd = 0, run = 0;
    bool has_strays = false;

    for (size_t i = 0; i <= count; i++) {
        bool is_odd = i < count && samples[i].fate == fate && samples[i].wait_s >= wait_s;
        has_strays |= !is_odd && run && run < SEVERAL;
        run = is_odd ? run + 1 : 0;
        odd += is_odd;
    }
    return has_strays ? fmax(SEVERAL, log(CHANCE_MAX) / log((double)odd / (double)(count + 1))) : SEVERAL;
}

/* Failures. The samples are sorted by their end. */

static void judge_rejections(const struct health_facts *f, struct health_verdict *v)
{
    size_t count = 0;

    while (count < f->sample_count && f->samples[count].fate == HTTP_FATE_REJECTED)
        count++;
    if (!count || (count < f->sample_count && f->samples[count].ago_s < QUIET_S))
        return;
    if ((double)count >= needed_in_a_row(f->samples + count, f->sample_count - count, HTTP_FATE_REJECTED, 0)) {
        v->failing = (struct health_failing){1, f->samples[0].ago_s};
        v->cause = HEALTH_REJECTION;
        v->witness = f->samples[0].worker;
    }
}

/* Refusals are judged last, because they would hide the failure that has blocked their throttle. */
static void judge_refusals(const struct health_facts *f, double succeeded_ago_s, struct health_verdict *v)
{
    double count = 0;
    size_t witness = 0;

    for (size_t i = 0; i < f->workers; i++) {
        const struct health_view *view = &f->views[i];
        count += view->refused_ago_s < succeeded_ago_s ? view->refused_in_a_row : 0;
        if (view->refused_ago_s < v->refused_ago_s) {
            v->refused_ago_s = view->refused_ago_s;
            witness = i;
        }
    }
    bool has_other_cause = v->failing.share > 0 && v->failing.ago_s <= fmax(v->refused_ago_s, PRESENT_S);
    if (count >= SEVERAL && succeeded_ago_s >= QUIET_S && !has_other_cause) {
        v->failing = (struct health_failing){1, v->refused_ago_s};
        v->cause = HEALTH_REFUSAL;
        v->witness = witness;
    }
}

static void judge_failures(const struct health_facts *f, struct health_verdict *v)
{
    struct health_runs all = add_runs(f->runs, f->workers, &v->witness);

    v->failing = failing_of(all);
    for (size_t i = 0; i < f->sample_count && f->samples[i].ago_s < all.succeeded_ago_s; i++)
        v->is_lasting = f->samples[i].ago_s >= f->samples[0].ago_s + PAUSE_S && f->samples[0].ago_s <= PRESENT_S;
    if (v->failing.share == 0)
        judge_rejections(f, v);
    judge_refusals(f, all.succeeded_ago_s, v);
}

/* Hangs. */

static struct health_view add_views(const struct health_facts *f)
{
    struct health_view all = {.heard_ago_s = INFINITY};

    for (size_t i = 0; i < f->workers; i++) {
        const struct health_view *view = &f->views[i];
        all.waiting += view->waiting;
        all.overdue += view->overdue;
        all.given_up += view->given_up;
        all.oldest_s = fmax(all.oldest_s, view->oldest_s);
        all.silent_s = fmax(all.silent_s, view->silent_s);
        all.heard_ago_s = fmin(all.heard_ago_s, view->heard_ago_s);
        all.usual_s = fmax(all.usual_s, view->usual_s);
        all.slowest_s = fmax(all.slowest_s, view->slowest_s);
        all.has_had_good |= view->has_had_good;
    }
    all.silent_s = fmin(all.silent_s, all.heard_ago_s);
    return all;
}

/* Return whether two requests wait far longer than usual. Where requests are rare, a third would come too late. */
static bool are_two_far_beyond(const struct health_facts *f, double usual_s)
{
    double waiting = 0;

    for (size_t i = 0; i < f->workers; i++)
        waiting += f->views[i].oldest_s >= FAR_TIMES * usual_s ? f->views[i].waiting : 0;
    return waiting >= 2;
}

/* Judge whether the kind hangs. `good` has the good samples, with the most recently ended one first. */
static struct health_hang judge_hang(const struct health_facts *f, struct health_view all, struct health_sample *good, size_t count)
{
    size_t latest = min_size(count, USUAL_FETCHES);

    sort(good, latest, by_wait);
    double usual_s = count ? good[latest / 2].wait_s : all.usual_s, slowest_s = fmax(all.slowest_s, count ? good[latest - 1].wait_s : 0);
    double limit_s = fmax(f->hang_s, SLOW_TIMES * usual_s), in_vain = all.waiting + all.given_up;
    struct health_hang total = {.seconds = all.silent_s, .waiting = all.waiting, .is_total = true};

    if (f->is_model && !all.has_had_good && all.silent_s < UNKNOWN_S)
        return all.silent_s >= limit_s && in_vain >= SEVERAL ? total : (struct health_hang){0};
    sort(good, count, by_start);
    double needed = needed_in_a_row(good, count, HTTP_FATE_GOOD, limit_s);
    bool are_many = in_vain >= needed || (count && needed <= SEVERAL && are_two_far_beyond(f, usual_s));
    total.is_serious = are_many || in_vain >= SEVERAL;
    if (all.silent_s >= limit_s && (are_many || all.silent_s >= 2 * slowest_s))
        return total;
    if (all.oldest_s >= fmax(fmax(limit_s, 2 * slowest_s), all.overdue >= SEVERAL ? 0 : LONG_S))
        return (struct health_hang){.seconds = all.oldest_s, .waiting = all.overdue};
    return (struct health_hang){0};
}

struct health_verdict health_judge_kind(const struct health_facts *f, struct arena *arena)
{
    struct health_view all = add_views(f);
    struct health_verdict verdict = {.waiting = all.waiting, .silent_s = all.silent_s, .refused_ago_s = INFINITY};
    struct health_sample *good = arena_take(arena, f->sample_count + 1, sizeof *good);
    size_t count = 0;

    sort(f->samples, f->sample_count, by_end);
    judge_failures(f, &verdict);
    for (size_t i = 0; good && i < f->sample_count; i++) {
        if (f->samples[i].fate == HTTP_FATE_GOOD)
            good[count++] = f->samples[i];
    }
    verdict.hang = judge_hang(f, all, good, count);
    return verdict;
}
