/* Lets the log and the statistics count a widened pause as one.
 *
 * A shielded client pauses one route of its credentials, and all their routes once a few are paused. Each pause is a
 * gate, whose name says what it is (python/peerage/_node/throttle_names.py). Admission does not depend on this file.
 */
#ifndef PEERAGE_THROTTLE_WIDENING_H
#define PEERAGE_THROTTLE_WIDENING_H

#include "core/throttle/gates.h"

enum widening_news {
    WIDENING_ALONE,             /* no other gate of the same credentials is paused */
    WIDENING_WIDENED,           /* the gate's pause has begun to cover routes that were paused */
    WIDENING_NO_NEWS,
};

/* Note that `is_paused` of a gate has changed. Updates the statistic `covered`, and returns what that means for the log. */
enum widening_news widening_note(struct throttles *, struct throttle_gate *);

#endif
