/* The types Ticket and Blocks, and the module's functions for throttles.
 *
 * Blocks is the base class of peerage.Throttle. Its __exit__ is native, because a signal handler could raise at the
 * first line of a Python method, and the slot would then stay taken.
 *
 * Only the ticket of a trial can close a circuit breaker, so a with statement gives back the ticket that its own frame
 * has taken. An exit from another frame, as by an ExitStack, gives back the newest one. The ticket of a *slot* belongs to
 * no statement: its caller keeps it, and passes it to _correct and _give_back.
 */
#include "throttles.h"

#include <frameobject.h>

#include "shell/system/clock.h"

struct ticket_object {
    PyObject_HEAD
    struct native_node *node;
    struct throttle_ticket *native;     /* NULL once the ticket has been given back */
    /* The frame of the ticket's with statement. The pointer is only compared, since the ticket holds no reference. */
    const void *frame;
    uint32_t real_cost;
    bool is_slot;
    bool has_entered;
    struct list of_running;             /* links the ticket into `running_tickets` while its block runs */
    struct block_origin {
        PyObject *name;                 /* a bytes object */
        PyCodeObject *code;             /* NULL if the code is unknown, as for a slot */
        int offset;                     /* the offset of the with statement in `code` */
        uint64_t began_ms;
    } origin;
};

struct blocks_object {
    PyObject_HEAD
    PyObject *arguments;        /* the constructor's arguments, from which the next three fields borrow */
    struct node_object *node;
    PyObject *name;
    struct throttle_request request;
    PyObject *running;          /* the running blocks' tickets, in a list; each also holds a reference to this object */
};

static PyTypeObject *ticket_type;
static struct list running_tickets = {&running_tickets, &running_tickets};      /* of all nodes, the oldest first */

/* Tickets. A forked child does not use the tickets that it has inherited, because they stay its parent's. */

static bool is_usable(const struct ticket_object *ticket)
{
    return ticket->native && ticket->node->fork_count == peerage_fork_count;
}

static bool give_back(struct ticket_object *ticket, enum throttle_outcome outcome)
{
    bool is_awaited = is_usable(ticket) && throttling_exit(ticket->node->p, ticket->native, outcome, ticket->real_cost);

    ticket->native = NULL;
    list_remove(&ticket->of_running);
    return is_awaited;
}

static void dealloc_ticket(struct ticket_object *ticket)
{
    PyTypeObject *type = Py_TYPE(ticket);
    struct lock_hold hold;

    lock_enter(&hold);
    give_back(ticket, THROTTLE_ABANDONED);
    if (ticket->node)
        node_leave(ticket->node);
    lock_leave(&hold);
    Py_XDECREF(ticket->origin.name);
    Py_XDECREF(ticket->origin.code);
    type->tp_free(ticket);
    Py_DECREF(type);
}

static struct ticket_object *as_ticket(PyObject *given)
{
    if (Py_IS_TYPE(given, ticket_type))
        return (struct ticket_object *)given;
    PyErr_SetString(PyExc_TypeError, "the argument has the wrong type; pass a Ticket");
    return NULL;
}

/* Blocks. */

/* Blocks(node, name, concurrency, interval_us, burst, failures, rest_ms, wait_ms, quota=0, refill_ms=0, cost=1) */
static int init_blocks(struct blocks_object *self, PyObject *args, PyObject *kwargs)
{
    struct throttle_request r = {.cost = 1};
    struct throttle_limits *limits = &r.limits;
    PyObject *node, *name;

    if (!PyArg_ParseTuple(args, "O!SILIILL|ILI", state.node, &node, &name, &limits->concurrency, &limits->interval_us,
                          &limits->burst, &limits->failures, &limits->rest_ms, &r.wait_ms, &limits->quota,
                          &limits->refill_ms, &r.cost))
        return -1;
    r.name = (struct span){(const uint8_t *)PyBytes_AS_STRING(name), (size_t)PyBytes_GET_SIZE(name)};
    if (kwargs || self->running || !r.name.bytes || r.name.bytes > THROTTLE_NAME_BYTES_MAX ||
        !throttle_limits_are_valid(limits) || r.wait_ms > THROTTLE_TIME_MS_MAX) {
        errors_raise(PEERAGE_E_UNSUPPORTED, NULL);
        return -1;
    }
    self->arguments = Py_NewRef(args);
    self->node = (struct node_object *)node;
    self->name = name;
    self->request = r;
    self->running = PyList_New(0);
    return self->running ? 0 : -1;
}

