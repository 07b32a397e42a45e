/* The header of a dependent result. Whatever decodes can be searched and compared, and ends within the value. */
#include <stdlib.h>

#include "core/store/ledger.h"

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct span value = span_of(in, bytes), rest = value;
    uint8_t value_type = bytes > USES_TYPE_AT && in[USES_TYPE_AT] == VALUE_ERROR ? VALUE_ERROR : VALUE_PLAIN;
    struct uses uses;

    uint32_t skipped = uses_skip(&value_type, &rest);
    if (skipped + rest.bytes != bytes)
        abort();
    if (!uses_decode(value, &uses))
        return 0;
    struct ledger *l = ledger_new(0, 0);
    if (!l || uses.bytes != skipped)
        abort();
    for (uint32_t i = 0; i < uses.count; i++) {
        struct use use = uses_at(&uses, i);
        long found = uses_find(&uses, use.name);
        if (uses_label_of(&uses, i).bytes > uses.sources.bytes || (found >= 0 && uses_at(&uses, (uint32_t)found).name != use.name))
            abort();
        uint64_t compared = l->number;
        ledger_note(l, (struct news){.name = use.name, .version = use.version + (use.name & 1), .at = use.version});
        if (ledger_compare(l, &uses, compared) >= (long)uses.count)
            abort();
    }
    if (ledger_admit(l, &uses, 0) >= (long)uses.count)
        abort();
    ledger_free(l);
    return 0;
}
