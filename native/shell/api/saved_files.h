/* Surveys a fleet's files in a state directory, before a node starts and would replace them or leave them behind.
 *
 * python/peerage/_node/processes/_state/snapshot_files.py and journal_folder.py give the files their names.
 */
#ifndef PEERAGE_SHELL_API_SAVED_FILES_H
#define PEERAGE_SHELL_API_SAVED_FILES_H

#include <stdbool.h>

struct peerage;

/* What a survey can find. python/peerage/_node/processes/_state/locked_state.py has the same numbers. */
enum saved_finding {
    SAVED_HIDDEN = 1,           /* this user can't look into the directory, which may have been used */
    SAVED_CLOSED = 2,           /* this user can't read and void all saved files, or the directory is hidden */
    SAVED_OTHER_SECRET = 4,
    SAVED_LATER_FORMAT = 8,
    SAVED_OWN_VALUES = 16,      /* the files may hold a value that the application has set (core/journal/own_values.h) */
};

/* Return the findings as bits. `fleet` is the first part of the files' names. This blocks, and changes no file.
 *
 * Without `reads_values`, it reads only the ends of each file, and never finds SAVED_OWN_VALUES. */
unsigned saved_files_survey(struct peerage *, const char *folder, const char *fleet, bool reads_values);

#endif
