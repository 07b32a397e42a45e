/* The files of the roster (core/roster/roster.h). A card is named NODE.BOOT, and has one line:
 *
 *     1 STATE GUEST PLACE SINCE_MS AHEAD_MS ADDRESS        a version, five hexadecimal numbers, and text
 *
 * Its node holds an `flock` on it, from before it has its name. A forked child closes the descriptor
 * (shell/system/fork.h). A record lock would not do, because one process may run several nodes.
 */
#ifndef PEERAGE_SHELL_ROSTER_CARDS_H
#define PEERAGE_SHELL_ROSTER_CARDS_H

#include "core/roster/roster.h"

#define CARD_BYTES 128u

/* The folder of the cards, and this node's card in it. Only one thread at a time may use it. */
struct card_files {
    const char *folder;
    uint64_t node_id, boot_id;  /* these two make up the card's name */
    int fd;                     /* the descriptor of this node's card, or -1 */
    char line[CARD_BYTES];      /* the card's text, as it was last written */
};

struct card_list {
    struct card *at;            /* the caller frees this with mem_free */
    uint32_t count, room;
};

/* Write this node's card, if it has changed or gone. Returns false on failure, and sets errno. */
bool cards_post(struct card_files *, const struct card *);
/* Remove this node's card, and release its lock. */
void cards_withdraw(struct card_files *);
/* Read the other cards of this boot into `living` and `ended`, and remove the files of ended nodes. Returns false if
 * some cards may be missing. */
bool cards_read(const struct card_files *, struct card_list *living, struct card_list *ended);

#endif
