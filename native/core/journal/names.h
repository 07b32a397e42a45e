/* The files of a journal. Each is named ID.KIND or ID.DETAIL.KIND, with 16 hex digits for a number.
 *
 *     NODE.BOOT.member                 this node shares the files. Without BOOT, it counts only at the same address
 *     NODE.BOOT.holder                 it may hold entries. Without BOOT, all its writes are synced
 *     NODE.DIGEST.recovered, .seeded   it has done its part of a round (lineage.c)
 *     RANDOM.trash                     to be removed
 *     live/                            goes by one rename when the files are void
 *         LINEAGE.lineage, LINEAGE.whole
 *         0.generation/LINEAGE.kept    the roll: another host's files, without which these don't count (roll_names.c)
 *         current/RANDOM.generation/   open for appends
 *             NODE.KEY.log             KEY is the id of the secret
 *             RANDOM.KEY.base          the generations before, merged. NODE.partial until it is complete
 *             NODE.KEY.results         function results and counts, from a graceful stop
 *             ID.kept                  says that the log or base ID must exist
 *             TIME.stray, TIME.forgot  with a roll: it has strays since then, or lacks older tombstones (strays.c)
 *         older/RANDOM.generation/     closed, and being merged
 *
 * A path is never reused once it has been removed. So a process that stalls between a decision and its effect can't
 * harm newer files.
 */
#ifndef PEERAGE_JOURNAL_NAMES_H
#define PEERAGE_JOURNAL_NAMES_H

#include "core/journal/port.h"

#define PATH_LIVE "live"
#define PATH_CURRENT "live/current"
#define PATH_OLDER "live/older"
#define PATH_REJECTED "rejected"

/* The folder in which a file lies: the journal's own, `live`, `live/current` or `live/older`. */
enum file_place { PLACE_TOP, PLACE_LIVE, PLACE_CURRENT, PLACE_OLDER };

enum file_kind {
    FILE_MEMBER, FILE_HOLDER, FILE_RECOVERED, FILE_SEEDED, FILE_TRASH, FILE_NEW,
    FILE_LINEAGE, FILE_WHOLE, FILE_GENERATION,
    FILE_LOG, FILE_BASE, FILE_RESULTS, FILE_PARTIAL, FILE_KEPT, FILE_STRAY, FILE_FORGOT,    /* these lie in the folder of a generation */
    FILE_KINDS
};

/* A file or folder of the journal, as its path describes it. */
struct file {
    enum file_kind kind;
    uint64_t id, detail;
    enum file_place place;
    uint64_t generation;
    uint64_t bytes;
};

struct path {
    char text[112];
};

/* Return the file's path, relative to the journal's folder. */
struct path names_path(const struct file *);
/* Return the path that `inner` would have within the folder `outer`. */
struct path names_join(const struct file *outer, const struct file *inner);

/* All files of the journal at one moment, with their totals. */
struct listing {
    struct file *files;
    uint32_t count, room;
    uint64_t lineage, current, older;       /* the ids of the lineage and of its two generations; 0: there is none */
    bool has_live, is_whole, has_roll;
    bool has_strays, purges;                /* whether the current and the older generation have a stray marker */
    unsigned names;                         /* how many other hosts the roll names */
    uint64_t stray_ms, forgot_ms;           /* the oldest `stray` marker or NEVER_MS, and the latest `forgot` marker */
    uint64_t log_bytes, base_bytes, bytes;  /* the sizes of the logs, of the bases, and of all files */
    uint64_t digest;                        /* a digest of the holder markers, and of the names below `live` */
    int error;                              /* the port's error if the listing has failed, and is empty; else 0 */
};

#define FOREACH_FILE(listing, f) \
    for (const struct file *f = (listing)->files; f && f < (listing)->files + (listing)->count; f++)

#define ROLL_FOLDER ((struct file){FILE_GENERATION, .place = PLACE_LIVE})
#define FOREACH_NAME(listing, f) FOREACH_FILE(listing, f) if (f->kind == FILE_KEPT && f->place == PLACE_LIVE)

/* List the journal's files into `out`, which is all zero or an earlier listing. Returns false on failure. A directory
 * can't be read in one step, so this repeats until two listings agree, or one has the digest `known`. */
bool names_list(struct port *, uint64_t known, struct listing *out);
void names_deinit(struct listing *);
/* Return the file of this kind and id, or NULL. */
const struct file *names_find(const struct listing *, enum file_kind, uint64_t id);

/* Return whether files of this kind lie in the folder of a generation. */
static inline bool file_is_in_generation(enum file_kind kind) { return kind >= FILE_LOG; }

/* Return whether the file is a log, a base or a file of results. */
static inline bool file_has_records(const struct file *f)
{
    return f->kind == FILE_LOG || f->kind == FILE_BASE || f->kind == FILE_RESULTS;
}

/* Hash two numbers into one. The sum of such hashes is a digest of a set, whatever its order. */
static inline uint64_t names_mix(uint64_t a, uint64_t b)
{
    uint64_t x = (a ^ b * UINT64_C(0x9e3779b97f4a7c15)) * UINT64_C(0xd6e8feb86659fd93);

    return (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93) + b;
}

#endif
