/* Reads the dates in headers as seconds since 1970. A field that is out of its range carries over, as in `timegm`. */
#ifndef PEERAGE_HTTP_DATES_H
#define PEERAGE_HTTP_DATES_H

#include "core/base/base.h"

#define HTTP_NO_DATE INT64_MIN

/* Accept only the three forms of RFC 9110, 5.6.7. Any other `Expires` is in the past (RFC 9111, 5.3). */
int64_t http_strict_date(struct span);

/* Also accept email dates (RFC 5322), which applications use in their own conditions and validators. */
int64_t http_date(struct span);

#endif
