/* Templates: a decoded value from which each hit gets a copy of its own, five times as fast as from the bytes.
 *
 * In the root, a record that can be changed is a recipe: the fingerprint of its class, and its state. No caller ever sees
 * the root's lists, dicts, sets and recipes. The steps name these, parents first:
 *
 *     [(1, "a"), User(name="Ann", teams=["red"])]        ROW          the list; its tuple is shared
 *                                                          RECORD     index 1
 *                                                            DICT     its state
 *                                                              ROW    key "teams"
 *
 * A hit copies each container as a whole, and replaces the items that are steps. It builds each record from a copy of
 * its state, by the builder that decoding would use. So private attributes, slots and __setstate__ need no rule here.
 */
#include "frozendict.h"
#include "kept.h"

struct recipe {
    PyObject_HEAD
    PyObject *builders, *fingerprint, *state;
};

enum step_kind {
    ROW,                        /* a list, or a tuple with mutable items */
    DICT, SET,                  /* a dict or set whose keys or members are immutable */
    RECORD,
    /* A record is a key or a member, which must be hashed anew. The source is a tuple of all keys and values. */
    DICT_OF_ITEMS, SET_OF_ITEMS, FROZENSET_OF_ITEMS,
    FROZENDICT_OF_ITEMS,        /* a frozendict with a mutable key or value */
};

struct place {                  /* where an item stands in its parent */
    PyObject *key;              /* if the parent is a dict; borrowed from it */
    Py_ssize_t index;           /* in any other parent */
};

struct step {
    PyObject *source;
    struct place place;
    enum step_kind kind;
    uint32_t children;          /* how many of its items are steps */
};

static PyTypeObject *recipe_type;
static PyObject *constant_name;

/* Recipes. They are in no cycle, so the collector never tracks them. Only the census traverses them. */

static int traverse_recipe(struct recipe *r, visitproc visit, void *arg)
{
    Py_VISIT(r->fingerprint);
    Py_VISIT(r->state);
    return 0;
}

static void free_recipe(struct recipe *r)
{
    Py_DECREF(r->builders);
    Py_DECREF(r->fingerprint);
    Py_DECREF(r->state);
    PyObject_GC_Del(r);
    Py_DECREF(recipe_type);
}

int template_start(PyObject *module)
{
    static PyType_Slot slots[] = {{Py_tp_traverse, traverse_recipe}, {Py_tp_dealloc, free_recipe}, {0, NULL}};
    static PyType_Spec spec = {
        "peerage._native.Recipe", sizeof(struct recipe), 0,
        Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};

    constant_name = PyUnicode_InternFromString("constant");
    recipe_type = constant_name ? type_add(module, &spec, NULL) : NULL;
    return recipe_type ? 0 : -1;
}

/* Return whether the type is a built-in container. One without a step may hold mutable items, so it must not be shared. */
static bool is_unknown(PyTypeObject *type)
{
    return PyType_IS_GC(type) && !PyType_HasFeature(type, Py_TPFLAGS_HEAPTYPE);
}

static PyObject *keys_and_values(PyObject *dict)
{
    PyObject *items = PyTuple_New(2 * PyDict_GET_SIZE(dict)), *key, *value;

    for (Py_ssize_t at = 0, i = 0; items && PyDict_Next(dict, &at, &key, &value); i += 2) {
        PyTuple_SET_ITEM(items, i, Py_NewRef(key));
        PyTuple_SET_ITEM(items, i + 1, Py_NewRef(value));
    }
    return items;
}

/* Count the outermost lists, dicts, sets and recipes in an object. Returns -1 with an exception. */
static Py_ssize_t count_mutables(PyObject *o)
{
    if (!PyTuple_CheckExact(o) && !PyFrozenSet_CheckExact(o) && !frozendict_is_exactly(o))
        return Py_IS_TYPE(o, recipe_type) || is_unknown(Py_TYPE(o));
    PyObject *items = frozendict_is_exactly(o) ? keys_and_values(o) : PySequence_Tuple(o);
    Py_ssize_t count = items ? 0 : -1;
    for (Py_ssize_t i = 0; count >= 0 && i < PyTuple_GET_SIZE(items); i++) {
        Py_ssize_t more = count_mutables(PyTuple_GET_ITEM(items, i));
        count = more < 0 ? -1 : count + more;
    }
    Py_XDECREF(items);
    return count;
}

