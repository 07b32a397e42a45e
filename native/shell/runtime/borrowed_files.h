/* Borrowed files: the snapshots that a guest has restored. They stay while it only reads. Its first write would
 * bypass them, so they are removed before that is confirmed. This happens once, and so may block under the node's
 * lock. */
#ifndef PEERAGE_SHELL_RUNTIME_BORROWED_FILES_H
#define PEERAGE_SHELL_RUNTIME_BORROWED_FILES_H

#include "core/node/node.h"

/* The list of borrowed files. All zero means that there are none. */
struct borrowed_files {
    struct borrowed_file *first;    /* the files, in the order of their removal */
    uint64_t writes;                /* how many writes the node had applied at the last check */
};

/* Add a file by its absolute path, which is copied. Returns false if memory is short. */
bool borrowed_files_add(struct borrowed_files *, struct node *, const char *path, uint64_t now_ms);
/* Remove the files if the node has applied a write as an owner since the last call. Call it at the end of each locked
 * section, if there are any files. */
void borrowed_files_follow(struct borrowed_files *, struct node *, uint64_t now_ms);
/* Free the list, and leave the files on disk. */
void borrowed_files_deinit(struct borrowed_files *);

#endif
