/* SPDX-License-Identifier: MIT
 *
 * Reads restrictions, and applies them to commands and channels; see restrictions.h. */
#define _GNU_SOURCE /* memmem */
#include "restrictions.h"

#include <strings.h>

#include "table_names.h"

#define CHANNEL_SIZE_MAX 4096u /* longer ones match no pattern, which limits the work */

/* Lists from a Redis server often have these, which kvs lacks. */
#define MISSING "debug,failover,migrate,move,psync,replicaof,shutdown,slaveof,swapdb,sync"

const char RESTRICTION_COMMANDS[] =
    "acl,acl|whoami,append,asking,bgrewriteaof,bgsave,bitcount,bitfield,bitfield_ro,bitop,bitpos,"
    "blmove,blmpop,blpop,brpop,brpoplpush,bzmpop,bzpopmax,bzpopmin,client,client|caching,"
    "client|capa,client|getname,client|getredir,client|id,client|info,client|kill,client|list,"
    "client|no-evict,client|no-touch,client|reply,client|setinfo,client|setname,client|tracking,"
    "client|trackinginfo,client|unblock,cluster,cluster|info,cluster|keyslot,cluster|myid,"
    "cluster|myshardid,cluster|nodes,cluster|shards,cluster|slots,command,command|count,"
    "command|docs,command|getkeys,command|info,command|list,config,config|get,config|resetstat,"
    "config|set,copy,dbsize,decr,decrby,del,delex,delifeq,digest,dump,echo,eval,eval_ro,evalsha,"
    "evalsha_ro,exists,expire,expireat,expiretime,fcall,fcall_ro,flushall,flushdb,function,"
    "function|delete,function|dump,function|flush,function|list,function|load,function|restore,"
    "function|stats,geoadd,geodist,geohash,geopos,georadius,georadius_ro,georadiusbymember,"
    "georadiusbymember_ro,geosearch,geosearchstore,get,getbit,getdel,getex,getrange,getset,hdel,"
    "hexists,hexpire,hexpireat,hexpiretime,hget,hgetall,hgetdel,hgetex,hincrby,hincrbyfloat,hkeys,"
    "hlen,hmget,hmset,hpersist,hpexpire,hpexpireat,hpexpiretime,hpttl,hrandfield,hscan,hset,"
    "hsetex,hsetnx,hstrlen,httl,hvals,incr,incrby,incrbyfloat,info,keys,lastsave,latency,"
    "latency|history,latency|latest,latency|reset,lcs,lindex,linsert,llen,lmove,lmpop,lpop,lpos,"
    "lpush,lpushx,lrange,lrem,lset,ltrim,memory,memory|usage,mget,module,module|list,monitor,mset,"
    "msetex,msetnx,object,object|encoding,object|idletime,object|refcount,persist,pexpire,"
    "pexpireat,pexpiretime,pfadd,pfcount,pfmerge,ping,psetex,psubscribe,pttl,publish,pubsub,"
    "pubsub|channels,pubsub|numpat,pubsub|numsub,pubsub|shardchannels,pubsub|shardnumsub,"
    "punsubscribe,randomkey,readonly,readwrite,rename,renamenx,restore,role,rpop,rpoplpush,rpush,"
    "rpushx,sadd,save,scan,scard,script,script|exists,script|flush,script|load,script|show,sdiff,"
    "sdiffstore,select,set,setbit,setex,setnx,setrange,sinter,sintercard,sinterstore,sismember,"
    "slowlog,slowlog|get,slowlog|len,slowlog|reset,smembers,smismember,smove,sort,sort_ro,spop,"
    "spublish,srandmember,srem,sscan,ssubscribe,strlen,subscribe,substr,sunion,sunionstore,"
    "sunsubscribe,time,touch,ttl,type,unlink,unsubscribe,unwatch,wait,waitaof,watch,xack,xackdel,"
    "xadd,xautoclaim,xclaim,xdel,xdelex,xgroup,xgroup|create,xgroup|createconsumer,"
    "xgroup|delconsumer,xgroup|destroy,xgroup|setid,xinfo,xinfo|consumers,xinfo|groups,"
    "xinfo|stream,xlen,xpending,xrange,xread,xreadgroup,xrevrange,xsetid,xtrim,zadd,zcard,zcount,"
    "zdiff,zdiffstore,zincrby,zinter,zintercard,zinterstore,zlexcount,zmpop,zmscore,zpopmax,"
    "zpopmin,zrandmember,zrange,zrangebylex,zrangebyscore,zrangestore,zrank,zrem,zremrangebylex,"
    "zremrangebyrank,zremrangebyscore,zrevrange,zrevrangebylex,zrevrangebyscore,zrevrank,zscan,"
    "zscore,zunion,zunionstore";

