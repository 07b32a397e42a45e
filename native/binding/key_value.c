/* See key_value.h. Nothing is remembered of an object, so a record that changes gets another key.
 *
 * The functions here return false to give up, with or without an exception. A __cache_key__() may change any object
 * and let other threads run, so they hold a reference to each member that they write.
 */
#include "key_value.h"

#include <datetime.h>

#include "core/base/bytes.h"
#include "frozendict.h"

#define DEPTH_MAX 16u
#define SORTED_MAX 64           /* members of a set or dict that are sorted on the stack */

static struct {
    PyObject *cache_key, *name, *integer, *isoformat, *key;
} attribute;
static PyObject *zoneinfo, *sixty_four;

int key_value_start(void)
{
    attribute.cache_key = PyUnicode_InternFromString("__cache_key__");
    attribute.name = PyUnicode_InternFromString("_name_");
    attribute.integer = PyUnicode_InternFromString("int");
    attribute.isoformat = PyUnicode_InternFromString("isoformat");
    attribute.key = PyUnicode_InternFromString("key");
    sixty_four = PyLong_FromLong(64);
    zoneinfo = PyErr_Occurred() ? NULL : module_attribute("zoneinfo", "ZoneInfo");
    if (zoneinfo)
        PyDateTime_IMPORT;
    return PyDateTimeAPI ? 0 : -1;
}

/* Scalars. */

static bool escapes(uint8_t c)
{
    return c < 0x21 || c == 0x7f || c == '%' || c == '/' || c == ':' || c == '=' ||
           c == '(' || c == ')' || c == ',';
}

static void put_escaped(struct key_buffer *w, struct span text)
{
    static const char hex[] = "0123456789ABCDEF";
    size_t from = 0;

    for (size_t i = 0; i < text.bytes; i++) {
        uint8_t c = text.at[i];
        if (!escapes(c))
            continue;
        key_put_span(w, span_of(text.at + from, i - from));
        key_put_u8(w, '%');
        key_put_u8(w, (uint8_t)hex[c >> 4]);
        key_put_u8(w, (uint8_t)hex[c & 15]);
        from = i + 1;
    }
    key_put_span(w, span_of(text.at + from, text.bytes - from));
}

static void put_int(struct key_buffer *w, long long value)
{
    uint8_t digits[20];
    size_t at = sizeof digits;
    uint64_t rest = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;

    do {
        digits[--at] = (uint8_t)('0' + rest % 10);
        rest /= 10;
    } while (rest);
    key_put_u8(w, 'i');
    if (value < 0)
        key_put_u8(w, '-');
    key_put_span(w, span_of(digits + at, sizeof digits - at));
}

static struct span span_of_bytes(PyObject *bytes)
{
    return span_of(PyBytes_AS_STRING(bytes), (size_t)PyBytes_GET_SIZE(bytes));
}

/* Write a long text from a temporary encoding. The one of PyUnicode_AsUTF8AndSize would live as long as the text. */
static bool put_encoded(struct key_buffer *w, PyObject *text)
{
    PyObject *utf8 = PyUnicode_AsUTF8String(text);

    if (!utf8) {
        PyErr_Clear();          /* lone surrogates */
        return false;
    }
    put_escaped(w, span_of_bytes(utf8));
    Py_DECREF(utf8);
    return true;
}

static bool put_text(struct key_buffer *w, uint8_t letter, PyObject *text)
{
    Py_ssize_t bytes;

    if (!PyUnicode_CheckExact(text) || !key_buffer_reserve(w, (size_t)PyUnicode_GET_LENGTH(text)))
        return false;
    key_put_u8(w, letter);
    if (PyUnicode_GET_LENGTH(text) > KEY_MAX && !PyUnicode_IS_ASCII(text))
        return put_encoded(w, text);
    const char *utf8 = PyUnicode_AsUTF8AndSize(text, &bytes);
    if (!utf8) {
        PyErr_Clear();          /* lone surrogates */
        return false;
    }
    put_escaped(w, span_of(utf8, (size_t)bytes));
    return true;
}

/* Write a text and release it. It may be NULL, which fails. */
static bool put_new_text(struct key_buffer *w, uint8_t letter, PyObject *text)
{
    bool is_written = text && put_text(w, letter, text);

    Py_XDECREF(text);
    return is_written;
}

static bool put_hex(struct key_buffer *w, uint8_t letter, struct span bytes)
{
    static const uint8_t digits[] = "0123456789abcdef";

    key_put_u8(w, letter);
    if (!key_buffer_reserve(w, 2 * bytes.bytes))
        return false;
    uint8_t *to = w->at;
    for (size_t i = 0; i < bytes.bytes; i++) {
        *to++ = digits[bytes.at[i] >> 4];
        *to++ = digits[bytes.at[i] & 15];
    }
    w->at = to;
    return true;
}

