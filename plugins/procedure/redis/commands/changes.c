/* SPDX-License-Identifier: MIT
 *
 * From the changes of items to the events of Redis; see changes.h.
 *
 * Commands do not announce anything themselves. What one has changed is collected in
 * request.changes, and gets its name from RULES when it ends. */
#include "changes.h"

enum change_flag { EXISTED = 1, EXISTS = 2, EXPIRES = 4, IS_RESCHEDULED = 8 };

struct change {
    uint32_t flags;
    struct kvs_slice key;
};

enum rule_kind {
    RULE_NONE,
    RULE_WRITES,  /* if that leaves nothing, the event is only `del` */
    RULE_SETS,    /* the same, and it may set an expiry */
    RULE_REMOVES, /* if that leaves nothing, `del` follows its event */
    RULE_EXPIRES,
};

struct rule {
    enum rule_kind kind;
    uint32_t class;    /* enum notification */
    const char *event; /* NULL: the name of the command, or as event_of says */
};

/* clang-format off */
#define GENERIC(command, kind, event) [CMD_##command] = {RULE_##kind, NOTIFY_GENERIC, event}
#define STRING(command, kind, event)  [CMD_##command] = {RULE_##kind, NOTIFY_STRING, event}
#define HASH(command, kind, event)    [CMD_##command] = {RULE_##kind, NOTIFY_HASH, event}
#define SET(command, kind, event)     [CMD_##command] = {RULE_##kind, NOTIFY_SET, event}
#define LIST(command, kind, event)    [CMD_##command] = {RULE_##kind, NOTIFY_LIST, event}
#define ZSET(command, kind, event)    [CMD_##command] = {RULE_##kind, NOTIFY_ZSET, event}
#define STREAM(command, kind, event)  [CMD_##command] = {RULE_##kind, NOTIFY_STREAM, event}

static const struct rule RULES[COMMAND_COUNT_MAX] = {
    GENERIC(copy, WRITES, "copy_to"),  GENERIC(del, WRITES, NULL),
    GENERIC(delifeq, WRITES, NULL),    GENERIC(expire, EXPIRES, NULL),
    GENERIC(expireat, EXPIRES, NULL),  GENERIC(getdel, WRITES, NULL),
    GENERIC(getex, EXPIRES, NULL),     GENERIC(persist, EXPIRES, NULL),
    GENERIC(pexpire, EXPIRES, NULL),   GENERIC(pexpireat, EXPIRES, NULL),
    GENERIC(restore, WRITES, NULL),    GENERIC(unlink, WRITES, NULL),
    GENERIC(delex, WRITES, NULL),

    STRING(append, WRITES, NULL),      STRING(bitfield, WRITES, "setbit"),
    STRING(bitop, WRITES, "set"),      STRING(decr, WRITES, "incrby"),
    STRING(decrby, WRITES, "incrby"),  STRING(getset, WRITES, "set"),
    STRING(incr, WRITES, "incrby"),    STRING(incrby, WRITES, NULL),
    STRING(incrbyfloat, WRITES, NULL), STRING(mset, WRITES, "set"),
    STRING(msetex, SETS, "set"),       STRING(msetnx, WRITES, "set"),
    STRING(pfadd, WRITES, NULL),       STRING(pfmerge, WRITES, "pfadd"),
    STRING(psetex, SETS, "set"),       STRING(set, SETS, NULL),
    STRING(setbit, WRITES, NULL),      STRING(setex, SETS, "set"),
    STRING(setnx, WRITES, "set"),      STRING(setrange, WRITES, NULL),

    HASH(hdel, REMOVES, NULL),         HASH(hgetdel, REMOVES, "hdel"),
    HASH(hincrby, WRITES, NULL),       HASH(hincrbyfloat, WRITES, NULL),
    HASH(hmset, WRITES, "hset"),       HASH(hset, WRITES, NULL),
    HASH(hsetnx, WRITES, "hset"),      HASH(hsetrange, WRITES, "hset"),

    SET(sadd, WRITES, NULL),           SET(sdiffstore, WRITES, NULL),
    SET(sinterstore, WRITES, NULL),    SET(spop, REMOVES, NULL),
    SET(srem, REMOVES, NULL),          SET(sunionstore, WRITES, NULL),

    LIST(blmpop, REMOVES, NULL),       LIST(blpop, REMOVES, "lpop"),
    LIST(brpop, REMOVES, "rpop"),      LIST(linsert, WRITES, NULL),
    LIST(lmpop, REMOVES, NULL),        LIST(lpop, REMOVES, NULL),
    LIST(lpush, WRITES, NULL),         LIST(lpushx, WRITES, "lpush"),
    LIST(lrem, REMOVES, NULL),         LIST(lset, WRITES, NULL),
    LIST(ltrim, REMOVES, NULL),        LIST(rpop, REMOVES, NULL),
    LIST(rpush, WRITES, NULL),         LIST(rpushx, WRITES, "rpush"),
    LIST(sort, WRITES, "sortstore"),

    ZSET(bzmpop, REMOVES, NULL),       ZSET(bzpopmax, REMOVES, "zpopmax"),
    ZSET(bzpopmin, REMOVES, "zpopmin"), ZSET(zadd, WRITES, NULL),
    ZSET(zdiffstore, WRITES, NULL),    ZSET(zincrby, WRITES, "zincr"),
    ZSET(zinterstore, WRITES, NULL),   ZSET(zmpop, REMOVES, NULL),
    ZSET(zpopmax, REMOVES, NULL),      ZSET(zpopmin, REMOVES, NULL),
    ZSET(zrangestore, WRITES, NULL),   ZSET(zrem, REMOVES, NULL),
    ZSET(zremrangebylex, REMOVES, NULL), ZSET(zremrangebyrank, REMOVES, NULL),
    ZSET(zremrangebyscore, REMOVES, NULL), ZSET(zunionstore, WRITES, NULL),
    ZSET(geoadd, WRITES, "zadd"),      ZSET(georadius, WRITES, "georadiusstore"),
    ZSET(geosearchstore, WRITES, NULL), ZSET(georadiusbymember, WRITES, "georadiusstore"),

    STREAM(xadd, WRITES, NULL),        STREAM(xtrim, WRITES, NULL),
    STREAM(xgroup, WRITES, NULL),      STREAM(xsetid, WRITES, NULL),
};
/* clang-format on */

