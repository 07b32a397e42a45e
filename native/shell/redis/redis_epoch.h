/* The epoch keeps Redis from bringing back a value whose delete or overwrite it has missed.
 *
 * Nobody knows which keys the lost writes had. So the epoch is a time on the server's clock, and every value that
 * was written before that time is void. This affects only Redis, never a node's store.
 *
 * A value does not contain the time of its write, because older releases must be able to read it. Instead, Redis
 * keeps a list of the recent writes. Raising the epoch starts a *sweep*, a scan that removes all values not listed
 * as written since the epoch. Until the sweep ends, reads check that list too. Any node can continue a sweep.
 *
 *   <prefix>:epoch:<label>       a hash: `at`; `cursor` during a sweep; the run id of the `server`;
 *                                the last `heartbeat`; when heartbeats last `paused` and `resumed`;
 *                                `by` which node the heartbeat at `by_at` was
 *   <prefix>:written:<label>     names of values and tombstones, by the time of their write
 *   <prefix>:writers:<label>     nodes that have not left gracefully, by their last heartbeat
 *
 * redis_records.h describes the hash's other fields, and redis_epoch.c decides when the epoch rises. This header has
 * the Lua fragments that the scripts share. They expect the key names in the variables `epoch` and `written`. Times
 * are in microseconds.
 */
#ifndef PEERAGE_SHELL_REDIS_REDIS_EPOCH_H
#define PEERAGE_SHELL_REDIS_REDIS_EPOCH_H

#define EPOCH_NAMES "%s:epoch:%s %s:written:%s "
#define FLEET_OF(r) (r)->settings->redis_prefix, (r)->settings->label
#define EPOCH_NAMES_OF(r) FLEET_OF(r), FLEET_OF(r)

#define TAKE_NOW "local now = redis.call('TIME') now = now[1] * 1e6 + now[2] "
#define TAKE_EPOCH \
    "local epoch_at, cursor = unpack(redis.call('HMGET', epoch, 'at', 'cursor')) " \
    "epoch_at = tonumber(epoch_at or 0) "
#define IS_VOID(name) "(cursor and tonumber(redis.call('ZSCORE', written, " name ") or 0) < epoch_at)"
/* Defines the Lua function is_shared(node), which returns 1 if another node has sent the last heartbeat. Older
 * releases don't set `by` and `by_at`, so a heartbeat whose time differs from `by_at` is another node's too. */
#define IS_SHARED \
    "local function is_shared(node) " \
    "local last, by, by_at = unpack(redis.call('HMGET', epoch, 'heartbeat', 'by', 'by_at')) " \
    "return last and (by ~= node or by_at ~= last) and 1 or 0 end "
#define RAISE_EPOCH(at) "redis.call('HSET', epoch, 'at', " at ", 'cursor', '0') "

#endif