static bool put_uuid(struct key_buffer *w, PyObject *value)
{
    PyObject *number = PyObject_GetAttr(value, attribute.integer);
    PyObject *high = number && PyLong_CheckExact(number) ? PyNumber_Rshift(number, sixty_four) : NULL;
    bool is_written = false;

    if (high) {
        uint64_t low = PyLong_AsUnsignedLongLongMask(number);
        uint8_t bytes[16] = {0};
        struct writer halves = writer_of(bytes, sizeof bytes);
        put_u64(&halves, PyLong_AsUnsignedLongLong(high));
        put_u64(&halves, low);
        is_written = !PyErr_Occurred() && put_hex(w, 'u', span_of(bytes, sizeof bytes));
    }
    Py_XDECREF(number);
    Py_XDECREF(high);
    return is_written;
}

static void put_two_digits(struct key_buffer *w, int number)
{
    key_put_u8(w, (uint8_t)('0' + number / 10));
    key_put_u8(w, (uint8_t)('0' + number % 10));
}

static bool put_date(struct key_buffer *w, PyObject *value)
{
    key_put_u8(w, 'D');
    put_two_digits(w, PyDateTime_GET_YEAR(value) / 100);
    put_two_digits(w, PyDateTime_GET_YEAR(value) % 100);
    key_put_u8(w, '-');
    put_two_digits(w, PyDateTime_GET_MONTH(value));
    key_put_u8(w, '-');
    put_two_digits(w, PyDateTime_GET_DAY(value));
    return true;
}

static bool put_zone_name(struct key_buffer *w, PyObject *zone)
{
    if (zone == Py_None || Py_IS_TYPE(zone, Py_TYPE(PyDateTime_TimeZone_UTC)))
        return true;
    PyObject *name = (PyObject *)Py_TYPE(zone) == zoneinfo ? PyObject_GetAttr(zone, attribute.key) : NULL;
    bool is_written = name && put_text(w, '[', name) && PyUnicode_GET_LENGTH(name) > 0;
    key_put_u8(w, ']');
    Py_XDECREF(name);
    return is_written;
}

static bool put_moment(struct key_buffer *w, uint8_t letter, PyObject *value, PyObject *zone)
{
    return put_new_text(w, letter, PyObject_CallMethodNoArgs(value, attribute.isoformat)) && put_zone_name(w, zone);
}

/* Containers. */

static bool put_any(struct key_buffer *w, PyObject *value, unsigned depth);

/* Write a member of a container and release it. It may be NULL, which fails. `depth` is that of the container. */
static bool put_member(struct key_buffer *w, PyObject *member, unsigned depth)
{
    bool is_written = member && depth < DEPTH_MAX && put_any(w, member, depth + 1) && !w->failed;

    Py_XDECREF(member);
    return is_written;
}

static bool put_row(struct key_buffer *w, PyObject *given, unsigned depth)
{
    PyObject *row = lock_steady(given);
    bool is_written = row;

    if (PyList_CheckExact(given))
        key_put_u8(w, 'l');
    key_put_u8(w, '(');
    for (Py_ssize_t i = 0; is_written && i < PySequence_Fast_GET_SIZE(row); i++) {
        if (i)
            key_put_u8(w, ',');
        is_written = put_member(w, Py_NewRef(PySequence_Fast_GET_ITEM(row, i)), depth);
    }
    key_put_u8(w, ')');
    Py_XDECREF(row);
    return is_written;
}

static int compare_texts(const void *left, const void *right)
{
    const struct span *a = left, *b = right;
    int order = memcmp(a->at, b->at, min_size(a->bytes, b->bytes));

    return order ? order : (a->bytes > b->bytes) - (a->bytes < b->bytes);
}

/* Write the members of a set, or the items of a dict, without commas between them. `texts` gets the text of each. */
static bool put_unsorted(struct key_buffer *w, PyObject *list, bool are_items, struct span *texts, unsigned depth)
{
    Py_ssize_t count = PyList_GET_SIZE(list);

    for (Py_ssize_t i = 0; i < count; i++) {
        PyObject *member = PyList_GET_ITEM(list, i);
        size_t from = key_buffer_bytes(w);
        if (are_items) {
            if (!put_member(w, Py_NewRef(PyTuple_GET_ITEM(member, 0)), depth))
                return false;
            key_put_u8(w, ',');
            member = PyTuple_GET_ITEM(member, 1);
        }
        if (!put_member(w, Py_NewRef(member), depth))
            return false;
        texts[i].bytes = key_buffer_bytes(w) - from;
    }
    const uint8_t *at = w->begin;       /* the buffer moves no more */
    for (Py_ssize_t i = 0; i < count; i++) {
        texts[i].at = at;
        at += texts[i].bytes;
    }
    return true;
}

