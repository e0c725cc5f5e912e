/* SPDX-License-Identifier: MIT
 *
 * The indexes of one partition; see index.h. A partition cannot read the schemas, which are stored
 * in the first one. It learns from each plan which indexes there are.
 *
 * In the background, it frees dropped indexes, reads marked keys, and goes on building. Nothing
 * depends on that: a query does itself what it needs. */
#include <inttypes.h>
#include <stdio.h>

#include "index.h"

#define CLOCK_SKEW_MS 60000u /* a census from further in the future counts as one of now */
#define REST_MS       5000u  /* after a key was too long for the upkeep */
#define IN_USE_MS     3u     /* after a slice, which does the work of the upkeep itself */
#define RECOUNT_MS    10000u
#define FREED_AT_ONCE 64u

struct state {
    struct search *search;
    struct index *indexes, *dropped;
    uint64_t census_ms;      /* of the newest census */
    struct kvs_buf ids;      /* the same */
    uint32_t is_settled;     /* all indexes are complete and fresh, and no slice has come since */
    struct kvs_work freeing; /* after it was closed */
};

/* ---- the status of the cluster --------------------------------------------------------------- */

/* Other loops do the same, so this repeats until its text was the latest. */
static void missing_report(struct search *search)
{
    const struct kvs_host *host = search->host;
    uint64_t count;

    do {
        char text[200] = "";

        count = atomic_load_explicit(&search->missing_count, memory_order_seq_cst);
        if (count > 0) {
            (void)snprintf(text, sizeof text,
                           "lacks memory for its search indexes, which leave out %" PRIu64
                           " keys. Searches are still right, but read those keys one by one",
                           count);
        }
        host->finding(host->ctx,
                      &(struct kvs_finding){.name = "search_index_incomplete",
                                            .advice = "raise memory_limit, delete keys, or drop "
                                                      "an index with FT.DROPINDEX",
                                            .text = text,
                                            .is_fault = 1});
    } while (count != atomic_load_explicit(&search->missing_count, memory_order_seq_cst));
}

static void missing_set(struct search *search, struct index *index, uint64_t count)
{
    if (count == index->missing_count) {
        return;
    }
    (void)atomic_fetch_add_explicit(&search->missing_count, count - index->missing_count,
                                    memory_order_seq_cst);
    index->missing_count = count;
    missing_report(search);
}

/* ---- which indexes there are ----------------------------------------------------------------- */

void *state_open(void *self)
{
    struct search *search = self;
    struct state *state = kvs_calloc(search->host, &search_memory, sizeof *state);

    if (state != NULL) {
        state->search = search;
        kvs_buf_init(&state->ids, search->host, &search_memory);
    }
    return state;
}

static int is_listed(const struct state *state, uint64_t id)
{
    for (size_t at = 0; at + sizeof id <= state->ids.len; at += sizeof id) {
        if (kvs_get_u64(state->ids.ptr + at) == id) {
            return 1;
        }
    }
    return 0;
}

/* Leaves those that are no longer used to the upkeep. */
static void indexes_sweep(struct state *state)
{
    for (struct index **at = &state->indexes; *at != NULL;) {
        struct index *index = *at;

        if (!index->is_broken) {
            at = &index->next;
            continue;
        }
        missing_set(state->search, index, 0);
        *at = index->next;
        index->next = state->dropped;
        state->dropped = index;
    }
}

static void ids_set(struct state *state, struct kvs_slice ids)
{
    kvs_buf_fini(&state->ids);
    kvs_buf_append(&state->ids, ids.ptr, ids.len); /* without memory, none is listed */
    for (struct index *index = state->indexes; index != NULL; index = index->next) {
        index->is_broken |= !is_listed(state, index->id);
    }
    indexes_sweep(state);
}

static void dropped_free_some(struct state *state, size_t count)
{
    struct index *next = state->dropped->next;

    if (index_free_some(state->dropped, count)) {
        state->dropped = next;
    }
}

static void dropped_free_all(struct kvs_work *work)
{
    struct state *state = KVS_CONTAINER_OF(work, struct state, freeing);

    while (state->dropped != NULL) {
        dropped_free_some(state, SIZE_MAX);
    }
}

static void state_free(struct kvs_work *work)
{
    struct state *state = KVS_CONTAINER_OF(work, struct state, freeing);

    KVS_ASSERT(state->search->host, state->indexes == NULL && state->dropped == NULL);
    kvs_free(state->search->host, &search_memory, state, sizeof *state);
}

