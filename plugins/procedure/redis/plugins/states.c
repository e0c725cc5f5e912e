/* SPDX-License-Identifier: MIT
 *
 * What command plugins keep for this partition; see plugins.h.
 *
 * A state follows the items through `changed`. Whenever that is not enough, as after a rollback,
 * the state is outdated: it gets no further call but `close`, and the next slice opens another. */
#include <stdalign.h>

#include "plugins.h"

#define UPKEEP_NS_MAX 20000000u /* upkeep cannot give way to the loop, as a long request does */
#define ARENA_SIZE    4096u

struct plugin_state {
    struct plugin_state *next;
    const struct plugin_command *opener;
    void *state;
    uint32_t partition_count; /* of the table, when it was opened */
    uint32_t is_outdated;
};

/* Closes those that are outdated. None may be in use. */
static void states_sweep(struct database *db)
{
    for (struct plugin_state **at = &db->plugin_states; *at != NULL;) {
        struct plugin_state *s = *at;

        if (!s->is_outdated) {
            at = &s->next;
            continue;
        }
        *at = s->next;
        s->opener->ops->close(s->state);
        kvs_free(db->host, &redis_memory, s, sizeof *s);
    }
}

static void states_check(struct database *db, const struct kvs_txn *txn)
{
    for (struct plugin_state *s = db->plugin_states; s != NULL; s = s->next) {
        s->is_outdated |= s->partition_count != partition_count(txn);
    }
    states_sweep(db);
}

void states_outdate(struct database *db)
{
    for (struct plugin_state *s = db->plugin_states; s != NULL; s = s->next) {
        s->is_outdated = 1;
    }
}

void states_free(struct database *db)
{
    states_outdate(db);
    states_sweep(db);
    KVS_ASSERT(db->host, db->plugin_states == NULL);
}

void *state_for(struct call *c)
{
    const struct plugin_command *p = command_plugin(c->command);
    struct database *db = c->request->db;
    struct plugin_state *s;
    void *state;

    KVS_ASSERT(db->host, !c->request->unit.has_written);
    states_check(db, c->txn);
    for (s = db->plugin_states; s != NULL; s = s->next) {
        if (s->opener->ops == p->ops) {
            return s->state;
        }
    }
    state = p->ops->open == NULL ? NULL : p->ops->open(p->self);
    if (state != NULL) {
        s = kvs_xcalloc(db->host, &redis_memory, sizeof *s);
        *s = (struct plugin_state){db->plugin_states, p, state, partition_count(c->txn), 0};
        db->plugin_states = s;
    }
    return state;
}

void states_notice(struct database *db, const struct kvs_txn_change *change)
{
    const struct kvs_txn_item *item = change->after != NULL ? change->after : change->before;
    struct kvs_command_key key;

    if (KVS_LIKELY(db->plugin_states == NULL)) {
        return;
    }
    if (change->cause == KVS_CAUSE_UNDONE) {
        states_outdate(db);
        return;
    }
    KVS_ASSERT(db->host, item != NULL);
    if (!is_redis_key(item->key)) {
        return;
    }
    key =
        (struct kvs_command_key){.name = redis_key(item_unwrap(*item).key), .position = item->key};
    for (const struct plugin_state *s = db->plugin_states; s != NULL; s = s->next) {
        if (!s->is_outdated && s->opener->ops->changed != NULL) {
            s->opener->ops->changed(s->state, &key);
        }
    }
}

/* The built-in commands that the plugin calls need a request, so this makes one up. */
static int upkeep_call(struct database *db, struct kvs_txn *txn, const struct plugin_state *s)
{
    alignas(16) char first[ARENA_SIZE];
    const struct kvs_slice name = kvs_slice_str(s->opener->command.name);
    struct kvs_buf output;
    struct request r = {.db = db, .txn = txn, .out = {.buf = &output, .protocol = 2}};
    struct call c = {.request = &r,
                     .txn = txn,
                     .out = &r.out,
                     .command = &s->opener->command,
                     .argv = &name,
                     .argc = 1};
    struct run run;
    int wish;

    buf_init(&output, db);
    r.changes = r.effects = r.notes = output;
    r.command = c.command;
    r.unit.budget.script_deadline_ns = txn->pace(txn) + UPKEEP_NS_MAX;
    kvs_arena_init(&c.arena, db->host, first, sizeof first);
    step_begin(&run, &c);
    slice_begin(&run);
    run.may_write = 0;
    run.told.state = s->state;
    wish = s->opener->ops->upkeep(s->opener->self, &run.told);
    run_end(&run, 0);
    KVS_ASSERT(db->host, !r.unit.has_written);
    kvs_arena_fini(&c.arena);
    kvs_buf_fini(&output);
    kvs_buf_fini(&r.changes);
    kvs_buf_fini(&r.effects);
    kvs_buf_fini(&r.notes);
    return wish;
}

enum kvs_upkeep states_upkeep(struct database *db, struct kvs_txn *txn)
{
    enum kvs_upkeep next = KVS_UPKEEP_DONE;

    states_check(db, txn);
    for (struct plugin_state *s = db->plugin_states; s != NULL; s = s->next) {
        int wish = s->opener->ops->upkeep == NULL ? KVS_COMMAND_IDLE : upkeep_call(db, txn, s);

        if (wish == KVS_COMMAND_CLOSE) {
            s->is_outdated = 1;
        } else if (wish == KVS_COMMAND_URGENT) {
            next = KVS_UPKEEP_AT_ONCE;
        } else if (wish == KVS_COMMAND_BUSY) {
            next = upkeep_sooner(next, KVS_UPKEEP_AT_LEISURE);
        }
    }
    states_sweep(db);
    return next;
}
