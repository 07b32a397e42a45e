/* The scripts of redis_values.c, which run in the Redis server. No other file includes this one.
 *
 * Each script decides and writes in one step, because in between the others could change what it
 * decides by: no value is written over a delete that its load did not know, no lease is granted if
 * the value has just arrived, and only its holder renews a lease or lets it go. The scripts need
 * Redis 6 or Valkey.
 */
#ifndef PEERAGE_SHELL_REDIS_REDIS_SCRIPTS_H
#define PEERAGE_SHELL_REDIS_REDIS_SCRIPTS_H

#include "shell/redis/redis_epoch.h"
#include "shell/redis/redis_state.h"

/* The names for one key and its channel, and how a script takes them. */
#define NAMES " 10 %s:value:%s:%b %s:lease:%s:%b %s:gone:%s:%b %s:gone-channel:%s:%b " \
    "%s:channel:%s:%b %s:version:%s:%b %s:marks:%s %s:tags:%s " EPOCH_NAMES
#define NAME_OF(r, of) FLEET_OF(r), (of).at, (of).bytes
#define NAMES_OF(r, key, channel) NAME_OF(r, key), NAME_OF(r, key), NAME_OF(r, key), \
    NAME_OF(r, channel), NAME_OF(r, channel), NAME_OF(r, key), FLEET_OF(r), FLEET_OF(r), EPOCH_NAMES_OF(r)
#define TAKE_NAMES \
    "local value, lease, gone, gone_channel, channel, version, marks, tag_marks, epoch, written = unpack(KEYS) "

#define TOKEN HEX "-%" PRIu64       /* node id, load id */

/* Is the value older than a mark of one of its tags (tier_write_tags)? Every value also has the tag
 * of all values, and that of its cache. */
#define IS_MARKED \
    "local function is_marked(v, cache) local known, tags = '', {'" MARK_OF_ALL "', cache} " \
    "if v:byte() == 2 then known = v:sub(3, 18) " \
    "for i = 1, v:byte(2) or 0 do tags[i + 2] = v:sub(3 + 16 * i, 18 + 16 * i) end end " \
    "for _, id in ipairs(redis.call('HMGET', marks, unpack(tags))) do " \
    "if id and id > known then return true end end end "
#define MARK_OF_ALL "0000000000000000"
/* Sets v to the value. A marked or void one is removed. */
#define READ_VALUE TAKE_EPOCH \
    "local v = redis.call('GET', value) " \
    "if v and (is_marked(v, ARGV[3]) or " IS_VOID("value") ") then redis.call('DEL', value) v = false end "

/* ARGV: token, ms of the lease (0: none is wanted), the cache's tag, the last delete that the asking
 * node knows. If Redis has not heard of that delete yet, its value does not count.
 * It returns an enum tier_reply and what belongs to it: {0, value, ms left} | {1, last delete ids of
 * key and channel} | {2} | {3}. The last of each is the last id of the marks. */
static const char ask_script[] = TAKE_NAMES IS_MARKED
    "local function heard(name) "
    "return (redis.call('GET', name) or string.rep('0', 16)) >= ARGV[4] end "
    READ_VALUE "local last = redis.call('HGET', marks, 'last') "
    "if not heard(gone) and not heard(gone_channel) then v = false end "
    "if v then return {0, v, redis.call('PTTL', value), last} end "
    "if ARGV[2] == '0' then return {3, last} end "
    "if redis.call('SET', lease, ARGV[1], 'NX', 'PX', ARGV[2]) then "
    "return {1, redis.call('GET', gone), redis.call('GET', gone_channel), last} end "
    "return {2, last}";

/* ARGV: token, ms (0: let it go). */
static const char lease_script[] = TAKE_NAMES
    "if redis.call('GET', lease) ~= ARGV[1] then return end "
    "if ARGV[2] == '0' then redis.call('DEL', lease) else redis.call('PEXPIRE', lease, ARGV[2]) end";

/* The scripts that write. ARGV: value, its ms (0: no value), 1 if the channel is not the key
 * itself, the last delete ids of key and channel, ms to keep them, when the write was issued, the
 * cache's tag. */
#define WRITE_VALUE \
    "redis.call('SET', value, ARGV[1], 'PX', ARGV[2]) " \
    "redis.call('ZADD', written, math.min(now, tonumber(ARGV[7])), value) " \
    "if ARGV[3] == '1' then redis.call('SADD', channel, value) " \
    "if redis.call('PTTL', channel) < tonumber(ARGV[2]) then " \
    "redis.call('PEXPIRE', channel, ARGV[2]) end end "
