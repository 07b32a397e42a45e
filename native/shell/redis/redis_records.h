/* *Records* are the bookkeeping keys that keep Redis from serving outdated values. Redis may evict any record, or
 * have no room for it, so a missing record must not be read as "nothing happened". Each record therefore has a
 * *witness*: data in another key which shows that the record should exist. The last witness in that chain is part of
 * the value itself.
 *
 *   record           its witness                              if it is missing
 *   epoch            the stamp of each value                  the values are void
 *   marks            `marks_end` in the epoch                 the epoch rises
 *   a channel's set  the stamp, and <prefix>:channel-of:...   its values are void
 *   a tombstone      its name in `written`                    the epoch's `clock` stands in for it
 *   written          the epoch                                `floor` stands in for all tombstones
 *   writers          `open` in the epoch                      somebody has not left gracefully
 *
 * In the epoch's hash, `clock` is the greatest version so far. `blind` is the last time at which a tombstone was
 * lost without a trace or found no room, and `floor` is the value that `clock` had then. Any write recreates an
 * evicted key, so `marks` and `written` count as complete only if they contain the member "whole". Only a heartbeat
 * repairs a loss.
 *
 * A value's *stamp* is the first 8 bytes of its nonce, which older releases treat as random. It consists of
 * STAMP_PLAIN or STAMP_IN_CHANNEL, and the low 32 bits of `born`, the creation time of the epoch's hash.
 *
 * This header has the Lua fragments that the scripts share.
 */
#ifndef PEERAGE_SHELL_REDIS_REDIS_RECORDS_H
#define PEERAGE_SHELL_REDIS_REDIS_RECORDS_H

#include "shell/redis/redis_epoch.h"

#define STAMP_PLAIN "pgv1"
#define STAMP_IN_CHANNEL "pgc1"
#define RECORDS_KEPT_MS "172800000"     /* the ttl of the records: two days, which is longer than that of any value */

/* Defines the Lua function is_later(a, b), for two versions of 16 hex digits. It compares them as two 32-bit halves,
 * because Lua's numbers have only 53 bits, and its `<` on strings depends on the server's locale. */
#define IS_LATER \
    "local function half(id, at) return tonumber(id:sub(at, at + 7), 16) or 0 end " \
    "local function is_later(a, b) local high = half(a, 1) - half(b, 1) " \
    "return high > 0 or high == 0 and half(a, 9) > half(b, 9) end "

/* Lua that reads the fields of the epoch's hash into local variables. It sets `has_marks` to false if Redis has lost
 * the marks (tag invalidations). It expects the key names in the variables `epoch` and `marks`. */
#define TAKE_RECORDS TAKE_NOW \
    "local epoch_at, cursor, born, marks_end, clock, blind, floor = unpack(redis.call('HMGET', epoch, " \
    "'at', 'cursor', 'born', 'marks_end', 'clock', 'blind', 'floor')) " \
    "epoch_at, born, clock, blind = tonumber(epoch_at or 0), tonumber(born), clock or '', tonumber(blind or 0) " \
    "local has_marks = now >= tonumber(marks_end or 0) or redis.call('HEXISTS', marks, 'whole') == 1 "

/* Lua that makes an eviction of the hash `marks` detectable. It stores in `marks_end` the time until which that hash
 * must exist. The time is one second before the hash expires, so that a normal expiry is not mistaken for an
 * eviction. */
#define WITNESS_MARKS \
    "redis.call('HSET', marks, 'whole', 0) " \
    "redis.call('HSET', epoch, 'marks_end', now + redis.call('PTTL', marks) * 1000 - 1e6) "

/* Lua that sets `full` if the server's memory is full, by trying a write that changes nothing.
 *
 * It must precede all other writes, because Redis checks `maxmemory` only at a script's first write. On a full
 * server, a script can still write after it has removed something, but must take care not to use more memory. */
#define TAKE_FULL \
    "local full = redis.pcall('SETRANGE', lease, 0, '') " \
    "full = type(full) == 'table' and full.err:find('OOM') ~= nil "

#endif
