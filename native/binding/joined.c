/* Answers the hits of a value in pieces from the copy that this node has joined (core/store/joined.h).
 *
 * A copy begins as the packed `bytes`. Its first hit tries once to put a kept object (kept.h) in their place: a large
 * value has no room for both. If that does not fit, or gains nothing, each hit decodes the bytes.
 */
#include "kept.h"
#include "shell/client/joined_hits.h"

static PyObject *decode_copy(const struct kept_source *source, PyObject *packed, struct kept_reader reader)
{
    return source->value_type == PEERAGE_BYTES ? Py_NewRef(packed) : kept_decode(source, reader);
}

static PyObject *unpack_copy(peerage *p, const struct joined_name *name, const struct kept_source *source,
                             struct kept_reader reader)
{
    size_t bytes;
    PyObject *object = kept_make(source, reader, &bytes);

    if (!object && errors_may_ignore()) {   /* decoding says what is wrong, if anything is */
        PyErr_Clear();
        return kept_decode(source, reader);
    }
    if (!object)
        return NULL;
    bool is_taken = joined_hits_replace(p, name, Py_NewRef(object), bytes);
    if (!is_taken)
        Py_DECREF(object);
    PyObject *value = is_taken || kept_report_too_large(source, reader) ? kept_hit(object) : NULL;
    Py_DECREF(object);
    return value;
}

static struct kept_source source_of(struct span key, int value_type, PyObject *packed)
{
    return (struct kept_source){key, span_of(PyBytes_AS_STRING(packed), (size_t)PyBytes_GET_SIZE(packed)),
                                (uint8_t)value_type};
}

static PyObject *hit_of_packed(struct native_node *native, const struct joined_name *name,
                               const struct joined_found *found, struct kept_reader reader)
{
    struct kept_source source = source_of(name->key, found->value_type, found->object);
    bool gains = kept_is_worthwhile(source.value_type, source.bytes.bytes, reader);
    /* The watcher needs the packed bytes at each hit. */
    bool is_watched = gains && source.value_type != PEERAGE_STR && kept_is_watched(reader);

    node_hold(native);          /* decoding may run code that closes the node */
    PyObject *value = gains && found->is_first_hit && !is_watched ? unpack_copy(native->p, name, &source, reader)
                                                                  : decode_copy(&source, found->object, reader);
    node_leave(native);
    if (value && is_watched && !kept_tell_watcher(&source, reader, value))
        Py_CLEAR(value);
    return value;
}

PyObject *joined_value(struct native_node *native, struct span key, struct span manifest, struct kept_reader reader)
{
    struct joined_name name = {key, manifest, reader.is_readonly};
    struct joined_found found = joined_hits_find(native->p, &name, kept_retain);
    PyObject *object = found.object, *value = NULL;

    if (!object)
        return NULL;
    if (PyBytes_CheckExact(object))
        value = hit_of_packed(native, &name, &found, reader);
    else if (found.value_type == PEERAGE_STR ||
             ((found.value_type != PEERAGE_PICKLE || reader.may_unpickle) && !kept_is_watched(reader) && kept_holds(object)))
        value = kept_hit(object);
    Py_DECREF(object);
    return value;
}

/* keep_joined(key, the manifest's bytes, stem, count of pieces, value type, the joined bytes, reading) -> the value */
PyObject *joined_keep(struct node_object *self, PyObject *args)
{
    const char *key, *manifest, *stem;
    Py_ssize_t key_bytes, manifest_bytes, stem_bytes;
    struct joined_pieces pieces;
    PyObject *packed;
    unsigned reading;

    if (!PyArg_ParseTuple(args, "y#y#y#IbSI", &key, &key_bytes, &manifest, &manifest_bytes, &stem, &stem_bytes,
                          &pieces.count, &pieces.value_type, &packed, &reading))
        return NULL;
    struct native_node *native = node_enter(self);
    if (!native)
        return NULL;
    struct kept_reader reader = kept_search_for(reading).reader;
    struct joined_name name = {span_of(key, (size_t)key_bytes), span_of(manifest, (size_t)manifest_bytes), reader.is_readonly};
    struct kept_source source = source_of(name.key, pieces.value_type, packed);
    pieces.stem = span_of(stem, (size_t)stem_bytes);
    bool is_taken = joined_hits_add(native->p, &name, &pieces, Py_NewRef(packed), sizeof(PyBytesObject) + source.bytes.bytes);
    if (!is_taken)
        Py_DECREF(packed);
    /* A template costs more than decoding, so it waits for a hit. What needs none is unpacked at once. */
    bool unpacks = is_taken && (reader.is_readonly || source.value_type == PEERAGE_STR);
    PyObject *value = unpacks ? joined_value(native, name.key, name.manifest, reader) : NULL;
    if (!value && !PyErr_Occurred() && (is_taken || kept_report_too_large(&source, reader)))
        value = decode_copy(&source, packed, reader);
    node_leave(native);
    release_check();            /* release the copies that the new one has displaced */
    return value;
}

/* take_due_copies() -> [Manifest] whose pieces must be read again */
PyObject *joined_take_all_due(struct node_object *self, PyObject *unused)
{
    uint8_t at[STORE_INLINE_BYTES_MAX];
    struct native_node *native = node_enter(self);
    size_t bytes;

    (void)unused;
    if (!native)
        return NULL;
    PyObject *out = PyList_New(0);
    while (out && (bytes = joined_hits_take_due(native->p, at))) {
        PyObject *manifest = manifest_new(at, bytes);
        if (!manifest || PyList_Append(out, manifest) < 0)
            Py_CLEAR(out);
        Py_XDECREF(manifest);
    }
    node_leave(native);
    release_check();
    return out;
}