/* The greatest of this write's version and those under the names. */
#define LATEST \
    "local function latest(...) local id = ARGV[4] " \
    "for _, other in ipairs(redis.call('MGET', ...)) do " \
    "if other and other > id then id = other end end return id end "

/* The last deletes are still those that the load knew. */
static const char put_script[] = TAKE_NAMES TAKE_NOW TAKE_EPOCH
    "if tonumber(ARGV[7]) < epoch_at then return 0 end "
    "for i, name in ipairs({gone, gone_channel}) do local id = redis.call('GET', name) "
    "if id and id ~= ARGV[i + 3] then return 0 end end "
    WRITE_VALUE "return 1";
/* A set is too old if a later delete may have been lost or forgotten. */
static const char key_script[] = TAKE_NAMES TAKE_NOW TAKE_EPOCH LATEST IS_MARKED
    "local id = latest(gone, gone_channel, version) "
    "if id ~= ARGV[4] then return {1, 0, id} end "
    "local head = redis.pcall('GETRANGE', value, 0, 255) "      /* enough for the tags */
    "local existed = redis.call('DEL', value) "
    "if existed == 1 and (type(head) ~= 'string' or is_marked(head, ARGV[8]) or " IS_VOID("value") ") "
    "then existed = 0 end "
    "redis.call('DEL', version) redis.call('SET', gone, id, 'PX', ARGV[6]) "
    "if ARGV[2] == '0' then return {0, existed, id} end "
    "if tonumber(ARGV[7]) < math.max(epoch_at, now - ARGV[6] * 1000) then return {2, existed, id} end "
    WRITE_VALUE "redis.call('SET', version, id, 'PX', ARGV[2]) return {0, existed, id}";
/* The key is the channel, and ARGV[1] its length. Values of later sets stay. */
static const char channel_script[] = TAKE_NAMES LATEST
    "local names, last = redis.call('SMEMBERS', channel), latest(gone_channel) "
    "local versions, key_at = version:sub(1, #version - ARGV[1]), #value - ARGV[1] + 1 "
    "names[#names + 1] = value "
    "for _, name in ipairs(names) do local its_version = versions .. name:sub(key_at) "
    "local id = latest(its_version) if id > last then last = id end "
    "if id == ARGV[4] then redis.call('DEL', name, its_version) redis.call('SREM', channel, name) end end "
    "redis.call('SET', gone_channel, latest(gone_channel), 'PX', ARGV[6]) "
    "return {last == ARGV[4] and 0 or 1, 0, last}";
/* ARGV[3] is the cache's tag. */
static const char read_script[] = TAKE_NAMES IS_MARKED READ_VALUE
    "return {v or '', redis.call('PTTL', value), v and redis.sha1hex(v):sub(1, 16) or '', "
    "redis.call('HGET', marks, 'last') or ''}";
static const char swap_script[] = TAKE_NAMES TAKE_NOW LATEST
    "local v = redis.call('GET', value) "
    "if (v and redis.sha1hex(v):sub(1, 16) or '" MARK_OF_ALL "') ~= ARGV[5] then return 0 end "
    WRITE_VALUE "local id = latest(gone, version) redis.call('SET', gone, id, 'PX', ARGV[6]) "
    "redis.call('SET', version, id, 'PX', ARGV[2]) return 1";
/* ARGV[1] is a tag, ARGV[2] how long any value is kept, and ARGV[5] the tag's cache (0: a clear). If
 * there are too many tags, the epoch takes their place. The first write removes something, so that
 * a full server allows the rest. */
static const char mark_script[] = TAKE_NAMES TAKE_NOW
    "local names, outcome = {ARGV[1], 'last'}, 0 "
    "local ids = redis.call('HMGET', marks, unpack(names)) redis.call('HDEL', marks, 'last') "
    "if redis.call('HLEN', marks) >= 65535 then "
    "redis.call('UNLINK', marks, tag_marks) " RAISE_EPOCH("now") "outcome = 3 end "
    "for i, id in ipairs(ids) do "
    "redis.call('HSET', marks, names[i], id and id > ARGV[4] and id or ARGV[4]) end "
    "if ARGV[5] ~= '" MARK_OF_ALL "' then "
    "redis.call('HSET', tag_marks, ARGV[1], redis.call('HGET', marks, ARGV[1]) .. ' ' .. ARGV[5]) end "
    "redis.call('PEXPIRE', tag_marks, ARGV[2]) "
    "redis.call('PEXPIRE', marks, ARGV[2]) return {outcome, 0, ARGV[4]}";

#endif
