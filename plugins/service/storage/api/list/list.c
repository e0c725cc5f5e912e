/* SPDX-License-Identifier: MIT
 *
 * Asks each loop, and each other server that leads partitions of the table, for its share of a
 * page. When all have answered, it merges them and responds; see list.h. */
#include "api/list/list.h"

#define NARROW_MAX 512u /* opening more cursors takes milliseconds */

const struct kvs_mem_tag list_memory = {"storage.lists"};

static void answer_list(struct gather *g);

/* ---- responding ------------------------------------------------------------------------------ */

static void shares_free(struct list *l)
{
    for (uint32_t i = 0; i < l->share_count; i++) {
        kvs_buf_fini(&l->shares[i].json);
        kvs_buf_fini(&l->shares[i].positions);
        kvs_buf_fini(&l->shares[i].rows);
        kvs_buf_fini(&l->shares[i].after);
        kvs_buf_fini(&l->shares[i].asked);
        sweep_reset(&l->shares[i].sweep, l->svc->host);
        kvs_reserve_anyway(l->svc->host, &l->shares[i].memory, 0);
    }
    kvs_arena_fini(&l->groups);
    kvs_reserve_anyway(l->svc->host, &l->groups_memory, 0);
}

/* Returns 0 if there is no room to keep the groups while the shares read on. */
static int groups_weigh(struct list *l)
{
    return l->q.stats == NULL || share_reserve(l->svc->host, &l->groups_memory, &l->reserved_bytes,
                                               stats_size_bytes(l->q.stats), 1);
}

/* Removes the rows that the merge has passed. */
static void rows_forget(struct share *sh)
{
    size_t passed = (size_t)(sh->next - share_rows(sh));
    size_t bytes = passed < share_row_count(sh) ? sh->next->position_at : sh->positions.len;
    size_t json_bytes = passed < share_row_count(sh) ? sh->next->json_at : sh->json.len;
    struct row *rows = (struct row *)(void *)sh->rows.ptr;

    kvs_buf_drop(&sh->json, json_bytes);
    kvs_buf_drop(&sh->positions, bytes);
    kvs_buf_drop(&sh->rows, passed * sizeof *rows);
    for (size_t i = 0; i < share_row_count(sh); i++) {
        rows[i].position_at -= (uint32_t)bytes;
        rows[i].json_at -= (uint32_t)json_bytes;
    }
}

/* Has the short shares continue after their last rows. */
static void shares_refill(struct list *l, uint32_t short_count)
{
    gather_begin(&l->gather, l->svc, short_count, answer_list);
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        if (sh->is_short && share_row_count(sh) > 0) {
            struct kvs_slice last = row_position(sh, &share_rows(sh)[share_row_count(sh) - 1]);

            kvs_buf_clear(&sh->after);
            kvs_buf_append(&sh->after, last.ptr, last.len);
        }
        if (sh->is_short) {
            sh->filled = (struct amount){0};
            sh->more = 0;
        }
        if (list_forgets(l) && share_row_count(sh) > 0) {
            rows_forget(sh);
        }
        if (sh->is_short) {
            kvs_post(l->svc->host, sh->loop, &sh->task);
        }
    }
    gather_answered(&l->gather);
}

static void list_end(struct list *l)
{
    shares_free(l);
    kvs_response_header(l->req, "KVS-Served-By", l->svc->host->node_id);
    kvs_complete(l->svc->host, l->req);
}

/* R26: if a follower could not answer, this begins the list again, and returns 1. */
static int turn_to_leaders(struct list *l)
{
    const struct map *m = loop_here(l->svc)->map;
    const struct table *t = m == NULL ? NULL : map_table_by_id(m, l->q.table_id);
    uint32_t needs_leader = 0;

    for (uint32_t i = 0; i < l->share_count; i++) {
        needs_leader |= l->shares[i].needs_leader;
    }
    if (!needs_leader) {
        return 0;
    }
    shares_free(l);
    if (t == NULL || t->naming != l->q.naming) {
        answer_no_leader(l->svc, l->req, RENAMED);
    } else {
        l->q.borrows = 0;
        list_begin_whole(l->svc, l->req, t, &l->q);
    }
    return 1;
}

