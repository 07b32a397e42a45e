/* Reads the request of a hook, and finds its front and its role (see http_driver.h). */
#include "http_driver.h"

#include "core/http/inference.h"
#include "core/http/paths.h"

/* The description. */

static enum http_method method_of(PyObject *text)
{
    static const char *const names[] = {[HTTP_GET] = "GET", [HTTP_HEAD] = "HEAD", [HTTP_POST] = "POST"};
    enum http_method method = HTTP_GET;

    while (method < HTTP_OTHER_METHOD && PyUnicode_CompareWithASCIIString(text, names[method]))
        method++;
    return method;
}

static bool split_url(struct driver *x)
{
    struct http_target plain;
    PyObject *origin, *path;

    if (!http_lend_text(&x->loan, x->held.url, &x->request.address.url))
        return false;
    if (http_split_plain_url(x->request.address.url, &plain)) {
        x->path = plain.path;
        x->held.origin = http_text_of(plain.origin);
        return x->held.origin;
    }
    PyObject *target = http_loan_keep(&x->loan, PyObject_CallMethod((PyObject *)x, "target_of", "(O)", x->held.url));
    if (!target || !PyArg_ParseTuple(target, "UU", &origin, &path))
        return false;
    x->held.origin = Py_NewRef(origin);
    return http_lend_text(&x->loan, path, &x->path);
}

/* describe(method, url, headers, body or None, is_utf_8=False) */
PyObject *driver_describe(struct driver *x, PyObject *const *args, Py_ssize_t count)
{
    struct http_headers headers;

    if (x->held.url || count < 4 || count > 5 || !PyUnicode_Check(args[0]) || !PyUnicode_Check(args[1]) ||
        (args[3] != Py_None && !PyBytes_Check(args[3])))
        return PyErr_Format(PyExc_TypeError, "a call is described once; pass a method, a URL, headers, and bytes or None");
    x->held.method = Py_NewRef(args[0]);
    x->held.url = Py_NewRef(args[1]);
    x->held.body = Py_NewRef(args[3]);
    x->is_utf_8 = count > 4 && args[4] == Py_True;
    x->can_read_ahead = x->can_flow = true;
    x->request.method = method_of(args[0]);
    x->request.is_streamed = args[3] == Py_None;
    if (!split_url(x) || !http_lend_address(&x->loan, x->held.origin, x->held.url, &x->request) ||
        !http_lend_headers_as(&x->loan, args[2], x->is_utf_8 ? HTTP_LOWERED | HTTP_IN_UTF_8 : HTTP_LOWERED, &headers))
        return NULL;
    http_head_init(&x->request.head, headers, &x->loan.arena);
    if (!driver_has_memory(x))
        return NULL;
    x->phase = DRIVER_DESCRIBED;
    Py_RETURN_NONE;
}

/* What is read on demand. */

PyObject *driver_route(struct driver *x)
{
    if (x->held.route)
        return x->held.route;
    PyObject *route = CALL_PLAIN(x, read_route);
    if (route && (!PyTuple_Check(route) || PyTuple_GET_SIZE(route) != ROUTE_ITEMS))
        Py_SETREF(route, PyErr_Format(PyExc_TypeError, "read_route has returned the wrong type; return a Route"));
    Py_XSETREF(x->held.route, route);
    return route;
}

/* Return the model name in the request's body, or None. A visitor may have chosen that name. */
static PyObject *model_in_body(struct driver *x)
{
    const struct http_head *head = &x->request.head;
    bool is_form = text_is(text_until(head->value[HTTP_CONTENT_TYPE], strlen("multipart/")), TEXT("multipart/"));
    PyObject *body = head->value[HTTP_CONTENT_ENCODING].bytes ? PyObject_CallMethod((PyObject *)x, "decoded_body", NULL) : Py_NewRef(x->held.body);
    PyObject *model = NULL;
    struct span text;

    if (body && PyArg_Parse(body, "y#", &text.at, &text.bytes)) {
        struct span name = is_form ? http_model_in_form(text) : http_model_in_json(text);
        if (!name.bytes)
            model = Py_NewRef(Py_None);
        else if (is_form || text_find(name, TEXT("\\")) == TEXT_NOWHERE)
            model = PyUnicode_DecodeUTF8((const char *)name.at, (Py_ssize_t)name.bytes, NULL);
        else
            model = PyObject_CallMethod((PyObject *)x, "unescaped", "(N)", http_bytes_of(name));
    }
    Py_XDECREF(body);
    return driver_catches(PyExc_ValueError) ? Py_NewRef(Py_None) : model;
}