/* Create a ticket, without registering it with the engine. */
static struct ticket_object *new_ticket(struct blocks_object *self, const struct throttle_request *request)
{
    if (!self->running) {
        errors_raise(PEERAGE_E_UNSUPPORTED, NULL);
        return NULL;
    }
    struct ticket_object *ticket = (struct ticket_object *)ticket_type->tp_alloc(ticket_type, 0);
    if (!ticket)
        return NULL;
    list_init(&ticket->of_running);
    ticket->origin.name = Py_NewRef(self->name);
    ticket->real_cost = request->cost;
    ticket->node = node_enter(self->node);
    if (!ticket->node)
        Py_CLEAR(ticket);
    return ticket;
}

static struct ticket_object *join_queue(struct blocks_object *self, const struct throttle_request *request)
{
    struct ticket_object *ticket = new_ticket(self, request);

    if (!ticket)
        return NULL;
    ticket->native = throttling_enter(ticket->node->p, request);
    if (ticket->native)
        return ticket;
    Py_DECREF(ticket);
    PyErr_NoMemory();
    return NULL;
}

static void note_running(struct ticket_object *ticket)
{
    ticket->has_entered = true;
    ticket->origin.began_ms = clock_coarse_ms();
    list_remove(&ticket->of_running);
    list_add_tail(&running_tickets, &ticket->of_running);
}

/* Return the calling frame of `frame`, or NULL. The reference is borrowed, since a frame lives while it runs. */
static PyFrameObject *caller_of(PyFrameObject *frame)
{
    PyFrameObject *caller = frame ? PyFrame_GetBack(frame) : NULL;

    Py_XDECREF(caller);
    return caller;
}

static bool is_exit_stack(const PyCodeObject *code)
{
    return PyUnicode_CompareWithASCIIString(code->co_name, "enter_context") == 0 ||
           PyUnicode_CompareWithASCIIString(code->co_name, "enter_async_context") == 0;
}

/* Record where the application enters the block. Finding the line number is slower, so Python does that on demand. */
static void note_place(struct block_origin *origin, PyFrameObject *frame)
{
    origin->code = PyFrame_GetCode(frame);
    PyFrameObject *caller = is_exit_stack(origin->code) ? caller_of(frame) : NULL;
    if (caller) {
        frame = caller;
        Py_SETREF(origin->code, PyFrame_GetCode(frame));
    }
#if PY_VERSION_HEX >= 0x030B0000
    origin->offset = PyFrame_GetLasti(frame);
#else
    origin->offset = frame->f_lasti * 2;
#endif
}

/* _enqueue() -> Ticket, for the frame that has called __enter__, or awaits __aenter__ */
static PyObject *enqueue(struct blocks_object *self, PyObject *unused)
{
    struct ticket_object *ticket = join_queue(self, &self->request);

    (void)unused;
    if (!ticket)
        return NULL;
    PyFrameObject *frame = caller_of(PyEval_GetFrame());
    ticket->frame = frame;
    if (frame)
        note_place(&ticket->origin, frame);
    if (PyErr_Occurred())
        Py_CLEAR(ticket);
    return (PyObject *)ticket;
}

