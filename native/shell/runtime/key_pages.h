/* One page of this node's keys (core/node/listing.h), made in short turns at the node's lock. */
#ifndef PEERAGE_SHELL_RUNTIME_KEY_PAGES_H
#define PEERAGE_SHELL_RUNTIME_KEY_PAGES_H

#include "core/node/listing.h"
#include "shell/runtime/runtime.h"

/* A new reference. NULL: not yet, a malformed request, or out of memory. It takes the lock. */
struct blob *key_pages_reply(struct peerage *, struct span request);

#endif