PyObject *driver_model(struct driver *x)
{
    if (x->request.method != HTTP_POST)
        return Py_None;
    if (!x->held.model) {
        struct span name = http_model_in_path(x->path, x->request.is_streamed);
        bool may_name_it = !x->request.is_streamed && PyBytes_GET_SIZE(x->held.body) && http_is_inference(x->path);
        x->held.model = name.bytes ? http_text_of(name) : may_name_it ? model_in_body(x) : Py_NewRef(Py_None);
    }
    return x->held.model;
}

bool driver_know_timeouts(struct driver *x)
{
    if (x->knows_timeouts)
        return true;
    PyObject *given = PyObject_GetAttr((PyObject *)x, http_state.timeouts_s), *timeouts = given ? PySequence_Tuple(given) : NULL;
    PyObject *unlimited_s = timeouts ? PyObject_GetAttr((PyObject *)x, http_state.unlimited_wait_s) : NULL;
    x->patience.all_s = 0;
    if (unlimited_s)
        x->patience.unlimited_s = PyFloat_AsDouble(unlimited_s);
    for (Py_ssize_t i = 0; !PyErr_Occurred() && timeouts && i < PyTuple_GET_SIZE(timeouts); i++) {
        double timeout_s = PyTuple_GET_ITEM(timeouts, i) == Py_None ? 0 : PyFloat_AsDouble(PyTuple_GET_ITEM(timeouts, i));
        x->patience.all_s += timeout_s;
        if (i == 0)
            x->patience.read_s = timeout_s;
    }
    Py_XDECREF(unlimited_s);
    Py_XDECREF(timeouts);
    Py_XDECREF(given);
    x->knows_timeouts = !PyErr_Occurred();
    return x->knows_timeouts;
}

bool driver_know_unshared(struct driver *x)
{
    struct front *front = driver_front(x);
    PyObject *reason = lock_dict_item(front->unshared, x->held.origin);

    x->request.unshared = HTTP_DETAIL_NONE;
    if (!reason)
        return !PyErr_Occurred();
    if (!PyUnicode_Check(reason) || PyUnicode_CompareWithASCIIString(reason, http_detail_name(HTTP_DETAIL_LOGIN)))
        x->request.unshared = HTTP_DETAIL_CHANGED_REQUEST;
    else if (!front->has_identity)
        x->request.unshared = HTTP_DETAIL_LOGIN;
    Py_DECREF(reason);
    return true;
}

/* Finding the request's role. For a read, the functions that decide it return 1 and set its terms. */

static int ask_front(struct front *front, const char *name, PyObject *argument)
{
    return driver_truth(PyObject_CallMethod((PyObject *)front, name, "(O)", argument));
}

static int terms_by_function(struct driver *x, struct front *front)
{
    PyObject *ttl_s = PyObject_CallMethod((PyObject *)front, "ttl_by_function", "(O)", x);
    struct http_pattern named = {.has_ttl = ttl_s != Py_None};

    if (ttl_s && named.has_ttl)
        named.ttl_s = PyFloat_AsDouble(ttl_s);
    Py_XDECREF(ttl_s);
    x->request.terms = http_terms_of(&front->lifetimes, &named);
    return PyErr_Occurred() ? -1 : named.has_ttl || x->request.method != HTTP_POST;
}

/* The log counts the first POSTs that no pattern fits. */
static int note_unfitted_post(struct driver *x, struct front *front)
{
    if (atomic_load(&front->has_counted_posts))
        return 0;
    int counts_more = driver_truth(PyObject_CallMethod((PyObject *)front, "note_unfitted_post", "(N)", http_text_of(x->path)));
    if (counts_more == 0)
        atomic_store(&front->has_counted_posts, true);
    return counts_more < 0 ? -1 : 0;
}

static int terms_by_patterns(struct driver *x, struct front *front)
{
    bool is_post = x->request.method == HTTP_POST;
    const struct http_pattern *pattern = http_first_fitting(&front->lifetimes, is_post, x->path);

    x->request.terms = http_terms_of(&front->lifetimes, pattern);
    if (pattern && !atomic_load(&front->has_fitted)) {
        if (driver_truth(PyObject_CallMethod((PyObject *)front, "note_fitted", NULL)) < 0)
            return -1;
        atomic_store(&front->has_fitted, true);
    }
    if (is_post && pattern)
        return driver_truth(PyObject_CallMethod((PyObject *)front, "only_reads", "On", x, (Py_ssize_t)(pattern - front->lifetimes.patterns)));
    if (is_post)
        return note_unfitted_post(x, front);
    int may_write = http_url_may_write(x->request.address.url) ? ask_front(front, "url_may_write", x->held.url) : 0;
    if (may_write) {
        x->request.terms.has_ttl = true;
        x->request.terms.ttl_s = 0;
    }
    return may_write < 0 ? -1 : 1;
}