/* _enqueue_slot(wait_ms, cost, has_breaker) -> Ticket */
static PyObject *enqueue_slot(struct blocks_object *self, PyObject *args)
{
    struct throttle_request request = self->request;
    int has_breaker;

    if (!PyArg_ParseTuple(args, "LIp", &request.wait_ms, &request.cost, &has_breaker))
        return NULL;
    if (request.wait_ms > THROTTLE_TIME_MS_MAX)
        return errors_raise(PEERAGE_E_UNSUPPORTED, NULL);
    if (!has_breaker)
        request.limits.failures = 0;
    request.may_go_unreported = true;
    struct ticket_object *ticket = join_queue(self, &request);
    if (ticket)
        ticket->is_slot = true;
    return (PyObject *)ticket;
}

/* _pass_slot() -> the Ticket of a slot that has begun, or None, as `throttles_pass` decides */
static PyObject *pass_slot(struct blocks_object *self, PyObject *unused)
{
    struct throttle_request request = self->request;

    (void)unused;
    request.may_go_unreported = true;
    struct ticket_object *ticket = new_ticket(self, &request);
    if (!ticket)
        return NULL;
    ticket->is_slot = true;
    ticket->native = throttling_pass(ticket->node->p, &request);
    if (!ticket->native) {
        Py_DECREF(ticket);
        Py_RETURN_NONE;
    }
    note_running(ticket);
    return (PyObject *)ticket;
}

/* _claim(ticket) -> True if the block has begun, False if it must wait, or (enum throttle_answer, retry_after_ms) */
static PyObject *claim(struct blocks_object *self, PyObject *given)
{
    struct ticket_object *ticket = as_ticket(given);
    struct throttle_verdict verdict = {.answer = THROTTLE_CLOSED};

    if (!ticket)
        return NULL;
    if (self->running && is_usable(ticket) && ticket->node == self->node->native)      /* testing.clean replaces it */
        verdict = throttling_claim(ticket->node->p, ticket->native);
    if (verdict.answer == THROTTLE_PENDING)
        Py_RETURN_FALSE;
    if (verdict.answer != THROTTLE_ENTERED)
        return Py_BuildValue("iL", (int)verdict.answer, (long long)verdict.retry_after_ms);
    if (!ticket->is_slot) {
        if (PyList_Append(self->running, given) < 0)
            return NULL;
        Py_INCREF(self);
    }
    note_running(ticket);
    Py_RETURN_TRUE;
}

/* Return the index of the frame's newest ticket, or else that of the newest of all. */
static Py_ssize_t find_ticket(PyObject *running, const void *frame)
{
    Py_ssize_t newest = PyList_GET_SIZE(running) - 1;

    for (Py_ssize_t at = newest; at >= 0; at--) {
        if (((struct ticket_object *)PyList_GET_ITEM(running, at))->frame == frame)
            return at;
    }
    return newest;
}

/* Remove the ticket of one running block from the list, and return a new reference to it. */
static PyObject *pop_ticket(struct blocks_object *self, const void *frame)
{
    Py_ssize_t count = self->running ? PyList_GET_SIZE(self->running) : 0;

    if (!count)
        return PyErr_Format(PyExc_RuntimeError, "the throttle was left more often than it was entered; use it in a with statement");
    Py_ssize_t at = find_ticket(self->running, frame);
    PyObject *ticket = Py_NewRef(PyList_GET_ITEM(self->running, at));
    if (PyList_SetSlice(self->running, at, at + 1, NULL) < 0)
        Py_CLEAR(ticket);
    else
        Py_DECREF(self);
    return ticket;
}

/* End one running block. Returns whether the caller should wait until the decider knows of that, or -1 on an error. */
static int end_block(struct blocks_object *self, const void *frame, enum throttle_outcome outcome)
{
    PyObject *ticket = pop_ticket(self, frame);

    if (!ticket)
        return -1;
    bool is_awaited = give_back((struct ticket_object *)ticket, outcome);
    Py_DECREF(ticket);
    return is_awaited;
}

