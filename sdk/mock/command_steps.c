/* SPDX-License-Identifier: MIT
 *
 * Runs the steps of a command without a key, in one partition; see kvs_mock_steps_run. Each
 * definition is a sized name and a sized value, and they are kept in the order of their names. */
#include "command_run.h"
#include "kvs/binary.h"

/* Copies bytes into memory that ends with the step, so that a sanitizer sees a later use. */
static int step_copy(struct kvs_command_call *c, struct kvs_slice *bytes)
{
    char *copy = c->alloc(c, bytes->len);

    if (copy != NULL && bytes->len > 0) {
        memcpy(copy, bytes->ptr, bytes->len);
    }
    bytes->ptr = copy;
    return copy != NULL;
}

/* ---- keys ------------------------------------------------------------------------------------ */

/* The index of the first key whose position is not below this one. */
static uint32_t key_seek(const struct kvs_mock_steps *test, struct kvs_slice position)
{
    uint32_t low = 0, high = test->key_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (kvs_slice_cmp(test->keys[middle].position, position) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static int key_tell(struct run *r, uint32_t index, struct kvs_command_key *ret)
{
    *ret = r->steps->keys[index];
    return step_copy(&r->call, &ret->name) && step_copy(&r->call, &ret->position);
}

static int run_walk(struct kvs_command_call *c, struct kvs_slice prefix, struct kvs_slice after,
                    struct kvs_command_key *ret)
{
    struct run *r = kvs_mock__run_use(c);

    *ret = (struct kvs_command_key){0};
    if (!run_may(r, r->may_use_keys)) {
        return 0;
    }
    for (uint32_t i = key_seek(r->steps, after); i < r->steps->key_count; i++) {
        const struct kvs_command_key *key = &r->steps->keys[i];

        if (!kvs_slice_eq(key->position, after) && key->name.len >= prefix.len &&
            kvs_slice_eq(kvs_slice(key->name.ptr, prefix.len), prefix)) {
            return key_tell(r, i, ret);
        }
    }
    return 1;
}

static int run_find(struct kvs_command_call *c, struct kvs_slice position,
                    struct kvs_command_key *ret)
{
    struct run *r = kvs_mock__run_use(c);
    uint32_t i = key_seek(r->steps, position);

    *ret = (struct kvs_command_key){0};
    if (!run_may(r, r->may_use_keys)) {
        return 0;
    }
    if (i == r->steps->key_count || !kvs_slice_eq(r->steps->keys[i].position, position)) {
        return 1;
    }
    return key_tell(r, i, ret);
}

static int run_has_time(struct kvs_command_call *c)
{
    struct run *r = KVS_CONTAINER_OF(c, struct run, call);

    if (r->time_left == 0) {
        return 0;
    }
    r->time_left--;
    return 1;
}

static uint32_t run_memory_percent(struct kvs_command_call *c)
{
    return KVS_CONTAINER_OF(c, struct run, call)->steps->memory_percent;
}

/* ---- definitions ----------------------------------------------------------------------------- */

static int definition_take(struct kvs_reader *all, struct kvs_command_definition *ret)
{
    ret->name = kvs_read_sized(all);
    ret->value = kvs_read_sized(all);
    return !all->failed;
}

static void definition_put(struct kvs_buf *all, struct kvs_command_definition d)
{
    if (d.value.ptr != NULL) {
        kvs_buf_sized(all, d.name);
        kvs_buf_sized(all, d.value);
    }
}

static int run_definition(struct kvs_command_call *c, struct kvs_slice after,
                          struct kvs_command_definition *ret)
{
    struct run *r = kvs_mock__run_use(c);
    struct kvs_reader all = kvs_read_begin(kvs_buf_slice(r->steps->definitions));
    struct kvs_command_definition d;

    *ret = (struct kvs_command_definition){0};
    if (!run_may(r, r->may_use_definitions && after.len <= KVS_COMMAND_DEFINITION_NAME_SIZE_MAX)) {
        return 0;
    }
    while (definition_take(&all, &d)) {
        if (kvs_slice_cmp(d.name, after) > 0) {
            *ret = d;
            return step_copy(c, &ret->name) && step_copy(c, &ret->value);
        }
    }
    return 1;
}

static int run_define(struct kvs_command_call *c, struct kvs_slice name, struct kvs_slice value)
{
    struct run *r = kvs_mock__run_use(c);
    struct kvs_buf *former = r->steps->definitions, all;
    struct kvs_reader rest = kvs_read_begin(kvs_buf_slice(former));
    struct kvs_command_definition d, added = {name, value};
    int is_name = name.len > 0 && name.len <= KVS_COMMAND_DEFINITION_NAME_SIZE_MAX;

    if (!run_may(r, r->may_use_definitions && r->may_write && is_name)) {
        return 0;
    }
    kvs_buf_init(&all, former->host, former->tag);
    while (definition_take(&rest, &d)) {
        if (kvs_slice_cmp(d.name, name) >= 0) {
            definition_put(&all, added);
            added.value.ptr = NULL;
        }
        if (!kvs_slice_eq(d.name, name)) {
            definition_put(&all, d);
        }
    }
    definition_put(&all, added);
    if (all.failed) {
        kvs_buf_fini(&all);
        r->has_failed = 1;
        return 0;
    }
    kvs_buf_fini(former);
    *former = all;
    return 1;
}

/* ---- steps ----------------------------------------------------------------------------------- */

static int run_resume(struct kvs_command_call *c, uint32_t partition, struct kvs_slice cursor)
{
    struct run *r = kvs_mock__run_use(c);

    if (!run_may(r, partition == 0 && r->resumed != NULL)) {
        return 0;
    }
    kvs_buf_append(r->resumed, cursor.ptr, cursor.len);
    r->has_failed |= r->resumed->failed;
    return !r->has_failed;
}

static void steps_offer(struct run *r)
{
    r->call.walk = run_walk;
    r->call.find = run_find;
    r->call.has_time = run_has_time;
    r->call.memory_percent = run_memory_percent;
    r->call.definition = run_definition;
    r->call.define = run_define;
    r->call.resume = run_resume;
}

/* Returns whether the command goes on. A step that fails leaves the definitions as they were. */
static int step_run(struct run *r, void (*function)(void *self, struct kvs_command_call *c),
                    struct kvs_buf *result)
{
    struct kvs_buf *definitions = r->steps->definitions, former;
    size_t reply_at = r->call.reply->len;

    kvs_buf_init(&former, definitions->host, definitions->tag);
    kvs_buf_append(&former, definitions->ptr, definitions->len);
    if (former.failed) {
        r->has_failed = 1;
        return 0;
    }
    r->call.result = result;
    function(r->test->self, &r->call);
    kvs_mock__run_release(r);
    r->has_failed |= result->failed | r->call.next->failed | r->call.reply->failed;
    if (r->has_failed) {
        kvs_buf_fini(definitions);
        *definitions = former;
    } else {
        kvs_buf_fini(&former);
    }
    return !r->has_failed && r->call.reply->len == reply_at;
}

static int slice_run(struct run *r, struct kvs_buf *partial, struct kvs_buf *result)
{
    struct kvs_mock_steps *test = r->steps;

    if (test->slice_count++ > 0 && test->between_slices != NULL) {
        test->between_slices(test->command.arg);
    }
    if (test->state == NULL && test->command.ops->open != NULL) {
        test->state = test->command.ops->open(test->command.self);
    }
    kvs_buf_clear(partial);
    r->call.state = test->state;
    r->call.now_ms = test->command.now_ms;
    r->time_left = test->slice_length;
    r->may_use_keys = 1;
    if (!step_run(r, test->command.ops->scan, partial)) {
        return 0;
    }
    r->call.state = NULL;
    r->call.partial = kvs_buf_slice(partial);
    r->may_use_keys = 0;
    return step_run(r, test->command.ops->merge, result);
}

/* Moves the contents, and leaves `from` empty. */
static void buf_move(struct kvs_buf *to, struct kvs_buf *from)
{
    kvs_buf_fini(to);
    *to = *from;
    kvs_buf_init(from, to->host, to->tag);
}

/* Returns whether a further round follows. Its plan is in `next` then, and its cursor here. */
static int round_run(struct run *r, struct kvs_buf *cursor)
{
    struct kvs_buf partial, result;
    int goes_on;

    kvs_buf_init(&partial, cursor->host, cursor->tag);
    result = partial;
    r->may_use_definitions = 0;
    do {
        r->call.cursor = kvs_buf_slice(cursor);
        goes_on = slice_run(r, &partial, &result);
        buf_move(cursor, r->call.next);
    } while (goes_on && cursor->len > 0);
    r->may_use_definitions = r->may_write;
    r->resumed = cursor;
    goes_on = goes_on && step_run(r, r->test->ops->finish, &result);
    r->resumed = NULL;
    kvs_buf_fini(&partial);
    kvs_buf_fini(&result);
    return goes_on && !r->may_write && r->call.next->len > 0;
}

void kvs_mock__steps_run(struct run *r, const struct kvs_command *row)
{
    struct kvs_buf plan, cursor, next;
    int goes_on;

    kvs_buf_init(&plan, r->call.reply->host, r->call.reply->tag);
    cursor = next = plan;
    steps_offer(r);
    r->steps->slice_count = 0;
    r->call.next = &next;
    r->may_use_keys = 0;
    r->may_use_definitions = 1;
    r->may_write = row->effect != KVS_COMMAND_READS;
    r->call.has_rounds = !r->may_write;
    for (goes_on = step_run(r, row->run, &plan) && plan.len > 0; goes_on; buf_move(&plan, &next)) {
        r->call.plan = kvs_buf_slice(&plan);
        goes_on = round_run(r, &cursor);
    }
    kvs_buf_fini(&plan);
    kvs_buf_fini(&cursor);
    kvs_buf_fini(&next);
}

int kvs_mock_steps_upkeep(struct kvs_mock_steps *test)
{
    struct kvs_buf reply;
    struct run r;
    int wish;

    if (test->state == NULL || test->command.ops->upkeep == NULL) {
        return KVS_COMMAND_IDLE;
    }
    kvs_buf_init(&reply, test->definitions->host, test->definitions->tag);
    kvs_mock__run_begin(&r, &test->command, &reply);
    r.steps = test;
    steps_offer(&r);
    r.call.state = test->state;
    r.time_left = test->slice_length;
    wish = test->command.ops->upkeep(test->command.self, &r.call);
    kvs_mock__run_release(&r);
    kvs_buf_fini(&reply);
    if (wish == KVS_COMMAND_CLOSE) {
        kvs_mock_steps_close(test);
    }
    return wish;
}

void kvs_mock_steps_close(struct kvs_mock_steps *test)
{
    if (test->state != NULL) {
        test->command.ops->close(test->state);
        test->state = NULL;
    }
}