/* Build a record if it is immutable, or else return None. Ordinary classes, whose builder is a tuple, can be changed. */
static PyObject *make_constant(const struct value_record *record)
{
    if (PyTuple_Check(record->builder))
        Py_RETURN_NONE;
    Py_ssize_t count = count_mutables(record->state);
    PyObject *rules = count < 0 ? NULL : kept_rules();
    PyObject *mutables = rules ? PyLong_FromSsize_t(count) : NULL;
    PyObject *made = mutables ? PyObject_CallMethodObjArgs(rules, constant_name, record->builders, record->fingerprint,
                                                           record->state, mutables, NULL) : NULL;
    Py_XDECREF(mutables);
    return made;
}

static PyObject *make_constant_or_recipe(const struct value_record *record)
{
    PyObject *constant = make_constant(record);

    if (constant != Py_None)
        return constant;
    Py_DECREF(constant);
    struct recipe *r = PyObject_GC_New(struct recipe, recipe_type);
    if (r) {
        r->builders = Py_NewRef(record->builders);
        r->fingerprint = Py_NewRef(record->fingerprint);
        r->state = Py_NewRef(record->state);
    }
    return (PyObject *)r;
}

PyObject *template_decode_root(struct span packed) { return value_unpack(packed, make_constant_or_recipe); }

/* Planning. These functions return how many steps stand for the object itself or for its items, or -1 with an exception. */

struct planning {
    struct template *template;
    size_t room;                /* how many steps the template's array has room for */
};

static Py_ssize_t plan(struct planning *, PyObject *, struct place);

static Py_ssize_t plan_items(struct planning *p, enum step_kind kind, PyObject *source)
{
    Py_ssize_t children = 0, added = 0;
    PyObject *key, *item;

    if (kind == RECORD)
        return plan(p, ((struct recipe *)source)->state, (struct place){NULL, 0});
    if (kind == DICT) {
        for (Py_ssize_t at = 0; added >= 0 && PyDict_Next(source, &at, &key, &item); children += added)
            added = plan(p, item, (struct place){.key = key});
    } else if (kind != SET) {
        for (Py_ssize_t i = 0; added >= 0 && i < PySequence_Fast_GET_SIZE(source); i++, children += added)
            added = plan(p, PySequence_Fast_GET_ITEM(source, i), (struct place){.index = i});
    }
    return added < 0 ? -1 : children;
}

static Py_ssize_t add_step(struct planning *p, enum step_kind kind, PyObject *source, struct place place)
{
    struct template *t = p->template;
    size_t own = t->count;

    if (own == p->room) {
        p->room += p->room / 2 + 2;
        struct step *more = PyMem_Realloc(t->steps, p->room * sizeof *more);
        if (!more)
            return PyErr_NoMemory(), -1;
        t->steps = more;
    }
    t->steps[t->count++] = (struct step){.source = Py_NewRef(source), .place = place, .kind = kind};
    Py_ssize_t children = plan_items(p, kind, source);
    t->steps[own].children = (uint32_t)children;
    return children < 0 ? -1 : 1;
}

/* Add a step whose source is the tuple `items`, and release that. If it is NULL, an exception is set. */
static Py_ssize_t add_step_of_items(struct planning *p, enum step_kind kind, PyObject *items, struct place place)
{
    if (!items)
        return -1;
    p->template->bytes += sizeof(PyTupleObject) + (size_t)PyTuple_GET_SIZE(items) * sizeof(PyObject *);
    Py_ssize_t steps = add_step(p, kind, items, place);
    Py_DECREF(items);
    return steps;
}

static Py_ssize_t plan_dict(struct planning *p, PyObject *dict, struct place place)
{
    PyObject *key;

    for (Py_ssize_t at = 0; PyDict_Next(dict, &at, &key, NULL);) {
        Py_ssize_t mutables = count_mutables(key);
        if (mutables)
            return mutables < 0 ? -1 : add_step_of_items(p, DICT_OF_ITEMS, keys_and_values(dict), place);
    }
    return add_step(p, DICT, dict, place);
}

static Py_ssize_t plan_set(struct planning *p, PyObject *set, struct place place)
{
    PyObject *members = PySequence_Tuple(set);
    Py_ssize_t mutables = members ? count_mutables(members) : -1;
    bool is_frozen = PyFrozenSet_CheckExact(set);

    if (mutables > 0)
        return add_step_of_items(p, is_frozen ? FROZENSET_OF_ITEMS : SET_OF_ITEMS, members, place);
    Py_XDECREF(members);
    return mutables < 0 || is_frozen ? mutables : add_step(p, SET, set, place);
}