/* _give_back(ticket, outcome, can_wait=True) -> whether to wait until the decider knows */
static PyObject *give_back_later(struct blocks_object *self, PyObject *args)
{
    struct ticket_object *ticket;
    unsigned outcome;
    int can_wait = true;

    (void)self;
    if (!PyArg_ParseTuple(args, "O!I|p", ticket_type, &ticket, &outcome, &can_wait))
        return NULL;
    bool is_awaited = give_back(ticket, (enum throttle_outcome)min_u64(outcome, THROTTLE_FAILED));
    if (is_awaited && !can_wait)
        throttling_send(ticket->node->p);
    return PyBool_FromLong(is_awaited && can_wait);
}

/* _correct(cost[, ticket]) -> whether the block runs; it sets the real cost of a slot, or of this object's newest block */
static PyObject *correct_cost(struct blocks_object *self, PyObject *args)
{
    Py_ssize_t count = self->running ? PyList_GET_SIZE(self->running) : 0;
    struct ticket_object *ticket = count ? (struct ticket_object *)PyList_GET_ITEM(self->running, count - 1) : NULL;
    unsigned cost;

    if (!PyArg_ParseTuple(args, "I|O!", &cost, ticket_type, &ticket))
        return NULL;
    if (!ticket || !ticket->native)
        Py_RETURN_FALSE;
    ticket->real_cost = cost;
    Py_RETURN_TRUE;
}

/* _abandon(ticket) gives up a ticket whose block will not run. */
static PyObject *abandon(struct blocks_object *self, PyObject *given)
{
    struct ticket_object *ticket = as_ticket(given);

    if (!ticket)
        return NULL;
    ticket->real_cost = 0;
    if (!ticket->has_entered || ticket->is_slot)
        give_back(ticket, THROTTLE_ABANDONED);
    else if (end_block(self, ticket->frame, THROTTLE_ABANDONED) < 0)
        return NULL;
    Py_RETURN_NONE;
}

/* Return the `enum throttle_outcome` of a block. If asking Python raises, as a signal handler may, end the block and
 * return -1. */
static int judge_block(struct blocks_object *self, PyObject *type, PyObject *error)
{
    PyObject *traceback;

    if (type == Py_None)
        return THROTTLE_SUCCEEDED;
    if (type == PyExc_GeneratorExit)        /* the interpreter may be shutting down */
        return THROTTLE_ABANDONED;
    PyObject *answer = PyObject_CallMethod((PyObject *)self, "_outcome_of", "OO", type, error);
    long outcome = answer ? PyLong_AsLong(answer) : -1;
    Py_XDECREF(answer);
    if (!PyErr_Occurred())
        return (int)min_u64((uint64_t)outcome, THROTTLE_FAILED);
    PyErr_Fetch(&type, &error, &traceback);
    end_block(self, PyEval_GetFrame(), THROTTLE_ABANDONED);
    PyErr_Restore(type, error, traceback);
    return -1;
}

static PyObject *exit_block(struct blocks_object *self, PyObject *args)
{
    PyObject *type, *error, *traceback;

    if (!PyArg_UnpackTuple(args, "__exit__", 3, 3, &type, &error, &traceback))
        return NULL;
    int outcome = judge_block(self, type, error);
    if (outcome < 0)
        return NULL;
    int is_awaited = end_block(self, PyEval_GetFrame(), (enum throttle_outcome)outcome);
    if (is_awaited < 0)
        return NULL;
    return is_awaited ? PyObject_CallMethod((PyObject *)self, "_after_exit", NULL) : Py_NewRef(Py_None);
}

