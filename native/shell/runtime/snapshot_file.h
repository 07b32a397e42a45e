/* Writes the chunks of a snapshot or a journal (core/snapshot) to a descriptor. */
#ifndef PEERAGE_SHELL_RUNTIME_SNAPSHOT_FILE_H
#define PEERAGE_SHELL_RUNTIME_SNAPSHOT_FILE_H

#include "core/snapshot/snapshot.h"

struct snapshot_file;

/* Create a writer for the descriptor. It borrows both arguments. Returns NULL if memory is short. */
struct snapshot_file *snapshot_file_new(const struct seal *seal, int fd);
/* Free the writer, without changing errno. NULL is fine. */
void snapshot_file_free(struct snapshot_file *file);

/* Encrypt a page, and append it as a chunk. Returns 0, ERR_NOMEM, or ERR_SYSTEM with errno. */
int snapshot_file_append(struct snapshot_file *file, enum snapshot_kind kind, struct span page);

/* Append a page of writes to a journal, and unref it. NULL is fine. If that fails, the journal is made
 * invalid: its snapshots would bring back what these writes replace. */
void snapshot_file_record(struct snapshot_file *file, struct blob *page);

#endif