static int reads_in(struct driver *x, struct front *front)
{
    if (!front->node || x->request.method == HTTP_OTHER_METHOD)
        return 0;
    int reads = front->has_ttl_function ? terms_by_function(x, front) : terms_by_patterns(x, front);
    return reads > 0 && x->request.method == HTTP_POST && http_forbids_caching(&x->request.terms) ? 0 : reads;
}

static bool prepare_read(struct driver *x)
{
    struct http_request *request = &x->request;
    struct front *front = driver_front(x);
    PyObject *route = driver_route(x), *model = route ? driver_model(x) : NULL, *bypassing;
    int is_hidden = model ? PyObject_IsTrue(PyTuple_GET_ITEM(route, ROUTE_HIDDEN_BY)) : -1;

    if (is_hidden < 0 || !driver_know_unshared(x) || PyContextVar_Get(state.bypassing, NULL, &bypassing) < 0)
        return false;
    request->is_bypassing = bypassing == Py_True;
    Py_XDECREF(bypassing);
    request->role = HTTP_ROLE_READ;
    request->options = front->options;
    request->is_hidden = is_hidden && !front->has_identity;
    if (request->method == HTTP_HEAD || request->served_heads->has_sizeless)
        request->address.began_at = driver_clock(http_state.time);
    x->paths[x->path_count++] = x->path;
    if (request->method == HTTP_POST && model == Py_None)       /* a write to the path that it searches invalidates it too */
        x->paths[x->path_count++] = http_searched_path(x->path);
    return true;
}

static bool is_safe(const struct driver *x)
{
    return x->request.method == HTTP_GET || x->request.method == HTTP_HEAD ||
           PyUnicode_CompareWithASCIIString(x->held.method, "OPTIONS") == 0 || PyUnicode_CompareWithASCIIString(x->held.method, "TRACE") == 0;
}

static bool may_cache_get(const struct driver *x, const struct front *front)
{
    return front->has_ttl_function || http_may_cache_get(&front->lifetimes, x->path);
}

/* Return whether a request other than a read may change cached responses. A request to a model changes nothing, but a
 * site's own /api/messages may look like one. */
static int invalidates(struct driver *x, const struct front *first, const struct front *last)
{
    PyObject *model = driver_model(x);

    if (!model)
        return -1;
    if (is_safe(x) || (model != Py_None && !may_cache_get(x, first) && !may_cache_get(x, last)))
        return 0;
    return driver_front(x)->node ? 1 : driver_truth(PyObject_CallMethod(x->held.cover, "fleets_of", "(O)", x->held.url));
}

static struct front *front_in(PyObject *cover, bool is_last)
{
    PyObject *shields = PyTuple_Check(cover) && PyTuple_GET_SIZE(cover) == COVER_ITEMS ? PyTuple_GET_ITEM(cover, COVER_SHIELDS) : Py_None;
    Py_ssize_t count = PyTuple_Check(shields) ? PyTuple_GET_SIZE(shields) : 0;
    PyObject *front = count ? PyTuple_GET_ITEM(shields, is_last ? count - 1 : 0) : Py_None;

    if (PyObject_TypeCheck(front, http_state.front_type) && ((struct front *)front)->steps_type && PyDict_Check(PyTuple_GET_ITEM(cover, COVER_TURNS)))
        return (struct front *)front;
    PyErr_SetString(PyExc_TypeError, "the cover has the wrong type; pass a Cover with a shield");
    return NULL;
}

/* A *cover* lists a request's shields: the client's, the named origin's, or both. The first cache answers a read. */
bool driver_sort(struct driver *x)
{
    struct front *first = front_in(x->held.cover, false), *last = first ? front_in(x->held.cover, true) : NULL;

    if (!last || (http_is_login(&x->request.head) && ask_front(first, "note_login", x->held.origin) < 0))
        return false;
    struct front *front = first->node ? first : last;
    int reads = reads_in(x, front);
    if (reads == 0 && x->request.method == HTTP_POST && front != last && last->node) {
        front = last;
        reads = reads_in(x, front);
    }
    x->held.front = Py_NewRef(front);
    if (reads < 0 || (front->node && !(x->held.site = CALL_METHOD(front, site_of, x->held.origin))))
        return false;
    if (reads)
        return prepare_read(x);
    int writes = invalidates(x, first, last);
    x->request.role = front->node ? HTTP_ROLE_OTHER : HTTP_ROLE_UNCACHED;
    x->request.invalidates = writes > 0;
    return writes >= 0;
}
