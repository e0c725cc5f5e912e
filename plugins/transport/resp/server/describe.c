/* SPDX-License-Identifier: MIT
 *
 * COMMAND: describes the commands as Redis 7.0 does; see server.h. Clients learn from it
 * where the keys are, and which commands only read. */
#include "server.h"

#define NAMES_MAX 2000u /* of COMMAND INFO; the loop serves no other client meanwhile */

/* The commands that take constant or logarithmic time, by the measure of Redis. */
static const char *const FAST =
    "append,asking,auth,bitfield_ro,bzpopmax,bzpopmin,dbsize,decr,decrby,delifeq,discard,echo,"
    "delex,digest,exists,expire,"
    "expireat,expiretime,get,getbit,getdel,getex,getset,hdel,hello,hexists,hget,hgetdel,hincrby,"
    "hexpire,hexpireat,hexpiretime,hgetex,hpersist,hpexpire,hpexpireat,hpexpiretime,hpttl,hsetex,"
    "httl,"
    "hincrbyfloat,hlen,hmget,hmset,hset,hsetnx,hstrlen,incr,incrby,incrbyfloat,lastsave,llen,lpop,"
    "lpush,lpushx,mget,multi,persist,pexpire,pexpireat,pexpiretime,pfadd,ping,pttl,publish,quit,"
    "readonly,readwrite,renamenx,reset,role,rpop,rpush,rpushx,sadd,scard,select,setnx,sismember,"
    "smismember,smove,spop,spublish,srem,strlen,time,touch,ttl,type,unlink,unwatch,watch,xack,xadd,"
    "xautoclaim,xclaim,xdel,xlen,xsetid,zadd,zcard,zcount,zincrby,zlexcount,zmscore,zpopmax,"
    "xackdel,xdelex,zpopmin,"
    "zrank,zrem,zrevrank,zscore";

/* The category of each command that reads or writes keys. */
#define IN(category, name, ...) [CMD_##name] = category,
#define IN_KEYSPACE(...)        IN("@keyspace", __VA_ARGS__)
#define IN_STRING(...)          IN("@string", __VA_ARGS__)
#define IN_HASH(...)            IN("@hash", __VA_ARGS__)
#define IN_SET(...)             IN("@set", __VA_ARGS__)
#define IN_LIST(...)            IN("@list", __VA_ARGS__)
#define IN_SORTED_SET(...)      IN("@sortedset", __VA_ARGS__)
#define IN_GEO(...)             IN("@geo", __VA_ARGS__)
#define IN_STREAM(...)          IN("@stream", __VA_ARGS__)
/* clang-format off */
static const char *const FAMILIES[COMMAND_COUNT_MAX] = {
    KEY_COMMANDS(IN_KEYSPACE) STRING_COMMANDS(IN_STRING) HASH_COMMANDS(IN_HASH) SET_COMMANDS(IN_SET)
    LIST_COMMANDS(IN_LIST) SORTED_SET_COMMANDS(IN_SORTED_SET) STREAM_COMMANDS(IN_STREAM)
    GEO_COMMANDS(IN_GEO) [CMD_flushall] = "@keyspace"};
/* clang-format on */

struct traits {
    int reads, writes, is_script, is_pubsub, is_fast;
};

static struct traits traits_of(const struct command *c)
{
    struct kvs_slice name = kvs_slice_str(c->name);
    int has_data = FAMILIES[c->id] != NULL || command_is(c, FROM_PLUGIN);
    struct traits t = {.is_script = !has_data && command_is(c, RUNS_SCRIPT),
                       .is_pubsub = command_is(c, CHANNELS) || command_is(c, SUBSCRIBES),
                       .is_fast = kvs_table_in(FAST, name)};

    t.writes = has_data && (command_is(c, FREES) || c->id == CMD_flushall);
    t.reads = has_data ? !t.writes : t.is_script && !command_is(c, FREES);
    return t;
}