/* ---- effects --------------------------------------------------------------------------------- */

void effect_put(struct kvs_buf *b, struct effect e)
{
    kvs_buf_u8(b, (uint8_t)e.kind);
    kvs_buf_sized(b, e.event);
    kvs_buf_sized(b, e.key);
}

int effect_next(struct kvs_reader *r, struct effect *ret)
{
    ret->kind = kvs_read_u8(r);
    ret->event = kvs_read_sized(r);
    ret->key = kvs_read_sized(r);
    return !r->failed;
}

static void effects_apply(struct database *db, const struct kvs_buf *effects)
{
    struct kvs_reader all = kvs_read_begin(kvs_buf_slice(effects));
    struct effect e, message = {0};

    if (effects->failed) {
        outbox_lose(db);
        tracking_lose(db);
        return;
    }
    tracking_invalidate(db, all);
    while (effect_next(&all, &e)) {
        if (e.kind < EFFECT_GAP) {
            outbox_add(db, e);
        } else if (e.kind == EFFECT_MESSAGE) {
            message = e;
        } else if (e.kind == EFFECT_DELIVERY) {
            message_deliver(db, message, e);
        } else if (e.kind == EFFECT_DISCONNECT) {
            struct kvs_reader number = kvs_read_begin(e.key);

            listeners_disconnect(db, kvs_read_u32(&number));
        }
    }
}

static void effect_add(struct database *db, struct effect e)
{
    struct kvs_buf one;

    if (db->request != NULL) {
        effect_put(&db->request->effects, e);
        return;
    }
    buf_init(&one, db);
    effect_put(&one, e);
    effects_apply(db, &one);
    kvs_buf_fini(&one);
}

static void invalidate(struct database *db, struct kvs_slice key)
{
    if (tracking_is_used(db)) {
        effect_add(db, (struct effect){EFFECT_INVALIDATION, kvs_slice_str(""), key});
    }
}

static void notify(struct database *db, uint32_t class, const char *event, struct kvs_slice key)
{
    uint32_t kind = ((db->notifies & NOTIFY_KEYSPACE) != 0 ? EFFECT_KEYSPACE : 0) |
                    ((db->notifies & NOTIFY_KEYEVENT) != 0 ? EFFECT_KEYEVENT : 0);

    if ((db->notifies & class) != 0 && kind != 0) {
        effect_add(db, (struct effect){kind, kvs_slice_str(event), key});
    }
}

void changes_release(struct request *r)
{
    r->effects.failed |= r->changes.failed;
    if (r->effects.len > 0 || r->effects.failed) {
        effects_apply(r->db, &r->effects);
    }
}

void changes_read(struct call *c, struct kvs_slice key, int is_found)
{
    tracking_read(c->request, key);
    if (!is_found) {
        notify(c->request->db, NOTIFY_MISS, "keymiss", key);
    }
}

/* ---- names ----------------------------------------------------------------------------------- */

