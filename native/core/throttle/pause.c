/* Pausing, resuming, and merging both (see pause.h). */
#include "core/throttle/pause.h"

void pause_extend(struct throttle_pause *pause, int64_t until_ms, uint64_t version)
{
    pause->until_ms = later_of(pause->until_ms, until_ms);
    pause->version = version;
}

void pause_resume(struct throttle_pause *pause, uint64_t version)
{
    *pause = (struct throttle_pause){.resume_version = version};
}

/* A copy of the same version is ignored, because it is longer only by its time on the way. */
bool pause_merge(struct throttle_pause *own, const struct throttle_pause *copy)
{
    struct throttle_pause before = *own;

    own->resume_version = max_u64(own->resume_version, copy->resume_version);
    if (own->version <= own->resume_version)
        pause_resume(own, own->resume_version);
    if (copy->version > own->resume_version && copy->version != own->version) {
        bool outlasts_newer = copy->version < own->version && copy->until_ms > own->until_ms;
        own->until_ms = later_of(own->until_ms, copy->until_ms);
        own->version = outlasts_newer ? own->version + 1 : max_u64(own->version, copy->version);
    }
    return own->version != before.version || own->resume_version != before.resume_version;
}
