/* What simulated workers save when they shut down, and restore at their start (see fleet_files.h). */
#include "sim/fleet_files.h"

#include <stdlib.h>

#include "core/replication/leaving.h"
#include "core/replication/restarts.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"
#include "sim/fleet_state.h"

enum page_use { HOSTS, SPARES, ENTRIES, PAGE_USES };       /* in the order in which a worker reads them */

struct saved_page {
    struct addr host;
    enum page_use use;
    struct blob *bytes;         /* NULL: it has been removed */
    uint64_t saved_ms;
};

struct fleet_files {
    struct saved_page *pages;
    size_t count;
    unsigned spares_saved;
    bool has_overdraft;
};

#define FOREACH_PAGE(f, i, wanted, p)                                                          \
    for (struct saved_page *p = (f)->files->pages; p && p < (f)->files->pages + (f)->files->count; p++) \
        if (p->bytes && p->use == (wanted) && addr_same_host(&p->host, &(f)->stations[i].addr))

static struct replication *replication_of(struct fleet *f, unsigned i) { return node_replication(fleet_node(f, i)); }

void fleet_files_enable(struct fleet *f)
{
    f->files = calloc(1, sizeof *f->files);
    if (!f->files)
        abort();
}

void fleet_files_free(struct fleet *f)
{
    if (!f->files)
        return;
    for (size_t k = 0; k < f->files->count; k++)
        blob_unref(f->files->pages[k].bytes);
    free(f->files->pages);
    free(f->files);
}

unsigned fleet_files_spares_saved(const struct fleet *f) { return f->files->spares_saved; }

static void save(struct fleet *f, unsigned i, enum page_use use, struct blob *bytes)
{
    f->files->pages = fleet_grow(f->files->pages, f->files->count, sizeof f->files->pages[0]);
    f->files->pages[f->files->count++] = (struct saved_page){f->stations[i].addr, use, bytes, f->now_ms};
}

static void remove_page(struct saved_page *p)
{
    blob_unref(p->bytes);
    p->bytes = NULL;
}

static void set_overdraft(struct fleet *f, bool is_on)
{
    uint64_t bytes = (uint64_t)f->config.cache_bytes * (is_on ? FLEET_NODES_MAX : 1);

    f->files->has_overdraft = is_on;
    FLEET_EACH(i, fleet_running(f))
        store_set_bound(cache_store(fleet_cache(f, i)), bytes, f->now_ms);
}

void fleet_files_end_overdraft(struct fleet *f) { set_overdraft(f, false); }

static void restore(struct fleet *f, unsigned i, enum page_use use)
{
    static bool (*const import[PAGE_USES])(struct replication *, struct span, uint64_t, uint64_t) = {
        awaited_hosts_import, spares_import, replication_import};

    FOREACH_PAGE(f, i, use, p) {
        if (use == ENTRIES)
            set_overdraft(f, true);
        if (!import[use](replication_of(f, i), blob_span(p->bytes), f->now_ms - p->saved_ms, f->now_ms))
            abort();
        if (use != HOSTS)
            remove_page(p);
    }
}

void fleet_files_start(struct fleet *f, unsigned i)
{
    if (!f->files)
        return;
    set_overdraft(f, f->files->has_overdraft);
    for (enum page_use use = 0; use < PAGE_USES; use++)
        restore(f, i, use);
}

void fleet_files_drain(struct fleet *f, unsigned i)
{
    if (!f->files)
        return;
    FOREACH_PAGE(f, i, HOSTS, p)
        remove_page(p);
    if (awaited_hosts_exist(replication_of(f, i), f->now_ms))
        save(f, i, HOSTS, awaited_hosts_export(replication_of(f, i), f->now_ms));
}

bool fleet_files_lacks_heir(struct fleet *f, unsigned i)
{
    const struct member_list *list = cache_members(fleet_cache(f, i));
    bool lacks = f->files && !replication_owes_result(replication_of(f, i));

    for (unsigned k = 0; lacks && k < list->count; k++)
        lacks = list->members[k].draining;
    return lacks;
}

void fleet_files_leave(struct fleet *f, unsigned i)
{
    struct export_cursor entries = {0}, spares = {0};
    struct replication *r = replication_of(f, i);
    struct blob *page;

    if (!f->files)
        return;
    fleet_posts_read(f, i);
    bool is_handed_off = cache_members(fleet_cache(f, i))->candidates && fleet_handed_off(f, i);
    bool is_journaled = f->journal && fleet_journal_stats(f, i).state == JOURNAL_WHOLE;
    while (!is_handed_off && !is_journaled && (page = replication_export(r, &entries, f->now_ms)))
        save(f, i, ENTRIES, page);
    if (!is_handed_off && is_journaled)
        f->files->has_overdraft = true;
    f->files->spares_saved += spares_exist(r);
    while ((page = spares_export(r, &spares, f->now_ms)))
        save(f, i, SPARES, page);
    FLEET_EACH(sibling, fleet_running(f)) {
        bool is_heir = cache_members(fleet_cache(f, sibling))->phase < PHASE_DRAINING;
        if (sibling != i && is_heir && addr_same_host(&f->stations[sibling].addr, &f->stations[i].addr))
            restore(f, sibling, ENTRIES);
    }
}