/* Replies with those that are not NULL. */
static void reply_names(struct out *o, const char *const *names, size_t count)
{
    size_t at = o->buf->len;
    uint64_t n = 0;

    for (size_t i = 0; i < count; i++) {
        if (names[i] != NULL) {
            reply_status(o, names[i]);
            n++;
        }
    }
    reply_head_at(o, at, AS_SET, n);
}

static const char *name_if(int holds, const char *name)
{
    return holds ? name : NULL;
}

static int sorts(const struct command *c)
{
    return c->id == CMD_sort || c->id == CMD_sort_ro;
}

static void reply_flags(struct out *o, const struct command *c, struct traits t)
{
    const char *const names[] = {name_if(t.writes, "write"),
                                 name_if(t.reads, "readonly"),
                                 name_if(command_is(c, ADDS), "denyoom"),
                                 name_if(t.is_pubsub, "pubsub"),
                                 name_if(command_is(c, NO_SCRIPT), "noscript"),
                                 name_if(command_is(c, BLOCKS), "blocking"),
                                 name_if(t.is_fast, "fast"),
                                 name_if(command_is(c, ANYONE), "no_auth"),
                                 name_if(t.is_script, "no_mandatory_keys"),
                                 name_if(keys_move(c), "movablekeys")};

    reply_names(o, names, KVS_ARRAY_COUNT(names));
}

static void reply_categories(struct out *o, const struct command *c, struct traits t)
{
    const char *const names[] = {name_if(t.writes, "@write"),
                                 name_if(t.reads && !t.is_script, "@read"),
                                 command_is(c, FROM_PLUGIN)                      ? NULL
                                 : kvs_table_in("*bit*", kvs_slice_str(c->name)) ? "@bitmap"
                                 : strncmp(c->name, "pf", 2) == 0                ? "@hyperloglog"
                                 : sorts(c)                                      ? "@list"
                                                                                 : FAMILIES[c->id],
                                 name_if(sorts(c), "@set"),
                                 name_if(sorts(c), "@sortedset"),
                                 name_if(t.is_pubsub, "@pubsub"),
                                 t.is_fast ? "@fast" : "@slow",
                                 name_if(command_is(c, BLOCKS), "@blocking"),
                                 name_if(t.is_script, "@scripting")};

    reply_names(o, names, KVS_ARRAY_COUNT(names));
}

/* ---- key specifications ---------------------------------------------------------------------- */

static void part_begin(struct out *o, const char *part, const char *type, uint64_t field_count)
{
    reply_text(o, part);
    reply_head(o, AS_MAP, 2);
    reply_text(o, "type");
    reply_text(o, type);
    reply_text(o, "spec");
    reply_head(o, AS_MAP, field_count);
}

static void field(struct out *o, const char *name, int64_t value)
{
    reply_text(o, name);
    reply_int(o, value);
}

/* The search begins at this index, or with 0, behind the word STREAMS. -1: it cannot be told. */
static void specification_begin(struct out *o, struct traits t, int64_t index)
{
    reply_head(o, AS_MAP, 3);
    reply_text(o, "flags");
    reply_head(o, AS_SET, 1);
    reply_status(o, t.is_pubsub ? "not_key" : t.writes || (t.is_script && !t.reads) ? "RW" : "RO");
    if (index < 0) {
        part_begin(o, "begin_search", "unknown", 0);
        return;
    }
    if (index > 0) {
        part_begin(o, "begin_search", "index", 1);
        field(o, "index", index);
        return;
    }
    part_begin(o, "begin_search", "keyword", 2);
    reply_text(o, "keyword");
    reply_text(o, "STREAMS");
}

static void range(struct out *o, int64_t last, int64_t step, int64_t limit)
{
    part_begin(o, "find_keys", "range", 3);
    field(o, "lastkey", last);
    field(o, "keystep", step);
    field(o, "limit", limit);
}