/* Write the members of a set, or for the letters 'm' and 'M' the items of a dict, in the order of their texts.
 * It releases the list, which may be NULL. */
static bool put_sorted(struct key_buffer *w, uint8_t letter, PyObject *list, unsigned depth)
{
    if (!list)
        return false;
    uint8_t room[KEY_MAX];
    struct key_buffer unsorted = key_buffer_in(room, w->may_grow);
    size_t count = (size_t)PyList_GET_SIZE(list);
    struct span few[SORTED_MAX];
    struct span *texts = count <= SORTED_MAX ? few : PyMem_New(struct span, count);
    bool is_written = texts && put_unsorted(&unsorted, list, letter == 'm' || letter == 'M', texts, depth);

    if (is_written) {
        qsort(texts, count, sizeof *texts, compare_texts);
        key_put_u8(w, letter);
        key_put_u8(w, '(');
        for (size_t i = 0; i < count; i++) {
            if (i)
                key_put_u8(w, ',');
            key_put_span(w, texts[i]);
        }
        key_put_u8(w, ')');
    }
    w->failed |= unsorted.failed;
    if (texts != few)
        PyMem_Free(texts);
    key_buffer_deinit(&unsorted);
    Py_DECREF(list);
    return is_written;
}

/* Return whether a set or dict of this size is worth listing. Each member takes at least two bytes. */
static bool may_sort(struct key_buffer *w, Py_ssize_t count)
{
    return count <= SORTED_MAX || (key_buffer_reserve(w, 2 * (size_t)count) && w->may_grow);
}

/* Objects, by the plan of their class. */

static bool put_enum(struct key_buffer *w, const struct key_plan *plan, PyObject *value)
{
    PyObject *name = PyObject_GenericGetAttr(value, attribute.name);
    bool is_written = name && put_text(w, 's', name) &&
                      (plan->form == KEY_FORM_FLAG || PyDict_GetItemWithError(plan->members, name) == value);

    Py_XDECREF(name);
    return is_written;
}

static bool are_empty(PyObject *record, PyObject *names)
{
    bool is_empty = true;

    for (Py_ssize_t i = 0; is_empty && i < PyTuple_GET_SIZE(names); i++) {
        PyObject *held = PyObject_GenericGetAttr(record, PyTuple_GET_ITEM(names, i));
        is_empty = held && (held == Py_None || (PyDict_CheckExact(held) && PyDict_GET_SIZE(held) == 0));
        Py_XDECREF(held);
    }
    return is_empty;
}

static bool put_fields(struct key_buffer *w, PyObject *fields, PyObject *record, PyObject *dict, unsigned depth)
{
    key_put_span(w, span_of("m(", 2));
    for (Py_ssize_t i = 0; i < PyTuple_GET_SIZE(fields); i++) {
        PyObject *field = PyTuple_GET_ITEM(fields, i), *name = PyTuple_GET_ITEM(field, 1);
        if (i)
            key_put_u8(w, ',');
        key_put_span(w, span_of_bytes(PyTuple_GET_ITEM(field, 0)));
        PyObject *held = dict && PyTuple_GET_ITEM(field, 2) == Py_True ? lock_dict_item(dict, name)
                                                                       : PyObject_GenericGetAttr(record, name);
        if (!put_member(w, held, depth))
            return false;
    }
    key_put_u8(w, ')');
    return true;
}

/* Write a record that has only its fields. That is so if its __dict__ has the planned size and all planned fields. */
static bool put_record(struct key_buffer *w, const struct key_plan *plan, PyObject *record, unsigned depth)
{
    PyObject *dict = plan->dict_size < 0 ? NULL : PyObject_GenericGetDict(record, NULL);
    bool fits = plan->dict_size < 0 || (dict && PyDict_CheckExact(dict) && PyDict_GET_SIZE(dict) == plan->dict_size);
    bool is_written = fits && are_empty(record, plan->empty) && put_fields(w, plan->fields, record, dict, depth);

    Py_XDECREF(dict);
    return is_written;
}

