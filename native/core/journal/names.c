/* Making, parsing and listing the names of a journal's files (see names.h). */
#include "core/journal/names.h"

#include "core/base/memory.h"

#define DIGITS 16u
#define LISTINGS_MAX 8u

static const char *const kinds[FILE_KINDS] = {
    "member", "holder", "recovered", "seeded", "trash", "new", "lineage", "whole", "generation",
    "log", "base", "results", "partial", "kept", "stray", "forgot",
};
static const char *const places[] = {"", PATH_LIVE "/", PATH_CURRENT "/", PATH_OLDER "/"};
static const char hex[] = "0123456789abcdef";

static void put_number(struct writer *w, uint64_t number)
{
    char text[DIGITS + 1] = {[DIGITS] = '.'};

    for (unsigned i = DIGITS; i-- > 0; number >>= 4)
        text[i] = hex[number & 15];
    put_span(w, span_of(text, sizeof text));
}

static void put_name(struct writer *w, enum file_kind kind, uint64_t id, uint64_t detail)
{
    put_number(w, id);
    if (detail)
        put_number(w, detail);
    put_span(w, span_text(kinds[kind]));
}

struct path names_path(const struct file *f)
{
    struct path path = {{0}};
    struct writer w = writer_of(path.text, sizeof path.text - 1);

    put_span(&w, span_text(places[f->place]));
    if (file_is_in_generation(f->kind)) {
        put_name(&w, FILE_GENERATION, f->generation, 0);
        put_u8(&w, '/');
    }
    put_name(&w, f->kind, f->id, f->detail);
    assert(!w.failed);
    return path;
}

struct path names_join(const struct file *outer, const struct file *inner)
{
    struct path path = names_path(outer);
    size_t bytes = strlen(path.text);
    struct writer w = writer_of(path.text + bytes, sizeof path.text - 1 - bytes);

    put_u8(&w, '/');
    put_name(&w, inner->kind, inner->id, inner->detail);
    assert(!w.failed);
    return path;
}

/* Listing. */

static bool skip(const char **at, const char *text)
{
    bool is_next = strncmp(*at, text, strlen(text)) == 0;

    *at += is_next ? strlen(text) : 0;
    return is_next;
}

static bool take_number(const char **at, uint64_t *out)
{
    uint64_t number = 0;

    for (unsigned i = 0; i < DIGITS; i++) {
        char c = (*at)[i];
        unsigned digit = (unsigned)(c <= '9' ? c - '0' : c - 'a' + 10);
        if (digit >= DIGITS || hex[digit] != c)
            return false;
        number = number << 4 | digit;
    }
    if ((*at)[DIGITS] != '.')
        return false;
    *at += DIGITS + 1;
    *out = number;
    return true;
}

/* Parse a path into `f`. Returns false if it is not the name of a journal's file. */
static bool parse(const char *path, struct file *f)
{
    const char *at = path;

    f->place = PLACE_OLDER;
    while (!skip(&at, places[f->place]))
        f->place--;
    if (!take_number(&at, &f->id))
        return false;
    if (skip(&at, "generation/")) {
        f->generation = f->id;
        if (!take_number(&at, &f->id))
            return false;
    }
    take_number(&at, &f->detail);
    while (f->kind < FILE_KINDS && strcmp(at, kinds[f->kind]) != 0)
        f->kind++;
    return f->kind < FILE_KINDS && strcmp(names_path(f).text, path) == 0;
}

static void add_file(void *argument, const char *path, uint64_t bytes)
{
    struct listing *l = argument;
    struct file f = {.bytes = bytes};

    l->has_live |= strcmp(path, PATH_LIVE) == 0;
    if (!parse(path, &f))
        return;
    struct file *files = mem_room(l->files, l->count, &l->room, sizeof f);
    if (!files) {
        l->error = PORT_SCARCE;
        return;
    }
    l->files = files;
    files[l->count++] = f;
    if (f.place != PLACE_TOP || f.kind == FILE_HOLDER)
        l->digest += names_mix(f.id + f.generation, (uint64_t)f.kind << 2 | f.place);
    if (f.kind == FILE_LINEAGE)
        l->lineage = f.id;
    if (f.kind == FILE_GENERATION && f.place != PLACE_LIVE)
        *(f.place == PLACE_CURRENT ? &l->current : &l->older) = f.id;
    l->has_roll |= f.kind == FILE_GENERATION && f.place == PLACE_LIVE;
    l->names += f.kind == FILE_KEPT && f.place == PLACE_LIVE;
    if (f.kind == FILE_STRAY) {
        *(f.place == PLACE_CURRENT ? &l->has_strays : &l->purges) = true;
        l->stray_ms = min_u64(l->stray_ms, f.id);
    }
    l->forgot_ms = max_u64(l->forgot_ms, f.kind == FILE_FORGOT ? f.id : 0);
    l->log_bytes += f.kind == FILE_LOG ? bytes : 0;
    l->base_bytes += f.kind == FILE_BASE ? bytes : 0;
    l->bytes += file_is_in_generation(f.kind) ? bytes : 0;
}

bool names_list(struct port *port, uint64_t known, struct listing *out)
{
    for (unsigned i = 0; i < LISTINGS_MAX; i++) {
        *out = (struct listing){.files = out->files, .room = out->room, .digest = 1, .stray_ms = NEVER_MS};
        int rc = port->call->list(port, add_file, out);
        if (rc < 0 || out->error) {
            *out = (struct listing){.files = out->files, .room = out->room, .error = rc < 0 ? rc : out->error};
            return false;
        }
        if (out->digest == known)
            break;
        known = out->digest;
    }
    out->is_whole = names_find(out, FILE_WHOLE, out->lineage) != NULL;
    return true;
}

void names_deinit(struct listing *l)
{
    mem_free(l->files);
    *l = (struct listing){.files = NULL};
}

const struct file *names_find(const struct listing *l, enum file_kind kind, uint64_t id)
{
    FOREACH_FILE(l, f) {
        if (f->kind == kind && f->id == id)
            return f;
    }
    return NULL;
}