static PyObject *aexit_block(struct blocks_object *self, PyObject *args)
{
    PyObject *type, *error, *traceback;

    if (!PyArg_UnpackTuple(args, "__aexit__", 3, 3, &type, &error, &traceback))
        return NULL;
    int outcome = judge_block(self, type, error);
    if (outcome < 0)
        return NULL;
    if (type != Py_None && type != PyExc_GeneratorExit) {       /* a coroutine that is being closed must not wait */
        PyObject *ticket = pop_ticket(self, PyEval_GetFrame());
        return ticket ? PyObject_CallMethod((PyObject *)self, "_aexit_with_error", "Ni", ticket, outcome) : NULL;
    }
    int is_awaited = end_block(self, PyEval_GetFrame(), (enum throttle_outcome)outcome);
    return is_awaited < 0 ? NULL : PyObject_CallMethod((PyObject *)self, "_after_aexit", "i", is_awaited);
}

/* _pause(ms) -> whether there was room; a negative time resumes */
static PyObject *pause_blocks(struct blocks_object *self, PyObject *ms)
{
    long long pause_ms = PyLong_AsLongLong(ms);

    if (PyErr_Occurred())
        return NULL;
    if (!self->running || pause_ms > THROTTLE_TIME_MS_MAX)
        return errors_raise(PEERAGE_E_UNSUPPORTED, NULL);
    struct native_node *native = node_native(self->node);
    return native ? PyBool_FromLong(throttling_pause(native->p, self->request.name, pause_ms)) : NULL;
}

static int traverse_blocks(struct blocks_object *self, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(self));
    Py_VISIT(self->arguments);
    Py_VISIT(self->running);
    return 0;
}

static void dealloc_blocks(struct blocks_object *self)
{
    PyTypeObject *type = Py_TYPE(self);

    PyObject_GC_UnTrack(self);
    Py_CLEAR(self->running);
    Py_CLEAR(self->arguments);
    type->tp_free(self);
    Py_DECREF(type);
}

/* Functions of a node. */

int throttles_read_wait(PyObject *tuple, const struct native_node *native, struct throttling_wait *out)
{
    PyObject *given;

    out->ticket = NULL;
    if (!PyArg_ParseTuple(tuple, "OI", &given, &out->timeout_ms))
        return -1;
    if (given == Py_None)
        return 0;
    struct ticket_object *ticket = as_ticket(given);
    if (!ticket)
        return -1;
    if (ticket->node != native || !is_usable(ticket)) {
        errors_raise(PEERAGE_E_CLOSED, NULL);
        return -1;
    }
    out->ticket = ticket->native;
    return 0;
}

/* throttle_wait(node, (ticket or None, timeout_ms)) */
static PyObject *block_thread(PyObject *module, PyObject *args)
{
    struct node_object *node;
    struct throttling_wait wait;
    PyObject *arguments;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!O!", state.node, &node, &PyTuple_Type, &arguments))
        return NULL;
    struct native_node *native = node_native(node);
    if (!native || throttles_read_wait(arguments, native, &wait) < 0)
        return NULL;
    node_hold(native);
    PyThreadState *saved = PyEval_SaveThread();
    int rc = throttling_block(native->p, &wait, asking_interrupted, &saved);
    PyEval_RestoreThread(saved);
    node_leave(native);
    return rc < 0 ? errors_raise(rc, NULL) : Py_NewRef(Py_None);
}

static struct native_node *read_node(PyObject *args)
{
    struct node_object *node;

    return PyArg_ParseTuple(args, "O!", state.node, &node) ? node_native(node) : NULL;
}

/* Return the tuple (memos, ttl_ms), or None if `saved` is NULL. This releases `saved`. */
static PyObject *describe_saved(struct blob *saved, uint64_t ttl_ms)
{
    if (!saved)
        Py_RETURN_NONE;
    PyObject *out = Py_BuildValue("y#K", saved->at, (Py_ssize_t)saved->bytes, (unsigned long long)ttl_ms);
    blob_unref(saved);
    return out;
}

/* save_throttles(node) -> (memos, ttl_ms) or None */
static PyObject *save_memos(PyObject *module, PyObject *args)
{
    struct native_node *native = read_node(args);
    uint64_t ttl_ms = 0;

    (void)module;
    if (!native)
        return NULL;
    struct blob *saved = throttling_save(native->p, &ttl_ms);
    return describe_saved(saved, ttl_ms);
}

