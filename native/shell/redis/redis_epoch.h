/* The epoch: how Redis is kept from bringing back a value whose delete or overwrite it missed.
 *
 * Nobody knows which keys the lost writes had. So the epoch is a time by the server's clock, and
 * every value that was written before it is void. It concerns Redis alone, never a node's store.
 *
 * A value does not say when it was written, because older releases must read it. Instead Redis
 * lists the recent writes, and raising the epoch starts a sweep that removes all other values.
 * Until the sweep ends, reads look into that list. Any node continues a sweep.
 *
 *   <prefix>:epoch:<label>       a hash: `at`; `cursor` during a sweep; the run id of the `server`;
 *                                the last `heartbeat`; when heartbeats last `paused` and `resumed`;
 *                                `by` which node the heartbeat at `by_at` was
 *   <prefix>:written:<label>     names of values and tombstones, by the time of their write
 *   <prefix>:writers:<label>     nodes that have not left gracefully, by their last heartbeat
 *
 * redis_records.h has the hash's other fields, and redis_epoch.c decides when the epoch rises. Here are
 * the parts that all scripts share. They need the names `epoch` and `written`. Times are microseconds.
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
/* A Lua function that returns 1 if the last heartbeat was not this node's. Older releases don't sign theirs. */
#define IS_SHARED \
    "local function is_shared(node) " \
    "local last, by, by_at = unpack(redis.call('HMGET', epoch, 'heartbeat', 'by', 'by_at')) " \
    "return last and (by ~= node or by_at ~= last) and 1 or 0 end "
#define RAISE_EPOCH(at) "redis.call('HSET', epoch, 'at', " at ", 'cursor', '0') "

#endif
