/* The journal's port (core/journal/port.h) to a real directory. */
#ifndef PEERAGE_SHELL_JOURNAL_FILES_H
#define PEERAGE_SHELL_JOURNAL_FILES_H

#include <sys/types.h>

#include "core/journal/port.h"
#include "shell/runtime/locked.h"

/* Where the journal's files are, and whose they are. This never changes after the journal is opened. */
struct journal_place {
    char *folder;
    char *sentinel;             /* the path of this process's own sentinel; NULL: it may not post one */
    char *sentinels;            /* a pattern for the names of all sentinels that count, beside the folder */
    uid_t owner;                /* root acts as this user, so that the workers can use its files; 0: no such user */
    gid_t group;
    int parent;  /* the folder's parent, if there is an owner, who may be unable to reach it; else AT_FDCWD */
    bool is_durable;
    size_t code_prefix_bytes;
    uint8_t code_prefix[];
};

/* A port to the real files. Each thread has its own, on its stack. */
struct file_port {
    struct port port;
    struct peerage *peerage;
    const struct journal_place *place;
    struct locked section;
    /* The functions that take and release the node's lock. A thread that sends the effects itself puts its own in
     * place of locked_begin and locked_end. */
    void (*begin)(struct file_port *);
    void (*end)(struct file_port *);
    void *context;
    bool imports;
    struct log_limit scarcity;
    int why;                    /* the errno of the last failure */
};

/* Set up a port to the node's journal for the calling thread. */
void files_port_init(struct file_port *, struct peerage *);
/* Return a number that identifies this boot of the machine, or 0 with errno if descriptors or memory are short. */
uint64_t files_boot_id(void);

/* Write the log line for an event of the journal (news.c). */
void news_tell(struct file_port *, enum journal_news);

#endif