/* Freeing a million rows takes a third of a second, for which the loop must not stand still. */
void state_close(void *closed)
{
    struct state *state = closed;
    const struct kvs_host *host = state->search->host;

    ids_set(state, kvs_slice("", 0));
    if (state->dropped != NULL) {
        dropped_free_some(state, FREED_AT_ONCE);
    }
    if (state->dropped == NULL ||
        !atomic_load_explicit(&state->search->is_running, memory_order_acquire)) {
        dropped_free_all(&state->freeing);
        state_free(&state->freeing);
        return;
    }
    state->freeing =
        (struct kvs_work){.reply_loop = KVS_LOOP_NONE, .run = dropped_free_all, .done = state_free};
    host->queue_submit(host->ctx, state->search->queue, &state->freeing);
}

void state_follow(struct step *s, struct census census)
{
    struct state *state = s->call->state;
    uint64_t now_ms = s->call->now_ms;

    if (state == NULL) {
        return;
    }
    state->is_settled = 0;
    if (census.ids.len > INDEX_COUNT_MAX * sizeof(uint64_t)) {
        return;
    }
    if (census.time_ms < state->census_ms && state->census_ms <= now_ms + CLOCK_SKEW_MS) {
        return;
    }
    state->census_ms = census.time_ms > now_ms + CLOCK_SKEW_MS ? now_ms : census.time_ms;
    if (!kvs_slice_eq(census.ids, kvs_buf_slice(&state->ids))) {
        ids_set(state, census.ids);
    }
}

int state_has_all(const struct step *s)
{
    const struct state *state = s->call->state;
    size_t count = 0;

    for (const struct index *index = state == NULL ? NULL : state->indexes; index != NULL;
         index = index->next) {
        count += !index->is_broken;
    }
    return state != NULL && count == state->ids.len / sizeof(uint64_t);
}

int state_wants(const struct step *s, uint64_t id)
{
    const struct state *state = s->call->state;

    if (state == NULL) {
        return 0;
    }
    for (const struct index *index = state->indexes; index != NULL; index = index->next) {
        if (index->id == id && !index->is_broken) {
            return 0;
        }
    }
    return s->call->memory_percent(s->call) < BUILD_BELOW_PERCENT;
}

struct index *state_index(struct step *s, const struct schema *schema)
{
    struct state *state = s->call->state;
    struct index *index;

    if (state == NULL || !is_listed(state, schema->id)) {
        return NULL;
    }
    for (index = state->indexes; index != NULL; index = index->next) {
        if (index->id != schema->id || index->is_broken) {
            continue;
        }
        if (kvs_slice_eq(index->stored, schema->stored)) {
            index->used_ms = s->call->now_ms;
            return index;
        }
        index->is_broken = 1; /* one of the two plans was made up */
    }
    index = index_new(s->search->host, schema);
    if (index != NULL) {
        index->next = state->indexes;
        state->indexes = index;
    }
    return index;
}

void state_changed(void *changed, const struct kvs_command_key *key)
{
    struct state *state = changed;

    for (struct index *index = state->indexes; index != NULL; index = index->next) {
        for (uint32_t i = 0; i < index->prefix_count; i++) {
            if (has_prefix(key->name, index->prefixes[i])) {
                state->is_settled = 0;
                index_mark(index, key->position, search_time_ns(state->search));
                break;
            }
        }
    }
}

/* ---- upkeep ---------------------------------------------------------------------------------- */

/* These do one kind of work for an index, until that is done or the step is late. */

static int rows_shed(struct step *s, struct index *index, const struct schema *schema)
{
    index->counted.len = index->counted_ms = 0;
    for (uint32_t count = 1; index_shed(s, index, schema); count++) {
        if (!step_spend(s, WORK_PER_US)) {
            return 0;
        }
        if (s->is_late ||
            (count % FREED_AT_ONCE == 0 && s->call->memory_percent(s->call) < SHED_FROM_PERCENT)) {
            break;
        }
    }
    return 1;
}

static int marks_clear(struct step *s, struct index *index, const struct schema *schema)
{
    struct position position;

    do {
        if (!index_refresh(s, index, schema, kvs_slice("", 0), &position)) {
            return 0;
        }
    } while (position.len > 0 && !index->is_broken && !s->is_late);
    return 1;
}