/* If a share has failed, this completes the request or starts it again, and returns 1. */
static int answer_failure(struct list *l)
{
    struct kvs_request *req = l->req;
    uint32_t building = 0, gone = 0, not_leader = 0, too_few = 0, no_memory = 0, undecided = 0;
    uint32_t no_room = 0, is_too_old = 0;
    const char *held = NULL;

    for (uint32_t i = 0; i < l->share_count; i++) {
        building |= l->shares[i].building;
        gone |= l->shares[i].gone;
        not_leader |= l->shares[i].not_leader;
        too_few |= l->shares[i].too_few;
        no_memory |= l->shares[i].no_memory;
        no_room |= l->shares[i].no_room;
        is_too_old |= l->shares[i].is_too_old;
        held = l->shares[i].held[0] != '\0' ? l->shares[i].held : held;
        undecided |= l->shares[i].undecided;
    }
    if (not_leader && !gone && held == NULL) {
        shares_free(l);
        answer_unread(l->svc, req, (int)too_few,
                      "a partition of the table has no leader that can be reached");
        return 1;
    }
    if (undecided && !gone) {
        shares_free(l);
        answer_undecided(l->svc, req);
        return 1;
    }
    if (l->is_for_peer && (gone || building)) {
        shares_free(l);
        share_refuse(l->svc, req, gone ? SHARE_GONE : SHARE_BUILDING);
        return 1;
    }
    if (gone) {
        kvs_refuse(req, 404, "table_not_found", "the table was deleted");
    } else if (is_too_old) {
        kvs_refuse(req, 409, "upgrade_unfinished",
                   "another server does not understand this filter: upgrade the servers that GET "
                   "/v1/cluster names in feature_level_held_by");
    } else if (building) {
        problem_building(req);
    } else if (held != NULL) {
        problem_held(req, held);
    } else if (no_memory) {
        kvs_no_memory(req);
    } else if (no_room) {
        problem_no_room(req);
    } else {
        return 0;
    }
    list_end(l);
    return 1;
}

static void answer_list(struct gather *g)
{
    struct list *l = KVS_CONTAINER_OF(g, struct list, gather);
    struct page page;

    kvs_charge(l->req);
    if (turn_to_leaders(l) || answer_failure(l)) {
        return;
    }
    if (l->q.way == WAY_RANKS) {
        ranks_merge(l, &page);
    } else if (query_sweeps(&l->q)) {
        sweep_merge(l, &page);
    } else {
        page_merge(l, &page);
    }
    page.rows.failed |= page.short_count > 0 && !groups_weigh(l);
    if (page.short_count > 0 && !page.rows.failed) {
        kvs_buf_fini(&page.rows);
        shares_refill(l, page.short_count);
        return;
    }
    if (page.rows.failed) {
        kvs_no_memory(l->req);
    } else if (l->is_for_peer) {
        share_respond(l, &page);
    } else {
        page_respond(l, &page);
    }
    kvs_buf_fini(&page.rows);
    list_end(l);
}

/* ---- asking ---------------------------------------------------------------------------------- */

static void share_read(struct share *sh)
{
    kvs_charge(sh->list->req);
    if (sh->held[0] == '\0' && share_run(sh)) {
        kvs_post(sh->list->svc->host, sh->loop, &sh->task);
    } else {
        gather_answered(&sh->list->gather);
    }
}

static void on_turn(struct reader_turn *turn)
{
    share_read(KVS_CONTAINER_OF(turn, struct share, turn));
}

static void share_arrives(struct kvs_task *task)
{
    struct share *sh = KVS_CONTAINER_OF(task, struct share, task);

    if (sh->owner != OWNER_HERE) {
        share_ask(sh);
    } else if (!share_has_turn(sh)) {
        return;
    } else if (share_width(sh) > NARROW_MAX) {
        reader_turn_await(&sh->list->svc->loops[sh->loop], &sh->turn, on_turn);
    } else {
        share_read(sh);
    }
}

/* Finds or adds the share of a loop or of another server. */
static struct share *share_get(struct list *l, struct share **place, int owner, uint32_t loop)
{
    const struct kvs_host *host = l->svc->host;
    struct share *sh = *place;

