/* SPDX-License-Identifier: MIT
 *
 * Calls `merge` and `finish` of a plugin on the client's server; see steps.h. There is no database
 * here, so they get only memory. */
#include "steps.h"

#define NO_MEMORY "OOM the server is out of memory"

struct merge {
    struct kvs_command_call told;
    struct kvs_arena arena;
    struct steps *steps;
    size_t allocated;
    uint32_t has_no_memory, has_used_database;
};

static struct merge *merge_of(struct kvs_command_call *told)
{
    return KVS_CONTAINER_OF(told, struct merge, told);
}

static int is_too_large(const struct kvs_command_call *told)
{
    return told->reply->len > KVS_COMMAND_REPLY_SIZE_MAX ||
           told->result->len > KVS_COMMAND_REPLY_SIZE_MAX;
}

static int merge_spend(struct kvs_command_call *told, uint64_t steps)
{
    struct merge *m = merge_of(told);

    (void)steps;
    m->has_no_memory |= told->reply->failed | told->result->failed | m->steps->next.failed |
                        m->steps->resumed.failed;
    return !m->has_no_memory && !m->has_used_database && !is_too_large(told);
}

static void *merge_alloc(struct kvs_command_call *told, size_t size)
{
    const size_t most = (size_t)4 * KVS_COMMAND_REPLY_SIZE_MAX;
    struct merge *m = merge_of(told);
    void *p = NULL;

    if (size <= most - m->allocated) {
        m->allocated += size;
        p = kvs_arena_alloc(&m->arena, size > 0 ? size : 1);
    }
    m->has_no_memory |= p == NULL;
    return p;
}

static int merge_resume(struct kvs_command_call *told, uint32_t partition, struct kvs_slice cursor)
{
    kvs_buf_varint(&merge_of(told)->steps->resumed, partition);
    kvs_buf_sized(&merge_of(told)->steps->resumed, cursor);
    return merge_spend(told, 0);
}

static int no_database(struct kvs_command_call *told)
{
    merge_of(told)->has_used_database = 1;
    return 0;
}

static uint32_t no_percent(struct kvs_command_call *told)
{
    return (uint32_t)no_database(told);
}

static int no_call(struct kvs_command_call *told, const struct kvs_slice *argv, uint32_t argc,
                   struct kvs_slice *ret_reply)
{
    (void)argv;
    (void)argc;
    (void)ret_reply;
    return no_database(told);
}

static int no_find(struct kvs_command_call *told, struct kvs_slice position,
                   struct kvs_command_key *ret)
{
    (void)position;
    (void)ret;
    return no_database(told);
}

static int no_walk(struct kvs_command_call *told, struct kvs_slice prefix, struct kvs_slice after,
                   struct kvs_command_key *ret)
{
    (void)prefix;
    return no_find(told, after, ret);
}

static int no_definition(struct kvs_command_call *told, struct kvs_slice after,
                         struct kvs_command_definition *ret)
{
    (void)after;
    (void)ret;
    return no_database(told);
}

static int no_define(struct kvs_command_call *told, struct kvs_slice name, struct kvs_slice value)
{
    (void)name;
    (void)value;
    return no_database(told);
}

static int is_one_value(struct kvs_slice bytes, uint32_t protocol)
{
    struct kvs_resp value;

    return bytes.len > 0 && kvs_resp_next(&bytes, protocol, &value) && bytes.len == 0;
}

/* Empties the reply, so that an error can take its place. */
static struct out reply_anew(const struct conn *c, struct kvs_buf *reply)
{
    kvs_buf_fini(reply);
    return (struct out){.buf = reply, .protocol = c->out.protocol};
}

/* Replaces the reply with an error if the function has failed or has broken its contract. */
static void outcome_check(const struct conn *c, struct merge *m, int needs_reply)
{
    const char *name = c->steps->command->name;
    struct kvs_buf *reply = m->told.reply;
    struct out o;

    (void)merge_spend(&m->told, 0);
    if (m->has_no_memory) {
        o = reply_anew(c, reply);
        reply_error(&o, NO_MEMORY);
    } else if (m->has_used_database) {
        o = reply_anew(c, reply);
        reply_error(&o, "ERR '%s' has a bug: its merge or finish uses the database", name);
    } else if (is_too_large(&m->told)) {
        o = reply_anew(c, reply);
        reply_error(&o, "ERR the reply would exceed %u MiB: ask for less",
                    KVS_COMMAND_REPLY_SIZE_MAX >> 20);
    } else if ((needs_reply || reply->len > 0) &&
               !is_one_value(kvs_buf_slice(reply), c->out.protocol)) {
        o = reply_anew(c, reply);
        reply_error(&o, "ERR '%s' has a bug: its reply is not one RESP value", name);
    }
}

/* Calls `merge`, or `finish` if there is no partial result. */
static void plugin_call(struct conn *c, const struct kvs_slice *partial, struct kvs_buf *reply)
{
    struct steps *s = c->steps;
    const struct plugin_command *p = command_plugin(s->command);
    struct merge m = {.told = {.size = sizeof m.told,
                               .argc = s->argc,
                               .protocol = c->out.protocol,
                               .now_ms = kvs_now_ms(c->hub->host),
                               .reply = reply,
                               .call = no_call,
                               .spend = merge_spend,
                               .alloc = merge_alloc,
                               .plan = kvs_buf_slice(&s->plan),
                               .result = &s->result,
                               .walk = no_walk,
                               .find = no_find,
                               .has_time = no_database,
                               .memory_percent = no_percent,
                               .definition = no_definition,
                               .define = no_define,
                               .next = partial == NULL ? &s->next : NULL,
                               .resume = partial == NULL ? merge_resume : NULL},
                      .steps = s};
    struct kvs_slice *argv;

    KVS_ASSERT(c->hub->host, reply->len == 0);
    kvs_arena_init(&m.arena, c->hub->host, NULL, 0);
    argv = merge_alloc(&m.told, s->argc * sizeof *argv);
    if (argv != NULL) {
        command_split(c->in.ptr + c->in_at, s->argc, argv);
        m.told.argv = argv;
        if (partial != NULL) {
            m.told.partial = *partial;
            p->ops->merge(p->self, &m.told);
        } else {
            p->ops->finish(p->self, &m.told);
        }
    }
    kvs_arena_fini(&m.arena);
    outcome_check(c, &m, partial == NULL && s->next.len == 0);
}

void merge_slice(struct conn *c, struct kvs_slice partial, struct kvs_buf *reply)
{
    plugin_call(c, &partial, reply);
}

void merge_finish(struct conn *c, struct kvs_buf *reply)
{
    plugin_call(c, NULL, reply);
}
