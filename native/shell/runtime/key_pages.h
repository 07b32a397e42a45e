/* One page of this node's keys (core/node/listing.h), made in short turns at the node's lock. */
#ifndef PEERAGE_SHELL_RUNTIME_KEY_PAGES_H
#define PEERAGE_SHELL_RUNTIME_KEY_PAGES_H

#include "core/node/listing.h"
#include "shell/runtime/runtime.h"

/* Return the page of keys that a request asks for, as a new reference. Returns NULL if the node is not ready, the
 * request is malformed, or memory is short. Takes the node's lock. */
struct blob *key_pages_reply(struct peerage *, struct span request);

#endif