const char RESTRICTION_JSON_COMMANDS[] =
    "json.arrappend,json.arrindex,json.arrinsert,json.arrlen,json.arrpop,json.arrtrim,json.clear,"
    "json.debug,json.del,json.forget,json.get,json.merge,json.mget,json.mset,json.numincrby,"
    "json.nummultby,json.objkeys,json.objlen,json.resp,json.set,json.strappend,json.strlen,"
    "json.toggle,json.type";

#define ADMIN                                                                                      \
    "bgrewriteaof,bgsave,client|kill,client|list,client|no-evict,client|unblock,config,lastsave,"  \
    "latency,module,monitor,role,save,slowlog"

/* As in Redis. */
static const struct {
    const char *name, *commands;
} CATEGORIES[] = {
    {"@admin", ADMIN},
    {"@dangerous", ADMIN ",flushall,flushdb,info,keys,restore,sort,sort_ro"},
    {"@json", RESTRICTION_JSON_COMMANDS},
    {"@pubsub", "psubscribe,publish,pubsub,punsubscribe,spublish,ssubscribe,subscribe,sunsubscribe,"
                "unsubscribe"},
    {"@scripting", "eval,eval_ro,evalsha,evalsha_ro,fcall,fcall_ro,function,script"},
};

/* ---- words ----------------------------------------------------------------------------------- */

static int is_same(struct kvs_slice a, struct kvs_slice b)
{
    return a.len == b.len && strncasecmp(a.ptr, b.ptr, a.len) == 0;
}

/* The value of the next word that begins with this name. ptr is NULL if there is none. */
static struct kvs_slice value_next(struct kvs_slice *text, const char *name)
{
    while (text->len > 0 && text->ptr[0] != '#') {
        struct kvs_slice word = {text->ptr, 0};
        size_t taken;

        while (word.len < text->len && (unsigned char)word.ptr[word.len] > ' ') {
            word.len++;
        }
        taken = word.len > 0 ? word.len : 1;
        *text = kvs_slice(text->ptr + taken, text->len - taken);
        if (word.len >= strlen(name) && memcmp(word.ptr, name, strlen(name)) == 0) {
            return kvs_slice(word.ptr + strlen(name), word.len - strlen(name));
        }
    }
    return kvs_slice(NULL, 0);
}

struct restrictions restrictions_read(struct kvs_slice text)
{
    struct kvs_slice again = text;

    return (struct restrictions){value_next(&text, RESTRICTION_DENY),
                                 value_next(&again, RESTRICTION_CHANNELS)};
}

struct restrictions restrictions_of_token(const struct kvs_credential *c, const char *end)
{
    const char *rest = c->tables.ptr + c->tables.len;

    return restrictions_read(kvs_slice(rest, (size_t)(end - rest)));
}

static void word_add(struct kvs_buf *text, const char *name, struct kvs_slice value)
{
    if (value.ptr != NULL && !text->failed) {
        text->len--; /* the line feed */
        kvs_buf_printf(text, " %s%.*s\n", name, (int)value.len, value.ptr);
    }
}

void restrictions_add(struct kvs_buf *text, struct restrictions r)
{
    word_add(text, RESTRICTION_DENY, r.deny);
    word_add(text, RESTRICTION_CHANNELS, r.channels);
}

void restrictions_invert_hash(unsigned char *hash, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        hash[i] ^= 0xffu;
    }
}

/* ---- commands -------------------------------------------------------------------------------- */

