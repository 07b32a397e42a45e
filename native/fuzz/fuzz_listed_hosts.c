/* Fuzzes the file of core/membership/listed_hosts.h. What is accepted must encode to the same bytes, and what is refused
 * must leave no record. */
#include <stdlib.h>

#include "core/membership/listed_hosts.h"

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    uint8_t room[LISTED_HOSTS_BYTES_MAX];
    struct listed_hosts hosts = {0};
    bool is_accepted = listed_hosts_decode(&hosts, span_of(in, bytes));

    if (is_accepted && !span_equal(listed_hosts_encode(&hosts, room), span_of(in, bytes)))
        abort();
    if (!is_accepted && hosts.count)
        abort();
    return 0;
}
