/* Sorts names, ignoring their case, in a time that is linear in their bytes. A comparison sort would take thirteen times
 * as long for ten times the headers. So this is a radix sort from the first byte on, with an insertion sort for few names. */
#ifndef PEERAGE_HTTP_ORDER_H
#define PEERAGE_HTTP_ORDER_H

#include "core/http/arena.h"

/* Sort pointers by the names that they point to. Equal names keep their order. */
void http_order(const struct span **names, size_t count, struct arena *);

#endif