static Py_ssize_t plan(struct planning *p, PyObject *o, struct place place)
{
    PyTypeObject *type = Py_TYPE(o);

    if (!PyType_IS_GC(type))
        return 0;
    if (type == &PyDict_Type)
        return plan_dict(p, o, place);
    if (type == &PyList_Type || type == recipe_type)
        return add_step(p, type == recipe_type ? RECORD : ROW, o, place);
    if (type == &PySet_Type || type == &PyFrozenSet_Type)
        return plan_set(p, o, place);
    if (type == &PyTuple_Type) {
        Py_ssize_t mutables = count_mutables(o);
        return mutables > 0 ? add_step(p, ROW, o, place) : mutables;
    }
    if (frozendict_is_exactly(o)) {
        Py_ssize_t mutables = count_mutables(o);
        return mutables > 0 ? add_step_of_items(p, FROZENDICT_OF_ITEMS, keys_and_values(o), place) : mutables;
    }
    return is_unknown(type) ? (PyErr_Format(PyExc_TypeError, "a template can't copy a %s", type->tp_name), -1) : 0;
}

bool template_init(struct template *t, PyObject *root)
{
    struct planning p = {.template = t};
    bool is_planned = plan(&p, root, (struct place){NULL, 0}) >= 0;

    t->bytes += p.room * sizeof *t->steps;
    return is_planned;
}

void template_deinit(struct template *t)
{
    for (size_t i = 0; i < t->count; i++)
        Py_DECREF(t->steps[i].source);
    PyMem_Free(t->steps);
}

/* Copying. `next` is the first step that has not been taken. These functions return NULL with an exception. */

static PyObject *copy(const struct step **next);

static PyObject *copy_row(const struct step *s, const struct step **next)
{
    Py_ssize_t count = Py_SIZE(s->source);
    PyObject *row = PyList_CheckExact(s->source) ? PyList_New(count) : PyTuple_New(count);

    if (!row)
        return NULL;
    PyObject **from = PySequence_Fast_ITEMS(s->source), **to = PySequence_Fast_ITEMS(row);
    uint32_t left = s->children;
    for (Py_ssize_t i = 0; i < count; i++) {
        bool is_step = left && (*next)->place.index == i;
        left -= is_step;
        if (!(to[i] = is_step ? copy(next) : Py_NewRef(from[i]))) {
            Py_DECREF(row);
            return NULL;
        }
    }
    return row;
}

static PyObject *copy_dict(const struct step *s, const struct step **next)
{
    PyObject *dict = PyDict_Copy(s->source);

    for (uint32_t i = 0; dict && i < s->children; i++) {
        PyObject *key = (*next)->place.key, *item = copy(next);
        if (!item || PyDict_SetItem(dict, key, item) < 0)
            Py_CLEAR(dict);
        Py_XDECREF(item);
    }
    return dict;
}

static PyObject *copy_record(const struct step *s, const struct step **next)
{
    const struct recipe *r = (const struct recipe *)s->source;
    struct value_record record = {.builders = r->builders, .fingerprint = r->fingerprint};

    record.state = s->children ? copy(next) : Py_NewRef(r->state);
    record.builder = record.state ? PyObject_GetItem(r->builders, r->fingerprint) : NULL;
    PyObject *made = record.builder ? value_build(&record) : NULL;
    Py_XDECREF(record.builder);
    Py_XDECREF(record.state);
    return made;
}

static PyObject *dict_of(PyObject *items)
{
    PyObject *dict = PyDict_New();

    for (Py_ssize_t i = 0; dict && i < PyTuple_GET_SIZE(items); i += 2) {
        if (PyDict_SetItem(dict, PyTuple_GET_ITEM(items, i), PyTuple_GET_ITEM(items, i + 1)) < 0)
            Py_CLEAR(dict);
    }
    return dict;
}

static PyObject *copy_by_items(const struct step *s, const struct step **next)
{
    PyObject *items = copy_row(s, next);

    if (!items)
        return NULL;
    PyObject *made = s->kind == DICT_OF_ITEMS ? dict_of(items)
                     : s->kind == FROZENDICT_OF_ITEMS ? frozendict_of(dict_of(items))
                     : s->kind == SET_OF_ITEMS ? PySet_New(items) : PyFrozenSet_New(items);
    Py_DECREF(items);
    return made;
}

static PyObject *copy(const struct step **next)
{
    const struct step *s = (*next)++;

    switch (s->kind) {
    case ROW:
        return copy_row(s, next);
    case DICT:
        return copy_dict(s, next);
    case SET:
        return PySet_New(s->source);
    case RECORD:
        return copy_record(s, next);
    default:
        return copy_by_items(s, next);
    }
}

PyObject *template_copy(const struct template *t)
{
    const struct step *next = t->steps;

    return copy(&next);
}
