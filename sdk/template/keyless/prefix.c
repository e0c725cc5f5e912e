/* SPDX-License-Identifier: MIT
 *
 * Commands without a key, which work on all partitions of a database:
 *
 *   PREFIX.ADD prefix   stores a prefix, as a definition
 *   PREFIX.COUNT        replies with the number of keys under each stored prefix
 *
 * Each partition's leader remembers its counts, until a key changes or expires.
 *
 *   plan     the sized prefixes
 *   cursor   the sized position of the last key that was counted; u32 number of its prefix
 *   result   a u64 count for each prefix */
#include "kvs/binary.h"
#include "kvs/command.h"

#define PREFIX_COUNT_MAX 16u
#define PREFIX_SIZE_MAX  64u

static const struct kvs_mem_tag memory = {"command.prefix"};

struct plugin {
    const struct kvs_host *host;
};

/* How many keys under a prefix have a position up to `last`. */
struct tally {
    char prefix[PREFIX_SIZE_MAX], last[KVS_COMMAND_POSITION_SIZE_MAX];
    size_t prefix_len, last_len;
    uint64_t count;
    uint64_t expires_at_ms; /* the earliest deadline among those keys; 0: none */
    int is_complete;        /* no key follows `last` */
};

/* The state of a partition. */
struct cache {
    const struct kvs_host *host;
    uint64_t used_ms;
    struct tally tallies[PREFIX_COUNT_MAX];
};

/* ---- the first step of each command ---------------------------------------------------------- */

static void prefix_add(void *self, struct kvs_command_call *c)
{
    struct kvs_command_definition d = {.name = kvs_slice("", 0)};
    uint32_t others = 0;

    (void)self;
    if (c->argv[1].len == 0 || c->argv[1].len > PREFIX_SIZE_MAX) {
        kvs_resp_error(c, "ERR a prefix has 1 to %u bytes", PREFIX_SIZE_MAX);
        return;
    }
    do {
        if (!c->definition(c, d.name, &d)) {
            return;
        }
        others += d.name.ptr != NULL && !kvs_slice_eq(d.name, c->argv[1]);
    } while (d.name.ptr != NULL);
    if (others >= PREFIX_COUNT_MAX) {
        kvs_resp_error(c, "ERR a database may have %u prefixes", PREFIX_COUNT_MAX);
    } else if (c->define(c, c->argv[1], kvs_slice("", 0))) {
        kvs_resp_status(c, "OK");
    }
}

static void prefix_count(void *self, struct kvs_command_call *c)
{
    struct kvs_command_definition d = {.name = kvs_slice("", 0)};

    (void)self;
    while (c->definition(c, d.name, &d) && d.name.ptr != NULL) {
        kvs_buf_sized(c->result, d.name);
    }
    if (c->result->len == 0) {
        kvs_resp_map(c, 0); /* a reply instead of a plan ends the command */
    }
}

/* ---- the state of a partition ---------------------------------------------------------------- */

static void *cache_open(void *self)
{
    const struct kvs_host *host = ((const struct plugin *)self)->host;
    struct cache *cache = kvs_calloc(host, &memory, sizeof *cache);

    if (cache != NULL) {
        cache->host = host;
    }
    return cache;
}

static void cache_close(void *state)
{
    struct cache *cache = state;

    kvs_free(cache->host, &memory, cache, sizeof *cache);
}

static void tally_reset(struct tally *t)
{
    t->last_len = t->count = t->expires_at_ms = 0;
    t->is_complete = 0;
}

static void cache_changed(void *state, const struct kvs_command_key *key)
{
    struct cache *cache = state;

    for (struct tally *t = cache->tallies; t < cache->tallies + PREFIX_COUNT_MAX; t++) {
        if (key->name.len >= t->prefix_len && kvs_slice_eq(kvs_slice(key->name.ptr, t->prefix_len),
                                                           kvs_slice(t->prefix, t->prefix_len))) {
            tally_reset(t);
        }
    }
}

/* A state costs each write a little, so give it up if nobody has asked for a minute. */
static int cache_upkeep(void *self, struct kvs_command_call *c)
{
    const struct cache *cache = c->state;

    (void)self;
    if (c->now_ms > cache->used_ms + 60000 || c->memory_percent(c) >= 95) {
        return KVS_COMMAND_CLOSE;
    }
    return KVS_COMMAND_IDLE;
}

/* Returns the tally that ends at this position, so that a slice can extend it; or NULL. */
static struct tally *tally_find(struct kvs_command_call *c, uint32_t number,
                                struct kvs_slice prefix, struct kvs_slice position)
{
    struct cache *cache = c->state;
    struct tally *t;

    if (cache == NULL) {
        return NULL;
    }
    cache->used_ms = c->now_ms;
    t = &cache->tallies[number];
    if (!kvs_slice_eq(prefix, kvs_slice(t->prefix, t->prefix_len))) {
        t->prefix_len = prefix.len;
        memcpy(t->prefix, prefix.ptr, prefix.len);
        tally_reset(t);
    }
    if (t->expires_at_ms != 0 && t->expires_at_ms <= c->now_ms) {
        tally_reset(t);
    }
    return position.len == 0 || kvs_slice_eq(position, kvs_slice(t->last, t->last_len)) ? t : NULL;
}

