/* Kept objects in Python: a hit of a hot value that does not decode it. core/store/kept.h says which values have one.
 *
 *   the reader is     what is kept                a hit
 *   readonly          the decoded value           returns it
 *   any other         a template (template.c)     copies what is mutable, and shares the rest
 *
 * A kept object holds on to the classes that it was made with. So it has guards, which notice that one of them has been
 * defined again, as by a reload. The value is then decoded anew.
 */
#ifndef PEERAGE_BINDING_KEPT_H
#define PEERAGE_BINDING_KEPT_H

#include "binding.h"
#include "shell/client/local_hits.h"

/* kept.c */
int kept_start(PyObject *module);
PyObject *kept_rules(void);     /* the module peerage._values.kept, borrowed, or NULL with an exception */
struct kept_search kept_search_for(unsigned reading);
/* Return the value of a hit whose search has found a kept object, or wants one. Takes the reference to that object. */
PyObject *kept_value(struct native_node *, const struct kept_source *, const struct kept_search *);

/* The steps of kept_value, which joined.c uses too. A kept object is the text itself, or holds any other value. */
void kept_retain(void *object);
PyObject *kept_decode(const struct kept_source *, struct kept_reader);
/* Return a new kept object, and write the memory that it takes. Returns NULL with an exception. */
PyObject *kept_make(const struct kept_source *, struct kept_reader, size_t *bytes);
/* Return whether no class in the object has been defined again since it was made. Don't pass text. */
bool kept_holds(PyObject *object);
PyObject *kept_hit(PyObject *object);
/* Log that a value is too large to keep, if its reader is readonly. Returns false with an exception. */
bool kept_report_too_large(const struct kept_source *, struct kept_reader);
bool kept_is_watched(struct kept_reader);
bool kept_tell_watcher(const struct kept_source *, struct kept_reader, PyObject *shared);   /* false with an exception */

/* watch_shared(watcher or None) sets the function with which tests notice a change of a shared object. Each readonly
 * hit then calls watcher(key, the hit's object, the same value decoded anew). */
PyObject *kept_watch_shared(PyObject *module, PyObject *watcher);

/* joined.c. Return the value that a manifest names, or NULL without an exception if this node has no copy of it. */
PyObject *joined_value(struct native_node *, struct span key, struct span manifest, struct kept_reader);

/* template.c. A `root` is a decoded value in which the records that can be changed are not built yet. */
struct template {
    struct step *steps;         /* NULL: the root is immutable */
    size_t count;
    size_t bytes;               /* the memory that it takes beside the root */
};
int template_start(PyObject *module);
PyObject *template_decode_root(struct span packed);
/* Plan the steps that copy `root`. Returns false with an exception.
 * The template must be all zero, and needs template_deinit in either case. */
bool template_init(struct template *, PyObject *root);
void template_deinit(struct template *);
/* Return a copy for the caller, equal to what value_decode returns. The template must have steps. */
PyObject *template_copy(const struct template *);

/* census.c */
struct census {
    size_t bytes;               /* the memory that the value takes, as far as a walk can tell */
    PyObject *classes;          /* list: the classes of its objects that are defined in Python */
    PyObject *hidden;           /* list: its containers, which the garbage collector no longer tracks */
};
int census_start(void);
/* Measure a value that was just decoded from `packed_bytes`. Returns false with an exception. The census must be all
 * zero, and needs census_deinit in either case, which gives the containers back to the collector. */
bool census_init(struct census *, PyObject *value, size_t packed_bytes);
void census_deinit(struct census *);

#endif
