/* Records: what Redis must remember so that no old value counts. It may evict any of them, or have
 * no room for one. So a missing record never reads as "nothing happened": each has a witness that
 * says it should be there, and the chain of witnesses ends in the value itself.
 *
 *   record           its witness                              if it is missing
 *   epoch            the stamp of each value                  the values are void
 *   marks            `marks_end` in the epoch                 the epoch rises
 *   a channel's set  the stamp, and <prefix>:channel-of:...   its values are void
 *   a tombstone      its name in `written`                    the epoch's `clock` stands in for it
 *   written          the epoch                                `floor` stands in for all tombstones
 *   writers          `open` in the epoch                      somebody has not left gracefully
 *
 * `clock` is the greatest version so far. `floor` is what it was at the time `blind`, when a
 * tombstone was last lost without a trace, or found no room. Any write creates a missing key anew, so
 * `marks` and `written` count only with their member "whole". Only a heartbeat repairs a loss.
 *
 * The stamp is the first 8 bytes of a value's nonce, where older releases take it for random:
 * STAMP_PLAIN or STAMP_IN_CHANNEL, and the low 32 bits of the time when the epoch's hash was `born`.
 *
 * Below are the parts in Lua that the scripts share.
 */
#ifndef PEERAGE_SHELL_REDIS_REDIS_RECORDS_H
#define PEERAGE_SHELL_REDIS_REDIS_RECORDS_H

#include "shell/redis/redis_epoch.h"

#define STAMP_PLAIN "pgv1"
#define STAMP_IN_CHANNEL "pgc1"
#define RECORDS_KEPT_MS "172800000"     /* two days: longer than any value */

/* A Lua function that compares two versions of 16 hex digits. Lua's `<` on strings follows the server's locale, and
 * its numbers have only 53 bits. */
#define IS_LATER \
    "local function half(id, at) return tonumber(id:sub(at, at + 7), 16) or 0 end " \
    "local function is_later(a, b) local high = half(a, 1) - half(b, 1) " \
    "return high > 0 or high == 0 and half(a, 9) > half(b, 9) end "

/* Lua that reads the epoch's fields into variables, and checks that the marks exist. It needs the names `epoch` and
 * `marks`. */
#define TAKE_RECORDS TAKE_NOW \
    "local epoch_at, cursor, born, marks_end, clock, blind, floor = unpack(redis.call('HMGET', epoch, " \
    "'at', 'cursor', 'born', 'marks_end', 'clock', 'blind', 'floor')) " \
    "epoch_at, born, clock, blind = tonumber(epoch_at or 0), tonumber(born), clock or '', tonumber(blind or 0) " \
    "local has_marks = now >= tonumber(marks_end or 0) or redis.call('HEXISTS', marks, 'whole') == 1 "

/* Lua that notes in the epoch until when the marks must exist. They expire by themselves, so they are missed only
 * until a second before that. */
#define WITNESS_MARKS \
    "redis.call('HSET', marks, 'whole', 0) " \
    "redis.call('HSET', epoch, 'marks_end', now + redis.call('PTTL', marks) * 1000 - 1e6) "

/* Lua that sets `full` if the server's memory is full. Redis applies `maxmemory` only to a script's first write, so
 * this comes before all others, and changes nothing. After a write that removes something, a script may write, but
 * must not grow. */
#define TAKE_FULL \
    "local full = redis.pcall('SETRANGE', lease, 0, '') " \
    "full = type(full) == 'table' and full.err:find('OOM') ~= nil "

#endif