/* The commands of a category, or else the name itself. */
static struct kvs_slice name_expand(struct kvs_slice name)
{
    for (size_t i = 0; name.len > 0 && name.ptr[0] == '@' && i < KVS_ARRAY_COUNT(CATEGORIES); i++) {
        if (is_same(name, kvs_slice_str(CATEGORIES[i].name))) {
            return kvs_slice_str(CATEGORIES[i].commands);
        }
    }
    return name;
}

static int list_denies(struct kvs_slice list, const char *command, struct kvs_slice next)
{
    while (list.len > 0) {
        for (struct kvs_slice names = name_expand(kvs_list_next(&list, ',')); names.len > 0;) {
            struct kvs_slice name = kvs_list_next(&names, ',');

            if (name.len > 0 && (name.ptr[0] | 0x20) == command[0] &&
                is_same(kvs_list_next(&name, '|'), kvs_slice_str(command)) &&
                (name.len == 0 || is_same(name, next))) {
                return 1;
            }
        }
    }
    return 0;
}

int restrictions_deny(const char *text, const char *command, struct kvs_slice next)
{
    struct kvs_slice rest = kvs_slice_str(text), lists;
    int is_denied = 0;

    while (!is_denied && (lists = value_next(&rest, RESTRICTION_DENY)).ptr != NULL) {
        do {
            is_denied = list_denies(kvs_list_next(&lists, ';'), command, next);
        } while (is_denied && lists.len > 0);
    }
    return is_denied;
}

/* ---- channels -------------------------------------------------------------------------------- */

static int has_any(struct kvs_slice text, const char *bytes)
{
    while (*bytes != '\0' && (text.len == 0 || memchr(text.ptr, *bytes, text.len) == NULL)) {
        bytes++;
    }
    return *bytes != '\0';
}

/* Each piece between two stars is looked for once, as early as possible. */
static int pattern_matches(struct kvs_slice pattern, struct kvs_slice name)
{
    int is_first = 1;

    for (const char *star; (star = memchr(pattern.ptr, '*', pattern.len)) != NULL; is_first = 0) {
        size_t len = (size_t)(star - pattern.ptr);
        const char *at = memmem(name.ptr, name.len, pattern.ptr, len);

        if (at == NULL || (is_first && at != name.ptr)) {
            return 0;
        }
        name = kvs_slice(at + len, name.len - (size_t)(at - name.ptr) - len);
        pattern = kvs_slice(star + 1, pattern.len - len - 1);
    }
    return (is_first ? name.len == pattern.len : name.len >= pattern.len) &&
           memcmp(name.ptr + name.len - pattern.len, pattern.ptr, pattern.len) == 0;
}

/* Only a star of ours can match the * and ? of a client's pattern. Its sets and escapes could hide
 * our other bytes, so from the first of them on it counts as a star. */
int restrictions_allow_channel(const char *text, struct kvs_slice name, int is_pattern)
{
    struct kvs_slice rest = kvs_slice_str(text), list;
    int is_limited = 0;

    for (size_t i = 0; is_pattern && i < name.len; i++) {
        name.len = name.ptr[i] == '[' || name.ptr[i] == '\\' ? i + 1 : name.len;
    }
    while ((list = value_next(&rest, RESTRICTION_CHANNELS)).ptr != NULL) {
        for (is_limited = 1; list.len > 0 && name.len <= CHANNEL_SIZE_MAX;) {
            if (pattern_matches(kvs_list_next(&list, ','), name)) {
                return 1;
            }
        }
    }
    return !is_limited;
}

int restrictions_keep_subscriptions(const char *text, const char *former)
{
    static const char *const COMMANDS[] = {"subscribe", "psubscribe", "ssubscribe"};
    struct kvs_slice rest = kvs_slice_str(former == NULL ? "" : former), none = {"", 0}, list;
    int keeps = 1;

    if (text == NULL) {
        return 1;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(COMMANDS); i++) {
        keeps &= !restrictions_deny(text, COMMANDS[i], none) ||
                 restrictions_deny(rest.ptr, COMMANDS[i], none);
    }
    if (restrictions_read(rest).channels.ptr == NULL) {
        return keeps && restrictions_allow_channel(text, kvs_slice_str("*"), 1);
    }
    while ((list = value_next(&rest, RESTRICTION_CHANNELS)).ptr != NULL) {
        while (list.len > 0) {
            keeps &= restrictions_allow_channel(text, kvs_list_next(&list, ','), 1);
        }
    }
    return keeps;
}