static void announce(struct database *db, struct rule rule, struct change change)
{
    int is_gone = (change.flags & EXISTS) == 0;

    if ((change.flags & (EXISTED | EXISTS)) == EXISTS) {
        notify(db, NOTIFY_NEW, "new", change.key);
    }
    if (rule.kind == RULE_EXPIRES) {
        rule.event = (change.flags & EXPIRES) != 0 ? "expire" : "persist";
    }
    if (!is_gone || rule.kind == RULE_REMOVES) {
        notify(db, rule.class, rule.event, change.key);
    }
    if (is_gone) {
        notify(db, NOTIFY_GENERIC, "del", change.key);
    } else if (rule.kind == RULE_SETS && (change.flags & EXPIRES) != 0 &&
               (change.flags & IS_RESCHEDULED) != 0) {
        notify(db, NOTIFY_GENERIC, "expire", change.key);
    }
}

/* Reads the next change, together with those of the same key that follow it. */
static int change_next(struct kvs_reader *all, struct change *ret)
{
    ret->flags = kvs_read_u8(all);
    ret->key = kvs_read_sized(all);
    while (!all->failed && all->rest.len > 0) {
        struct kvs_reader ahead = *all;
        uint32_t flags = kvs_read_u8(&ahead);

        if (!kvs_slice_eq(kvs_read_sized(&ahead), ret->key)) {
            break;
        }
        ret->flags = (ret->flags & (EXISTED | IS_RESCHEDULED)) | (flags & ~(uint32_t)EXISTED);
        *all = ahead;
    }
    return !all->failed;
}

/* The word after the keys of LMPOP and the like. */
static int pops_from(const struct call *c, const char *end)
{
    uint32_t i = command_is(c->command, BLOCKS) ? 2 : 1;
    int64_t count = 0;

    return integer_parse(c->argv[i], &count) && arg_is(c, i + 1 + (uint32_t)count, end);
}

static const char *group_event(const struct call *c)
{
    static const char *const WORDS[] = {"create", "createconsumer", "delconsumer", "destroy", NULL};
    static const char *const EVENTS[] = {"xgroup-setid", "xgroup-create", "xgroup-createconsumer",
                                         "xgroup-delconsumer", "xgroup-destroy"};

    return EVENTS[1 + arg_among(c, 1, WORDS)];
}

static const char *event_of(const struct call *c)
{
    static const char *const OPTIONS[] = {"incr", "nx", "xx", "gt", "lt", "ch", NULL};
    uint32_t i = 2;

    switch (c->command->id) {
    case CMD_lmpop:
    case CMD_blmpop:
        return pops_from(c, "left") ? "lpop" : "rpop";
    case CMD_zmpop:
    case CMD_bzmpop:
        return pops_from(c, "min") ? "zpopmin" : "zpopmax";
    case CMD_xgroup:
        return group_event(c);
    case CMD_zadd:
        while (arg_among(c, i, OPTIONS) > 0) {
            i++;
        }
        return arg_is(c, i, "incr") ? "zincr" : "zadd";
    default:
        return RULES[c->command->id].event != NULL ? RULES[c->command->id].event : c->command->name;
    }
}

/* For a command that moves something from its first key to its second. */
static void move_announce(struct call *c, struct change from, struct change to)
{
    struct database *db = c->request->db;
    int is_lmove = call_is(c, CMD_lmove) || call_is(c, CMD_blmove);

    if (is_lmove || call_is(c, CMD_rpoplpush) || call_is(c, CMD_brpoplpush)) {
        const char *pop = is_lmove && arg_is(c, 3, "left") ? "lpop" : "rpop";
        const char *push = is_lmove && arg_is(c, 4, "right") ? "rpush" : "lpush";

        announce(db, (struct rule){RULE_WRITES, NOTIFY_LIST, push}, to);
        announce(db, (struct rule){RULE_REMOVES, NOTIFY_LIST, pop}, from);
    } else if (call_is(c, CMD_smove)) {
        announce(db, (struct rule){RULE_REMOVES, NOTIFY_SET, "srem"}, from);
        if (to.flags != 0) {
            announce(db, (struct rule){RULE_WRITES, NOTIFY_SET, "sadd"}, to);
        }
    } else if (call_is(c, CMD_rename) || call_is(c, CMD_renamenx)) {
        notify(db, NOTIFY_NEW, "new", to.key);
        notify(db, NOTIFY_GENERIC, "rename_from", from.key);
        notify(db, NOTIFY_GENERIC, "rename_to", to.key);
    }
}

void changes_name(struct call *c)
{
    struct request *r = c->request;
    struct kvs_reader all = kvs_read_begin(kvs_buf_slice(&r->changes));
    struct change change, from = {0}, to = {0};
    struct rule rule = RULES[c->command->id];

    rule.event = rule.kind == RULE_NONE ? NULL : event_of(c);
    if (call_is(c, CMD_flushdb)) {
        effect_add(r->db, (struct effect){EFFECT_FLUSH, kvs_slice_str(""), kvs_slice_str("")});
    }
    while (!call_is(c, CMD_flushdb) && change_next(&all, &change)) {
        invalidate(r->db, change.key);
        if (rule.kind != RULE_NONE && (change.flags & (EXISTED | EXISTS)) != 0) {
            announce(r->db, rule, change);
        } else if (c->argc > 2) {
            from = kvs_slice_eq(change.key, c->argv[1]) ? change : from;
            to = kvs_slice_eq(change.key, c->argv[2]) ? change : to;
        }
    }
    if (from.flags != 0) {
        move_announce(c, from, to);
    }
    r->changes.len = 0;
}