/* restore_throttles(node, memos, age_ms) */
static PyObject *restore_memos(PyObject *module, PyObject *args)
{
    struct node_object *node;
    struct span saved;
    unsigned long long age_ms;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!y#K", state.node, &node, &saved.at, &saved.bytes, &age_ms))
        return NULL;
    struct native_node *native = node_native(node);
    if (!native)
        return NULL;
    throttling_restore(native->p, saved, age_ms);
    Py_RETURN_NONE;
}

/* paused_ms(node, name) -> int */
static PyObject *read_pause(PyObject *module, PyObject *args)
{
    struct node_object *node;
    struct span name;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!s#", state.node, &node, &name.at, &name.bytes))
        return NULL;
    struct native_node *native = node_native(node);
    return native ? PyLong_FromLongLong(throttling_paused_ms(native->p, name)) : NULL;
}

/* paused_together_ms(node, prefix, count) -> int */
static PyObject *read_pauses(PyObject *module, PyObject *args)
{
    struct node_object *node;
    struct span prefix;
    unsigned char count;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!s#b", state.node, &node, &prefix.at, &prefix.bytes, &count))
        return NULL;
    if (count < 1 || count > THROTTLE_TOGETHER_MAX)
        return errors_raise(PEERAGE_E_UNSUPPORTED, NULL);
    struct native_node *native = node_native(node);
    return native ? PyLong_FromLongLong(throttling_paused_together_ms(native->p, prefix, count)) : NULL;
}

/* resume_prefix(node, prefix) -> the shards of the resumed names, as bytes */
static PyObject *resume_prefix(PyObject *module, PyObject *args)
{
    struct node_object *node;
    struct span prefix;
    uint8_t shards[THROTTLE_SHARDS];

    (void)module;
    if (!PyArg_ParseTuple(args, "O!s#", state.node, &node, &prefix.at, &prefix.bytes))
        return NULL;
    struct native_node *native = node_native(node);
    if (!native)
        return NULL;
    unsigned count = throttling_resume_prefix(native->p, prefix, shards);
    return PyBytes_FromStringAndSize((const char *)shards, count);
}

/* has_pauses(node) -> whether any name may be paused */
static PyObject *find_any_pause(PyObject *module, PyObject *args)
{
    struct native_node *native = read_node(args);

    (void)module;
    return native ? PyBool_FromLong(throttling_has_pauses(native->p)) : NULL;
}

/* has_former_release(node) -> bool */
static PyObject *find_former_release(PyObject *module, PyObject *args)
{
    struct native_node *native = read_node(args);

    (void)module;
    return native ? PyBool_FromLong(throttling_has_former_release(native->p)) : NULL;
}

/* pause_shard_of(name) -> int */
static PyObject *find_shard(PyObject *module, PyObject *args)
{
    struct span name;

    (void)module;
    return PyArg_ParseTuple(args, "y#", &name.at, &name.bytes) ? PyLong_FromLong(throttle_shard_of(name)) : NULL;
}

static struct native_node *read_shard(PyObject *args, unsigned char *shard)
{
    struct node_object *node;

    _Static_assert(THROTTLE_SHARDS == 256, "a shard's number is one byte");
    return PyArg_ParseTuple(args, "O!b", state.node, &node, shard) ? node_native(node) : NULL;
}

/* save_pause_shard(node, shard) -> (memos, ttl_ms) or None */
static PyObject *save_shard(PyObject *module, PyObject *args)
{
    unsigned char shard;
    struct native_node *native = read_shard(args, &shard);
    uint64_t ttl_ms = 0;

    (void)module;
    if (!native)
        return NULL;
    struct blob *saved = throttling_save_shard(native->p, shard, &ttl_ms);
    return describe_saved(saved, ttl_ms);
}