/* ---- other ways into a database -------------------------------------------------------------- */

int restrictions_cover(struct kvs_slice table, struct kvs_slice prefixes)
{
    while (prefixes.len > 0) {
        if (table_serves(table_name_uncopied(table), kvs_list_next(&prefixes, ',')).len > 0) {
            return 1;
        }
    }
    return 0;
}

int restrictions_bar(const struct kvs_request *req)
{
    static const char *const HARMLESS[] = {"tables.get", "tables.partitions", NULL};
    const struct kvs_method *m = req->method;

    if (!KVS_HAS(req, restrictions) || req->restrictions == NULL || m->param_count == 0 ||
        (m->param_count > 1 && strcmp(m->params[1].name, "procedure") == 0 &&
         kvs_slice_eq_str(kvs_arg(req, 1), "redis"))) {
        return 0;
    }
    return m->params[0].place == KVS_IN_PATH && strcmp(m->params[0].name, "table") == 0 &&
           kvs_word_index(kvs_slice_str(m->name), HARMLESS) < 0 &&
           restrictions_read(kvs_slice_str(req->restrictions)).deny.len > 0;
}

/* ---- what users write ------------------------------------------------------------------------ */

static int is_among(struct kvs_slice name, const char *list)
{
    for (struct kvs_slice all = kvs_slice_str(list); all.len > 0;) {
        if (is_same(kvs_list_next(&all, ','), name)) {
            return 1;
        }
    }
    return 0;
}

static int is_list(struct kvs_slice list)
{
    return kvs_credential_tables_ok(list) && kvs_utf8_valid(list) && list.ptr[0] != ',' &&
           list.ptr[list.len - 1] != ',' && memmem(list.ptr, list.len, ",,", 2) == NULL;
}

/* Whether it may be the command of a plugin, which this process need not have. A slip such as
 * config.set is not. */
static int may_be_added(struct kvs_slice name)
{
    struct kvs_slice command = kvs_list_next(&name, '|'), rest = command;
    struct kvs_slice family = kvs_list_next(&rest, '.');

    if (is_same(family, kvs_slice_str("json"))) {
        return is_among(command, RESTRICTION_JSON_COMMANDS);
    }
    return family.len > 0 && rest.len > 0 && !has_any(command, "*?[@;") && !has_any(name, "*?[;") &&
           !has_any(kvs_slice(family.ptr, 1), "+-") && !is_among(family, RESTRICTION_COMMANDS);
}

int restrictions_check(struct restrictions r, struct kvs_error *err)
{
    if (r.deny.ptr != NULL && !is_list(r.deny)) {
        return kvs_err(err, KVS_EINVAL,
                       "deny: expected commands separated by commas, as in 'flushdb,keys'");
    }
    while (r.deny.len > 0) {
        struct kvs_slice name = kvs_list_next(&r.deny, ',');

        if (!is_among(name, RESTRICTION_COMMANDS) && !is_among(name, MISSING) &&
            !may_be_added(name) && name_expand(name).ptr == name.ptr) {
            return kvs_err(err, KVS_EINVAL,
                           "deny: '%.*s' is not a command that can be denied, nor @admin, "
                           "@dangerous, @json, @pubsub or @scripting",
                           name.len < 100 ? (int)name.len : 0, name.ptr);
        }
    }
    if (r.channels.ptr != NULL && (!is_list(r.channels) || has_any(r.channels, "?[\\"))) {
        return kvs_err(err, KVS_EINVAL,
                       "channels: expected patterns separated by commas, as in 'shop:*,news'. "
                       "The only wildcard is *");
    }
    return 0;
}

static int is_repeated(struct kvs_slice text, const char *name)
{
    (void)value_next(&text, name);
    return value_next(&text, name).ptr != NULL;
}

int restrictions_check_text(struct kvs_slice text, struct kvs_error *err)
{
    return is_repeated(text, RESTRICTION_DENY) || is_repeated(text, RESTRICTION_CHANNELS)
               ? kvs_err(err, KVS_EINVAL, "deny= and channels= may each occur only once")
               : restrictions_check(restrictions_read(text), err);
}