static void change_put(struct request *r, struct change change)
{
    kvs_buf_u8(&r->changes, (uint8_t)change.flags);
    kvs_buf_sized(&r->changes, change.key);
}

void changes_note(struct request *r, struct kvs_slice key)
{
    change_put(r, (struct change){EXISTED | EXISTS, key});
}

void changes_add(struct call *c, const char *event, struct kvs_slice key)
{
    if (c->request->db->notifies != 0) {
        changes_name(c);
        notify(c->request->db, NOTIFY_STREAM, event, key);
    }
}

void changes_tell_fields(struct database *db, struct kvs_slice key, uint32_t events)
{
    static const struct rule EVENTS[] = {
        {RULE_NONE, NOTIFY_NEW, "new"},          {RULE_NONE, NOTIFY_HASH, "hset"},
        {RULE_NONE, NOTIFY_HASH, "hexpire"},     {RULE_NONE, NOTIFY_HASH, "hpersist"},
        {RULE_NONE, NOTIFY_EXPIRED, "hexpired"}, {RULE_NONE, NOTIFY_GENERIC, "del"}};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(EVENTS); i++) {
        if ((events & 1u << i) != 0) {
            notify(db, EVENTS[i].class, EVENTS[i].event, redis_key(key));
        }
    }
}

void changes_tell_reclaimed(struct database *db, struct kvs_slice key, int is_gone)
{
    invalidate(db, redis_key(key));
    changes_tell_fields(db, key, FIELDS_EXPIRED | (is_gone ? FIELDS_GONE : 0));
}

/* ---- from storage ---------------------------------------------------------------------------- */

/* What a request over HTTP has done, in the words of Redis. */
static struct rule rule_of(const struct kvs_txn_item *before, const struct kvs_txn_item *after)
{
    if (before != NULL && after != NULL && before->expires_at_ms != after->expires_at_ms &&
        kvs_slice_eq(before->value, after->value)) {
        return RULES[CMD_expire];
    }
    return after == NULL || is_string(type_of(after))
               ? (struct rule){RULE_SETS, NOTIFY_STRING, "set"}
               : (struct rule){RULE_WRITES, NOTIFY_GENERIC, "restore"};
}

/* Returns 0 if Redis has no key for the item. */
static int key_find(const struct kvs_txn_item *item, struct kvs_slice *ret)
{
    struct kvs_slice key = item_unwrap(*item).key;

    *ret = redis_key(key);
    return is_redis_key(key);
}

void changes_notice(struct database *db, const struct kvs_txn_change *told)
{
    const struct kvs_txn_item *before = told->before, *after = told->after;
    uint64_t now_ms = db->request != NULL ? db->request->txn->now_ms : kvs_now_ms(db->host);
    uint64_t until_ms = after == NULL ? 0 : after->expires_at_ms;
    struct kvs_txn_item former = before == NULL ? (struct kvs_txn_item){0} : item_unwrap(*before);
    struct change change;

    if (told->cause == KVS_CAUSE_UNDONE) {
        outbox_lose(db); /* it may have events that never happened */
        return;
    }
    if ((before == NULL && after == NULL) || db->is_rearranging ||
        !key_find(after != NULL ? after : before, &change.key)) {
        return;
    }
    if (before != NULL && before->expires_at_ms != 0 && before->expires_at_ms <= now_ms) {
        notify(db, NOTIFY_EXPIRED, "expired", change.key);
        before = NULL;
    } else if (is_spent_at(&former, now_ms)) {
        changes_tell_fields(db, former.key, FIELDS_EXPIRED | FIELDS_GONE);
        before = NULL;
    } else if (told->cause == KVS_CAUSE_REMOVED) {
        notify(db, NOTIFY_EVICTED, "evicted", change.key);
        before = NULL;
    }
    change.flags = (before != NULL ? EXISTED : 0) | (after != NULL ? EXISTS : 0) |
                   (until_ms != 0 ? EXPIRES : 0) |
                   (before == NULL || before->expires_at_ms != until_ms ? IS_RESCHEDULED : 0);
    if (db->request != NULL) {
        change_put(db->request, change);
        return;
    }
    invalidate(db, change.key);
    if (before != NULL || after != NULL) {
        announce(db, rule_of(before, after), change);
    }
}