static void tally_add(struct tally *t, const struct kvs_command_key *key)
{
    t->count++;
    t->last_len = key->position.len;
    memcpy(t->last, key->position.ptr, key->position.len);
    if (key->expires_at_ms != 0 &&
        (t->expires_at_ms == 0 || key->expires_at_ms < t->expires_at_ms)) {
        t->expires_at_ms = key->expires_at_ms;
    }
}

/* ---- the further steps of PREFIX.COUNT ------------------------------------------------------- */

/* Counts the keys behind a position. Returns 0 if the slice has to end. */
static int keys_count(struct kvs_command_call *c, uint32_t number, struct kvs_slice prefix,
                      struct kvs_slice position, uint64_t *count)
{
    struct tally *t = tally_find(c, number, prefix, position);
    struct kvs_command_key key;

    if (t != NULL && position.len == 0) {
        *count = t->count;
        position = kvs_slice(t->last, t->last_len);
    }
    while (t == NULL || !t->is_complete) {
        if (!c->walk(c, prefix, position, &key)) {
            return 0;
        }
        if (key.name.ptr == NULL) {
            break;
        }
        ++*count;
        position = key.position;
        if (t != NULL) {
            tally_add(t, &key);
        }
        if (!c->has_time(c)) {
            kvs_buf_sized(c->next, position);
            kvs_buf_u32(c->next, number);
            return 0;
        }
    }
    if (t != NULL) {
        t->is_complete = 1;
    }
    return 1;
}

static void count_scan(void *self, struct kvs_command_call *c)
{
    struct kvs_reader plan = kvs_read_begin(c->plan), cursor = kvs_read_begin(c->cursor);
    struct kvs_slice position = kvs_read_sized(&cursor);
    uint32_t first = kvs_read_u32(&cursor);
    int goes_on = 1;

    (void)self;
    for (uint32_t number = 0; plan.rest.len > 0; number++) {
        struct kvs_slice prefix = kvs_read_sized(&plan);
        uint64_t count = 0;

        if (number == PREFIX_COUNT_MAX || prefix.len == 0 || prefix.len > PREFIX_SIZE_MAX) {
            kvs_resp_error(c, "ERR the plan is malformed");
            return;
        }
        if (goes_on && number >= first) {
            goes_on = keys_count(c, number, prefix, position, &count);
            position = kvs_slice("", 0);
        }
        kvs_buf_u64(c->result, count);
    }
}

static void count_merge(void *self, struct kvs_command_call *c)
{
    (void)self;
    if (c->result->len == 0) {
        kvs_buf_append(c->result, c->partial.ptr, c->partial.len);
        return;
    }
    for (size_t at = 0; at + 8 <= c->partial.len && at + 8 <= c->result->len; at += 8) {
        char *sum = c->result->ptr + at;

        kvs_put_u64(sum, kvs_get_u64(sum) + kvs_get_u64(c->partial.ptr + at));
    }
}

static void count_finish(void *self, struct kvs_command_call *c)
{
    struct kvs_reader plan = kvs_read_begin(c->plan);
    struct kvs_reader counts = kvs_read_begin(kvs_buf_slice(c->result));

    (void)self;
    kvs_resp_map(c, counts.rest.len / 8);
    while (counts.rest.len >= 8) {
        kvs_resp_string(c, kvs_read_sized(&plan));
        kvs_resp_integer(c, (int64_t)kvs_read_u64(&counts));
    }
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static int plugin_init(const struct kvs_host *host, const void *conf, void **ret_self,
                       struct kvs_error *err)
{
    struct plugin *p = kvs_xcalloc(host, &memory, sizeof *p);

    (void)conf;
    (void)err;
    p->host = host;
    *ret_self = p;
    return 0;
}

static void plugin_fini(void *self)
{
    struct plugin *p = self;

    kvs_free(p->host, &memory, p, sizeof *p);
}

static const struct kvs_command commands[] = {
    /* name, arity, three zeros for no key, effect, function */
    {"prefix.add", 2, 0, 0, 0, KVS_COMMAND_ADDS, prefix_add},
    {"prefix.count", 1, 0, 0, 0, KVS_COMMAND_READS, prefix_count},
};

static const struct kvs_command_ops ops = {
    KVS_COMMANDS(commands),
    .example = "MSET user:1 a user:2 b\nPREFIX.ADD user:\nPREFIX.COUNT\nPREFIX.COUNT\n",
    .scan = count_scan,
    .merge = count_merge,
    .finish = count_finish,
    .open = cache_open,
    .close = cache_close,
    .upkeep = cache_upkeep,
    .changed = cache_changed,
    .memory = &memory,
};

KVS_PLUGIN(.kind = KVS_KIND_COMMAND, .caps = KVS_CAP_ANY_THREAD, .name = "prefix",
           .version = "0.1.0", .summary = "counts the keys under stored prefixes", .ops = &ops,
           .init = plugin_init, .fini = plugin_fini);
