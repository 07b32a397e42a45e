/* Looking a host up in the seeds (see host_names.h). */
#include "core/membership/host_names.h"

#include "core/membership/swim_state.h"

bool swim_names_host(const struct swim *s, const struct addr *host)
{
    for (size_t entry = 1; entry <= s->config.entry_count; entry++) {
        if (swim_seed_names_host(&s->seeds[entry], host))
            return true;
    }
    return false;
}

static bool has_joined(const struct swim *s, const struct addr *host)
{
    for (uint32_t k = 0; k < s->members.order_count; k++) {
        const struct member *m = members_at(&s->members, s->members.order[k]);
        if (!(m->flags & (SWIM_JOINING | SWIM_GUEST | SWIM_OBSERVER)) && addr_same_host(&m->addr, host))
            return true;
    }
    return addr_same_host(&s->config.self, host);
}

static bool may_bring_host(const struct swim *s, const struct seed *name)
{
    for (size_t k = 0; k < name->count; k++) {
        if (!has_joined(s, &name->addrs[k]))
            return true;
    }
    return !name->count;
}

bool swim_may_name_host(const struct swim *s, const struct addr *host)
{
    if (swim_names_host(s, host))
        return true;
    for (size_t entry = 1; entry <= s->config.entry_count; entry++) {
        if (s->seeds[entry].may_grow && s->seeds[entry].is_elsewhere && may_bring_host(s, &s->seeds[entry]))
            return true;
    }
    return false;
}

bool swim_roster_has_host(const struct swim *s, const struct addr *host) { return swim_seed_names_host(&s->roster, host); }