static void reply_specifications(struct out *o, const struct command *c, struct traits t)
{
    struct counted_keys counted = keys_counted(c);

    reply_head(o, AS_SET, (uint64_t)(c->first_key > 0) + (uint64_t)keys_move(c));
    if (c->first_key > 0) {
        specification_begin(o, t, c->first_key);
        range(o, c->last_key < 0 ? c->last_key : c->last_key - c->first_key, c->key_step, 0);
    }
    if (counted.count_at > 0) {
        specification_begin(o, t, counted.count_at);
        part_begin(o, "find_keys", "keynum", 3);
        field(o, "keynumidx", 0);
        field(o, "firstkey", 1);
        field(o, "keystep", counted.step);
    } else if (command_is(c, KEY_OPTIONS)) {
        specification_begin(o, t, -1);
        part_begin(o, "find_keys", "unknown", 0);
    } else if (keys_move(c)) {
        specification_begin(o, t, 0);
        field(o, "startfrom", c->id == CMD_xread ? 1 : 4);
        range(o, -1, 1, 2);
    }
}

/* ---- the subcommands ------------------------------------------------------------------------- */

static void command_describe(struct out *o, const struct command *c)
{
    if (c == NULL) {
        reply_null(o);
        return;
    }
    reply_array(o, 10);
    reply_text(o, c->name);
    reply_int(o, c->arity);
    reply_flags(o, c, traits_of(c));
    reply_int(o, c->first_key);
    reply_int(o, c->last_key);
    reply_int(o, c->key_step);
    reply_categories(o, c, traits_of(c));
    reply_head(o, AS_SET, 0); /* tips */
    reply_specifications(o, c, traits_of(c));
    reply_head(o, AS_SET, 0); /* subcommands */
}

static void command_getkeys(const struct local *l)
{
    const struct command *c = command_find(&l->conn->hub->resp->commands, l->argv[2]);
    const struct kvs_slice *argv = l->argv + 2;
    size_t at = l->out->buf->len;
    uint32_t count = 0;
    struct keys keys;

    if (c == NULL) {
        reply_error(l->out, "ERR Invalid command specified");
    } else if ((c->first_key == 0 && !keys_move(c)) || traits_of(c).is_pubsub) {
        reply_error(l->out, "ERR The command has no key arguments");
    } else if (!command_takes(c, l->argc - 2)) {
        reply_error(l->out, "ERR Invalid number of arguments specified for command");
    } else {
        key_indexes_begin(&keys, c, argv, l->argc - 2);
        for (uint32_t i; (i = key_index_next(&keys)) > 0; count++) {
            reply_bulk(l->out, argv[i]);
        }
        count > 0 || traits_of(c).is_script
            ? reply_head_at(l->out, at, AS_ARRAY, count)
            : reply_error(l->out, "ERR Invalid arguments specified for command");
    }
}

void about_command(const struct local *l)
{
    const struct command_index *index = &l->conn->hub->resp->commands;
    int is_info = local_is(l, 1, "info"), is_list = local_is(l, 1, "list") && l->argc == 2;

    if (is_info && l->argc - 2 > NAMES_MAX) {
        reply_error(l->out, "ERR COMMAND INFO takes at most %u names", NAMES_MAX);
    } else if (is_info && l->argc > 2) {
        reply_array(l->out, l->argc - 2);
        for (uint32_t i = 2; i < l->argc; i++) {
            command_describe(l->out, command_find(index, l->argv[i]));
        }
    } else if (l->argc == 1 || is_info || is_list) {
        reply_array(l->out, index->count);
        for (uint32_t i = 0; i < index->count; i++) {
            is_list ? reply_text(l->out, index->all[i]->name)
                    : command_describe(l->out, index->all[i]);
        }
    } else if (local_is(l, 1, "getkeys") && l->argc > 2) {
        command_getkeys(l);
    } else if (local_is(l, 1, "count")) {
        reply_int(l->out, index->count);
    } else if (local_is(l, 1, "docs")) {
        reply_head(l->out, AS_MAP, 0);
    } else {
        local_unknown(l);
    }
}