/* pause_shard_changes(node, shard) -> int */
static PyObject *count_shard_changes(PyObject *module, PyObject *args)
{
    unsigned char shard;
    struct native_node *native = read_shard(args, &shard);

    (void)module;
    return native ? PyLong_FromUnsignedLongLong(throttling_shard_changes(native->p, shard)) : NULL;
}

/* pause_shards(node) -> (the shards in use as bytes, ttl_ms) */
static PyObject *list_shards(PyObject *module, PyObject *args)
{
    struct native_node *native = read_node(args);
    uint8_t shards[THROTTLE_SHARDS];
    uint64_t ttl_ms;

    (void)module;
    if (!native)
        return NULL;
    unsigned count = throttling_list_shards(native->p, shards, &ttl_ms);
    return Py_BuildValue("y#K", shards, (Py_ssize_t)count, (unsigned long long)ttl_ms);
}

static PyObject *describe_row(const struct throttle_row *row)
{
    PyObject *name = PyUnicode_DecodeUTF8((const char *)row->name, row->name_bytes, "replace");

    return Py_BuildValue("{sNsIsIsKsKsdsOsIsLsO}", "name", name, "running", row->counts.running, "waiting", row->counts.waiting,
                         "entered", (unsigned long long)row->counts.entered, "refused", (unsigned long long)row->counts.refused,
                         "paused_seconds", (double)row->paused_ms / 1000, "breaker_open", row->is_open ? Py_True : Py_False,
                         "quota", row->quota, "quota_left", (long long)row->quota_left, "decides", row->decides ? Py_True : Py_False);
}

/* throttle_rows(node) -> [dict] */
static PyObject *describe_rows(PyObject *module, PyObject *args)
{
    struct native_node *native = read_node(args);

    (void)module;
    if (!native)
        return NULL;
    struct throttle_row *rows = PyMem_Malloc(THROTTLE_SHOWN_MAX * sizeof *rows);
    if (!rows)
        return PyErr_NoMemory();
    unsigned count = throttling_rows(native->p, rows);
    PyObject *out = PyList_New(0);
    for (unsigned i = 0; out && i < count; i++) {
        PyObject *row = describe_row(&rows[i]);
        if (!row || PyList_Append(out, row) < 0)
            Py_CLEAR(out);
        Py_XDECREF(row);
    }
    PyMem_Free(rows);
    return out;
}

static uint64_t age_ms_of(const struct block_origin *origin, uint64_t now_ms)
{
    return now_ms - min_u64(origin->began_ms, now_ms);      /* the coarse clock may be a millisecond ahead */
}

/* Copy the origins of a node's blocks that have run for `age_ms_min`, with references of their own, and count them.
 * `out` may be NULL. No Python code runs meanwhile, which could end a block. */
static size_t copy_origins(const struct native_node *native, uint64_t now_ms, uint64_t age_ms_min, struct block_origin *out)
{
    size_t count = 0;

    LIST_FOREACH(&running_tickets, link) {
        const struct ticket_object *ticket = CONTAINER_OF(link, struct ticket_object, of_running);
        if (age_ms_of(&ticket->origin, now_ms) < age_ms_min)
            break;
        if (ticket->node != native || !is_usable(ticket))
            continue;
        if (out) {
            out[count] = ticket->origin;
            Py_INCREF(ticket->origin.name);
            Py_XINCREF(ticket->origin.code);
        }
        count++;
    }
    return count;
}