static bool put_object(struct key_buffer *w, const struct key_plan *plan, PyObject *value, unsigned depth)
{
    key_put_u8(w, 'o');
    key_put_span(w, span_of_bytes(plan->text));
    key_put_u8(w, '=');
    switch (plan->form) {
    case KEY_FORM_DECLARED:
        return put_member(w, PyObject_CallMethodNoArgs(value, attribute.cache_key), depth);
    case KEY_FORM_ENUM: case KEY_FORM_FLAG:
        return put_enum(w, plan, value);
    case KEY_FORM_RECORD:
        return put_record(w, plan, value, depth);
    default:
        return false;
    }
}

static bool put_class(struct key_buffer *w, const struct key_plan *plan)
{
    key_put_span(w, span_of("C=", 2));
    key_put_span(w, span_of_bytes(plan->text));
    return true;
}

static bool put_planned(struct key_buffer *w, PyObject *value, unsigned depth)
{
    const struct key_plan *plan;
    bool is_class = PyType_Check(value);
    PyObject *type = Py_NewRef(is_class ? value : (PyObject *)Py_TYPE(value));
    PyObject *kept = key_plans_find((PyTypeObject *)type, &plan);
    bool is_written = kept && (is_class ? put_class(w, plan) : put_object(w, plan, value, depth));

    Py_XDECREF(kept);
    Py_DECREF(type);
    return is_written;
}

/* Any value. */

static bool put_any(struct key_buffer *w, PyObject *value, unsigned depth)
{
    PyTypeObject *type = Py_TYPE(value);

    if (type == &PyUnicode_Type)
        return put_text(w, 's', value);
    if (type == &PyLong_Type) {
        int overflow;
        put_int(w, PyLong_AsLongLongAndOverflow(value, &overflow));
        return !overflow;
    }
    if (value == Py_None || type == &PyBool_Type) {
        key_put_u8(w, value == Py_None ? 'n' : value == Py_True ? 't' : 'f');
        return true;
    }
    if (type == &PyTuple_Type || type == &PyList_Type)
        return put_row(w, value, depth);
    if (type == &PyDict_Type || frozendict_is_exactly(value))
        return may_sort(w, PyDict_GET_SIZE(value)) &&
               put_sorted(w, type == &PyDict_Type ? 'm' : 'M', PyDict_Items(value), depth);
    if (PyAnySet_CheckExact(value))
        return may_sort(w, PySet_GET_SIZE(value)) &&
               put_sorted(w, type == &PySet_Type ? 'S' : 'F', PySequence_List(value), depth);
    if ((PyObject *)type == state.uuid)
        return put_uuid(w, value);
    if (type == PyDateTimeAPI->DateType)
        return put_date(w, value);
    if (type == PyDateTimeAPI->DateTimeType)
        return put_moment(w, 'T', value, PyDateTime_DATE_GET_TZINFO(value));
    if (type == PyDateTimeAPI->TimeType)
        return put_moment(w, 'H', value, PyDateTime_TIME_GET_TZINFO(value));
    if (type == &PyFloat_Type)
        return put_new_text(w, 'd', PyObject_Repr(value));
    if ((PyObject *)type == state.decimal)
        return put_new_text(w, 'c', PyObject_Str(value));
    if (type == &PyBytes_Type)
        return put_hex(w, 'b', span_of_bytes(value));
    return put_planned(w, value, depth);
}

bool key_value_write(struct key_buffer *w, PyObject *value)
{
    size_t from = key_buffer_bytes(w);

    if (w->failed)
        return false;
    if (put_any(w, value, 0) && !w->failed)
        return true;
    w->at = w->begin + from;
    /* After these errors, such as from a slot without a value, Python writes the value or says what is wrong. */
    if (PyErr_ExceptionMatches(PyExc_AttributeError) || PyErr_ExceptionMatches(PyExc_TypeError) ||
        PyErr_ExceptionMatches(PyExc_OverflowError) || PyErr_ExceptionMatches(PyExc_RecursionError))
        PyErr_Clear();
    return false;
}

static PyObject *text_of(PyObject *value, bool may_grow)
{
    uint8_t room[KEY_MAX];
    struct key_buffer w = key_buffer_in(room, may_grow);
    PyObject *text = NULL;

    if (key_value_write(&w, value))
        text = PyBytes_FromStringAndSize((const char *)w.begin, (Py_ssize_t)key_buffer_bytes(&w));
    else if (!PyErr_Occurred())
        text = Py_NewRef(Py_None);
    key_buffer_deinit(&w);
    return text;
}

PyObject *key_value_text(PyObject *module, PyObject *value)
{
    (void)module;
    return text_of(value, false);
}

PyObject *key_value_long_text(PyObject *module, PyObject *value)
{
    (void)module;
    return text_of(value, true);
}
