/* The messages of the ledger. The input is taken both for an answer and for a request. A small ledger keeps its bound, and
 * whatever it answers can be read. */
#include <stdlib.h>

#include "core/store/ledger.h"

#define NAMES_MAX 8u

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

static struct ledger *small_ledger(void)
{
    struct ledger *l = ledger_new(1000, 0);

    if (!l)
        abort();
    l->names_max = NAMES_MAX;
    for (uint64_t name = 1; name <= NAMES_MAX / 2; name++)
        ledger_note(l, (struct news){.name = name, .version = 1000 + name, .at = 1000 + name, .is_broadcast = true});
    return l;
}

/* Answer a request, unless it is malformed. Return the size of the answer, or 0. */
static size_t answer_request(const struct ledger *l, struct span asked)
{
    struct ledger_request request;

    if (!ledger_decode_request(asked, &request))
        return 0;
    struct ledger *asker = small_ledger();
    struct blob *answer = ledger_encode_answer(l, &request);
    if (!answer || !ledger_adopt(asker, blob_span(answer)).is_readable)
        abort();
    size_t bytes = answer->bytes;
    blob_unref(answer);
    ledger_free(asker);
    return bytes;
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct ledger *l = small_ledger();

    ledger_adopt(l, span_of(in, bytes));
    answer_request(l, span_of(in, bytes));
    struct blob *own = ledger_encode_request(l, 0);
    if (!own || l->names.count > NAMES_MAX || !answer_request(l, blob_span(own)))
        abort();
    blob_unref(own);
    ledger_free(l);
    return 0;
}