/* running_blocks(node, age_ms_min) -> [(name, age_ms, code or None, offset)], the oldest first */
static PyObject *describe_blocks(PyObject *module, PyObject *args)
{
    struct node_object *node;
    unsigned age_ms_min;

    (void)module;
    if (!PyArg_ParseTuple(args, "O!I", state.node, &node, &age_ms_min))
        return NULL;
    struct native_node *native = node_native(node);
    if (!native)
        return NULL;
    uint64_t now_ms = clock_now_ms();
    struct block_origin *origins = PyMem_RawCalloc(copy_origins(native, now_ms, age_ms_min, NULL), sizeof *origins);
    if (!origins)
        return PyErr_NoMemory();
    size_t count = copy_origins(native, now_ms, age_ms_min, origins);
    PyObject *out = PyList_New(0);
    for (const struct block_origin *origin = origins; origin < origins + count; origin++) {
        PyObject *code = origin->code ? (PyObject *)origin->code : Py_None;
        unsigned long long age_ms = age_ms_of(origin, now_ms);
        PyObject *block = out ? Py_BuildValue("OKOi", origin->name, age_ms, code, origin->offset) : NULL;
        if (!block || PyList_Append(out, block) < 0)
            Py_CLEAR(out);
        Py_XDECREF(block);
        Py_DECREF(origin->name);
        Py_XDECREF(origin->code);
    }
    PyMem_RawFree(origins);
    return out;
}

static PyMethodDef functions[] = {
    {"running_blocks", describe_blocks, METH_VARARGS, NULL},
    {"throttle_wait", block_thread, METH_VARARGS, NULL},
    {"save_throttles", save_memos, METH_VARARGS, NULL},
    {"restore_throttles", restore_memos, METH_VARARGS, NULL},
    {"paused_ms", read_pause, METH_VARARGS, NULL},
    {"paused_together_ms", read_pauses, METH_VARARGS, NULL},
    {"resume_prefix", resume_prefix, METH_VARARGS, NULL},
    {"has_pauses", find_any_pause, METH_VARARGS, NULL},
    {"has_former_release", find_former_release, METH_VARARGS, NULL},
    {"pause_shard_of", find_shard, METH_VARARGS, NULL},
    {"save_pause_shard", save_shard, METH_VARARGS, NULL},
    {"pause_shard_changes", count_shard_changes, METH_VARARGS, NULL},
    {"pause_shards", list_shards, METH_VARARGS, NULL},
    {"throttle_rows", describe_rows, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyMethodDef blocks_methods[] = {
    {"_enqueue", METHOD_CAST(enqueue), METH_NOARGS, NULL},
    {"_enqueue_slot", METHOD_CAST(enqueue_slot), METH_VARARGS, NULL},
    {"_pass_slot", METHOD_CAST(pass_slot), METH_NOARGS, NULL},
    {"_claim", METHOD_CAST(claim), METH_O, NULL},
    {"_abandon", METHOD_CAST(abandon), METH_O, NULL},
    {"_correct", METHOD_CAST(correct_cost), METH_VARARGS, NULL},
    {"_give_back", METHOD_CAST(give_back_later), METH_VARARGS, NULL},
    {"_pause", METHOD_CAST(pause_blocks), METH_O, NULL},
    {"__exit__", METHOD_CAST(exit_block), METH_VARARGS, NULL},
    {"__aexit__", METHOD_CAST(aexit_block), METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot blocks_slots[] = {
    {Py_tp_new, PyType_GenericNew},
    {Py_tp_init, init_blocks},
    {Py_tp_dealloc, dealloc_blocks},
    {Py_tp_traverse, traverse_blocks},
    {Py_tp_methods, blocks_methods},
    {0, NULL},
};

static PyType_Spec blocks_spec = {
    .name = "peerage._native.Blocks",
    .basicsize = sizeof(struct blocks_object),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC | Py_TPFLAGS_BASETYPE,
    .slots = blocks_slots,
};

static PyType_Slot ticket_slots[] = {{Py_tp_dealloc, dealloc_ticket}, {0, NULL}};

static PyType_Spec ticket_spec = {
    .name = "peerage._native.Ticket",
    .basicsize = sizeof(struct ticket_object),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = ticket_slots,
};

int throttles_add(PyObject *module)
{
    ticket_type = type_add(module, &ticket_spec, "Ticket");
    if (!ticket_type || !type_add(module, &blocks_spec, "Blocks") || PyModule_AddFunctions(module, functions) < 0)
        return -1;
    return lock_wrap(module, functions);
}