int build_continue(struct step *s, struct index *index, const struct schema *schema)
{
    const struct row *row;
    struct kvs_slice built;
    struct walk w;

    index->counted.len = index->counted_ms = 0;
    if (!step_keep(s, kvs_buf_slice(&index->built), &built)) {
        return 0;
    }
    if (!walk_begin(s, schema, index, NULL, built, &w)) {
        return 0;
    }
    do {
        if (!walk_next(s, &w, &row)) {
            return 0;
        }
    } while (row != NULL);
    return 1;
}

/* Counts the keys that the index does not cover. */
static int missing_count(struct step *s, struct index *index, const struct schema *schema)
{
    struct key_walk keys;

    if (index->counted.len == 0) {
        index_position_set(index, &index->counted, kvs_buf_slice(&index->built));
        index->counted_so_far = 0;
    }
    if (!keys_begin(s, schema, kvs_buf_slice(&index->counted), &keys)) {
        return 0;
    }
    while (keys.key.name.ptr != NULL) {
        index->counted_so_far++;
        index_position_set(index, &index->counted, keys.key.position);
        if (s->is_late) {
            return 1;
        }
        if (!keys_next(s, &keys)) {
            return 0;
        }
    }
    missing_set(s->search, index, index->counted_so_far);
    index->counted.len = 0;
    index->counted_ms = s->call->now_ms;
    return 1;
}

typedef int work_fn(struct step *s, struct index *index, const struct schema *schema);

/* Returns NULL if there is nothing to do. */
static work_fn *work_choose(const struct step *s, const struct index *index, uint32_t percent)
{
    uint64_t now_ms = s->call->now_ms;
    int is_in_use = now_ms - index->used_ms < IN_USE_MS;

    if (index->is_broken) {
        return NULL;
    }
    if (percent >= SHED_FROM_PERCENT && index->rows.count + index->marks.count > 0) {
        return rows_shed;
    }
    if (now_ms < index->rests_until_ms && now_ms + REST_MS >= index->rests_until_ms) {
        return NULL;
    }
    if (index->marks.count > 0 && !is_in_use) {
        return marks_clear;
    }
    if (index->is_complete) {
        return NULL;
    }
    if (percent < BUILD_BELOW_PERCENT) {
        return is_in_use ? NULL : build_continue;
    }
    return now_ms - index->counted_ms >= RECOUNT_MS ? missing_count : NULL;
}

static int indexes_work(struct step *s, struct state *state, uint32_t percent)
{
    int wish = KVS_COMMAND_IDLE;

    for (struct index *index = state->indexes; index != NULL; index = index->next) {
        work_fn *work = work_choose(s, index, percent);
        struct schema schema;

        if (index->is_complete) {
            missing_set(s->search, index, 0);
            /* Without documents, a search is as fast without it. */
            index->is_broken |= work == NULL && percent >= SHED_FROM_PERCENT;
        }
        if (work == NULL) {
            continue;
        }
        if (s->is_late && wish != KVS_COMMAND_IDLE) {
            break;
        }
        if (!schema_parse(s, index->stored, &schema) || !work(s, index, &schema)) {
            index->rests_until_ms = s->call->now_ms + REST_MS;
            break;
        }
        if (work == rows_shed) {
            return KVS_COMMAND_URGENT; /* that may have been enough */
        }
        if (work_choose(s, index, percent) != NULL || s->is_late) {
            wish = KVS_COMMAND_BUSY;
        }
    }
    return wish;
}

int state_upkeep(void *self, struct kvs_command_call *c)
{
    struct state *state = c->state;
    uint32_t percent = c->memory_percent(c);
    struct step s;
    int wish;

    if (state->is_settled && percent < SHED_FROM_PERCENT) {
        return KVS_COMMAND_IDLE;
    }
    state->is_settled = 0;
    indexes_sweep(state);
    if (state->dropped != NULL) {
        do {
            dropped_free_some(state, FREED_AT_ONCE);
        } while (state->dropped != NULL && c->has_time(c));
        return percent >= SHED_FROM_PERCENT ? KVS_COMMAND_URGENT : KVS_COMMAND_BUSY;
    }
    if (state->indexes == NULL) {
        return KVS_COMMAND_CLOSE;
    }
    step_begin(&s, self, c);
    s.is_slice = 1;
    wish = indexes_work(&s, state, percent);
    step_end(&s);
    state->is_settled = wish == KVS_COMMAND_IDLE;
    for (const struct index *index = state->indexes; index != NULL; index = index->next) {
        state->is_settled &= index->is_complete && !index->is_broken && index->marks.count == 0 &&
                             index->missing_count == 0;
    }
    return wish;
}
