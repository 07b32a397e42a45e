/* The names on a roll (roll.c): one small file for each other host's lineage.
 *
 *     "PGR" | version 1 (=1) | the host's last known address 18
 *
 * Only the file's name matters, and the address is for people. Release 0.14.0 reads that name as the sign of a missing
 * log (names.h), so a rollback voids the files. A roll without names is still being created, and is not valid.
 */
#include "core/journal/journal_state.h"

/* The roll's name for an owner whose files are unknown or outdated. No host ever matches that name, because real
 * lineage ids are odd. */
#define NO_LINEAGE 2u
#define MAGIC 0x50475201u
#define NAME_BYTES 22u

bool roll_has(const struct listing *l, uint64_t lineage)
{
    const struct file *found = names_find(l, FILE_KEPT, lineage);

    return found && found->place == PLACE_LIVE;
}

uint64_t roll_digest(const struct listing *l)
{
    uint64_t digest = names_mix(l->lineage, 4);

    FOREACH_NAME(l, name)
        digest += names_mix(name->id, 4);
    return digest;
}

bool roll_is_satisfiable(const struct listing *l) { return l->names && !roll_has(l, NO_LINEAGE); }

struct addr roll_address_of(struct port *port, const struct file *name)
{
    uint8_t bytes[NAME_BYTES] = {0};
    struct reader in = reader_of(span_of(bytes, sizeof bytes));
    int handle = port->call->open(port, names_path(name).text, PORT_READ);

    if (handle >= 0) {
        port->call->read(port, handle, 0, bytes, sizeof bytes);
        port->call->close(port, handle);
    }
    return take_u32(&in) == MAGIC ? take_addr(&in) : (struct addr){.port = 0};
}

static int write_name(struct journal *j, struct port *port, const struct file *name, struct addr addr, enum port_mode mode)
{
    uint8_t bytes[NAME_BYTES];
    struct writer w = writer_of(bytes, sizeof bytes);
    int handle = port->call->open(port, names_path(name).text, mode);

    if (handle < 0)
        return handle;
    addr.port = 0;
    put_u32(&w, MAGIC);
    put_addr(&w, &addr);
    if (port->call->write(port, handle, 0, span_of(bytes, sizeof bytes)) == 0 && j->config.is_durable)
        port->call->sync(port, handle);
    port->call->close(port, handle);
    return 0;
}

/* Return the name under which a member belongs on the roll, or 0. Files that wait for a recovery never get onto a roll,
 * because their host may have been struck off it long ago. */
static uint64_t name_of(const struct scan *s, const struct peer *p)
{
    uint64_t lineage = p->report.files.lineage;

    if (!scan_is_other_host(p))
        return 0;
    if (scan_is_in_the_way(s, p))       /* this outsider may void the files, and blocks the roll until then */
        return s->files.has_roll && p->is_candidate ? NO_LINEAGE : 0;
    if (roll_has(&s->files, lineage) || (lineage && p->is_met && p->report.step == ROLL_RUNNING))
        return lineage;
    return p->is_candidate ? NO_LINEAGE : 0;
}

static const struct peer *find_named(const struct scan *s, uint64_t lineage)
{
    FOREACH_PEER(s, p) {
        if (name_of(s, p) == lineage)
            return p;
    }
    return NULL;
}

bool roll_has_absent(const struct scan *s)
{
    FOREACH_NAME(&s->files, name) {
        if (!find_named(s, name->id))
            return true;
    }
    return s->files.has_roll && !s->files.names;
}

bool roll_add_names(struct journal *j, struct port *port, const struct scan *s)
{
    bool has_added = false;
    int rc = 0;

    FOREACH_PEER(s, p) {
        struct file name = {FILE_KEPT, name_of(s, p), .place = PLACE_LIVE};
        if (!name.id || p != find_named(s, name.id) || (rc < 0 && rc != PORT_RACED))
            continue;
        if (!roll_has(&s->files, name.id)) {
            rc = port->call->make_folder(port, names_path(&ROLL_FOLDER).text);
            rc = rc == 0 || rc == PORT_RACED ? write_name(j, port, &name, p->addr, PORT_CREATE) : rc;
            has_added = true;
        } else if (scan_leads(s)) {
            struct addr known = roll_address_of(port, &name);
            if (!addr_same_host(&known, &p->addr))
                write_name(j, port, &name, p->addr, PORT_UPDATE);
        }
    }
    if (has_added && ((rc < 0 && rc != PORT_RACED) || lineage_sync_folders(j, port, &s->files) < 0))
        lineage_fail(j, port, NEWS_FAILED);
    return has_added;
}

void roll_strike_absent(struct journal *j, struct port *port, const struct scan *s)
{
    bool has_present = false;

    FOREACH_NAME(&s->files, name) {
        if (find_named(s, name->id))
            has_present = true;
        else
            lineage_remove(port, name);
    }
    if (!has_present)
        lineage_remove(port, &ROLL_FOLDER);
    lineage_sync_folders(j, port, &s->files);
}
