/* The names by which the stored responses of a path are invalidated (python/peerage/http/_paths/generations.py). */
#ifndef PEERAGE_HTTP_PATHS_H
#define PEERAGE_HTTP_PATHS_H

#include "core/http/keys.h"

#define HTTP_FOLDERS_MAX 6u     /* with the root and the origin's own, a value has at most seven tags */

/* Make the digest of an origin and a path, as Python's `repr` spells that pair. It needs no secret, so that a write
 * reaches all workers during a rotation. */
void http_target_digest(struct span spelled, uint8_t out[HTTP_DIGEST_BYTES]);

/* Write a number for each of the first folders of a path, from the root down, and return how many there are. A path
 * counts as a folder itself. Folders share these numbers, because 65,536 invalidated tags cost other caches their values. */
size_t http_folder_numbers(struct span path, unsigned out[HTTP_FOLDERS_MAX]);

#endif