    if (sh != NULL) {
        return sh;
    }
    sh = *place = &l->shares[l->share_count++];
    *sh = (struct share){.task.run = share_arrives,
                         .list = l,
                         .loop = loop,
                         .owner = owner,
                         .memory.use = KVS_FOR_OUTPUT};
    kvs_buf_init(&sh->json, host, &list_memory);
    kvs_buf_init(&sh->positions, host, &list_memory);
    kvs_buf_init(&sh->rows, host, &list_memory);
    kvs_buf_init(&sh->after, host, &list_memory);
    kvs_buf_init(&sh->asked, host, &list_memory);
    kvs_arena_init(&sh->sweep.arena, host, NULL, 0);
    return sh;
}

/* Creates a share for each loop and each other server that reads partitions. */
static int shares_make(struct list *l, const struct table *t)
{
    struct storage *s = l->svc;
    const struct map *m = loop_here(s)->map;
    uint32_t loops = s->host->loop_count, most = loops + m->node_count;
    struct share **places = kvs_arena_calloc(&l->req->arena, most * sizeof(struct share *));

    l->shares = kvs_arena_alloc(&l->req->arena, (l->q.single ? 1 : most) * sizeof *l->shares);
    if (places == NULL || l->shares == NULL) {
        return KVS_ENOMEM;
    }
    l->of_loops = places;
    for (uint32_t i = 0; i < t->partition_count; i++) {
        int owner = l->owners[i];

        if (owner == OWNER_HERE) {
            uint32_t loop = loop_of(s, t->id, i);

            share_get(l, &places[loop], owner, loop)->partition_count++;
        } else if (owner != OWNER_NONE) {
            share_get(l, &places[loops + (uint32_t)owner], owner, l->req->loop)->partition_count++;
        }
    }
    quotas_begin(l);
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        if (sh->owner != OWNER_HERE) {
            sh->peer = away_peer(l->req, &m->nodes[sh->owner]);
        }
    }
    return 0;
}

static struct kvs_task *share_of(struct gather *g, uint32_t loop)
{
    struct share *sh = KVS_CONTAINER_OF(g, struct list, gather)->of_loops[loop];

    return sh == NULL ? NULL : &sh->task;
}

struct list *list_new(struct storage *s, struct kvs_request *req, const struct table *t,
                      const struct query *q)
{
    struct list *l = kvs_arena_xcalloc(&req->arena, sizeof *l);

    *l = (struct list){.svc = s, .req = req, .q = *q, .partition_count = t->partition_count};
    l->q.first_id = t->first_id;
    l->q.naming = t->naming;
    l->horizon = horizon_now(s->host);
    l->owners = kvs_arena_alloc(&req->arena, t->partition_count * sizeof *l->owners);
    if (l->owners == NULL) {
        kvs_complete(s->host, req);
        return NULL;
    }
    for (uint32_t i = 0; i < t->partition_count; i++) {
        l->owners[i] = OWNER_NONE;
    }
    return l;
}

void list_begin(struct list *l, const struct table *t)
{
    if (shares_make(l, t) != 0) {
        kvs_complete(l->svc->host, l->req);
        return;
    }
    kvs_arena_init(&l->groups, l->svc->host, NULL, 0);
    l->groups_memory.use = KVS_FOR_OUTPUT;
    if (l->q.stats != NULL && !stats_begin(l->q.stats, &l->groups)) {
        kvs_no_memory(l->req);
        list_end(l);
        return;
    }
    gather_begin(&l->gather, l->svc, l->share_count, answer_list);
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        if (sh->owner != OWNER_HERE) {
            share_ask(sh);
        }
    }
    gather_here(&l->gather, share_of);
}

void list_begin_whole(struct storage *s, struct kvs_request *req, const struct table *t,
                      const struct query *q)
{
    const struct map *m = loop_here(s)->map;
    struct list *l = list_new(s, req, t, q);

    if (l == NULL) {
        return;
    }
    for (uint32_t i = 0; i < t->partition_count; i++) {
        l->owners[i] = q->borrows ? OWNER_HERE : owner_of(m, t, i);
        if (l->owners[i] == OWNER_NONE) {
            answer_no_leader(s, req, "a partition of the table has no leader at the moment");
            return;
        }
    }
    list_begin(l, t);
}
