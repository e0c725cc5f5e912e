/* SPDX-License-Identifier: MIT
 *
 * Turns the changes of items into those of a live query's result; see changes.h.
 *
 * D12: the server remembers no result, and the log has no old values. So each change that may
 * concern the query becomes one of these lines, and the client ignores an id that it does not hold:
 *
 *   {"id":ID,"sort":HEX,"item":{..}}    the item is in the result now. With several entries in
 *                                       the scope, "sort_desc" has the place of the last one
 *   {"id":ID}                           it is not
 *
 * In a busy table, those of the second kind would end every wait at once. So the cursor of a small
 * result has its ids, and the others are dropped. */
#include <sodium.h>

#include "api/changes/changes.h"
#include "api/changes/live.h"

/* A batch is judged at once, so this bounds the time for which a filter can hold up the loop. */
#define COST_MAX (64u << 20)

struct position {
    size_t len; /* 0: there is none */
    char bytes[KVS_INDEX_MAP_KEY_MAX];
};

/* The place of an item in the order of the query: the first of its positions in the scope, or in
 * descending order the last. `last` is empty if it has only one. */
struct place {
    const struct scope *scope;
    struct position first, last;
};

static struct kvs_slice position_slice(const struct position *p)
{
    return kvs_slice(p->bytes, p->len);
}

static void position_set(struct position *p, struct kvs_slice bytes)
{
    memcpy(p->bytes, bytes.ptr, bytes.len);
    p->len = bytes.len;
}

static void place_offer(void *place, struct kvs_slice position)
{
    struct place *at = place;
    const struct span *span = scope_find(at->scope, position);

    if (span == NULL) {
        return;
    }
    position = kvs_slice(position.ptr + span->head_size, position.len - span->head_size);
    if (at->first.len == 0) {
        position_set(&at->first, position);
        return;
    }
    if (at->last.len == 0) {
        position_set(&at->last, position_slice(&at->first));
    }
    if (kvs_slice_cmp(position, position_slice(&at->first)) < 0) {
        position_set(&at->first, position);
    } else if (kvs_slice_cmp(position, position_slice(&at->last)) > 0) {
        position_set(&at->last, position);
    }
}

static void put_position(struct kvs_buf *out, const char *name, struct kvs_slice position)
{
    size_t size = 2 * position.len + 1;
    char *hex;

    kvs_buf_append_str(out, name);
    hex = kvs_buf_reserve(out, size);
    if (hex != NULL) {
        out->len += strlen(sodium_bin2hex(hex, size, (const uint8_t *)position.ptr, position.len));
    }
}

static void put_id(struct kvs_buf *out, const struct storage *s, uint32_t first_id,
                   struct kvs_slice key, struct kvs_slice partition_key)
{
    char room[NAME_SIZE_MAX];

    kvs_buf_append_str(out, "{\"id\":\"");
    item_id_put(out, s, first_id, name_make(key, partition_key, room));
}

void live_line_put(struct kvs_buf *out, const struct storage *s, const struct live_line *line)
{
    put_id(out, s, line->first_id, line->item->key, line->item->partition_key);
    put_position(out, "\",\"sort\":\"", line->sort);
    if (line->sort_desc.len > 0) {
        put_position(out, "\",\"sort_desc\":\"", line->sort_desc);
    }
    kvs_buf_append_str(out, "\",\"item\":");
    if (line->selected.ptr != NULL) {
        render_selected(out, line->p, line->item, line->selected);
    } else {
        render_item(out, line->p, line->item, (int)line->with_value);
    }
    kvs_buf_append_str(out, "}");
}

static enum forms_outcome forms_try(struct live_judge *j, struct kvs_arena *arena,
                                    struct item_view *item, struct forms_result *ret)
{
    const struct forms *texts = &j->share->feed->forms;
    enum forms_outcome outcome;

    if (!forms_are_given(texts)) {
        return FORMS_DONE;
    }
    if (j->forms == NULL && forms_parse(&j->arena, texts, &j->forms, ret) != FORMS_DONE) {
        return FORMS_NO_MEMORY; /* they have been valid before */
    }
    outcome = j->cost > COST_MAX ? FORMS_TOO_COSTLY
                                 : item_apply(j->p, READ_COMMITTED, arena, j->forms, item, ret);
    j->cost += ret->cost;
    j->reader->room -= (int64_t)(ret->cost > item->value.len ? ret->cost - item->value.len : 0);
    return outcome;
}

/* Writes the line of an item that is in the result. */
static enum forms_outcome value_judge(struct live_judge *j, const struct log_change *c)
{
    const struct feed *f = j->share->feed;
    struct item_view item = {.key = c->key,
                             .partition_key = c->partition_key.len > 0 ? c->partition_key : c->key,
                             .value = c->value,
                             .content_type = c->content_type,
                             .version = c->version,
                             .expires_at_ms = c->expires_at_ms};
    struct forms_result result = {0};
    enum forms_outcome outcome;
    char room[FORMS_ROOM_SIZE];
    struct kvs_arena arena;
    struct place at; /* too large to be zeroed for each item */

    at.scope = &f->scope;
    at.first.len = at.last.len = 0;
    partition_change_positions(j->p, c, f->scope.secondary_id, place_offer, &at);
    if (at.first.len == 0) {
        return FORMS_UNMATCHED;
    }
    kvs_arena_init(&arena, f->svc->host, room, sizeof room);
    outcome = forms_try(j, &arena, &item, &result);
    if (outcome == FORMS_DONE) {
        item.indexes = partition_change_keys(j->p, c, &arena);
        live_line_put(&j->share->out, f->svc,
                      &(struct live_line){j->p, &item, f->first_id, f->values, result.selected,
                                          position_slice(&at.first), position_slice(&at.last)});
        kvs_buf_append_str(&j->share->out, "\n");
    }
    kvs_arena_fini(&arena);
    return outcome;
}

/* The pieces of a Redis string belong to its present head. A later change reports that. */
static int is_former_head(const struct live_judge *j, const struct log_change *c)
{
    struct item_view item = {.content_type = c->content_type};

    return item_is_in_pieces(&item) &&
           (!partition_get(j->p, c->key, c->partition_key, READ_COMMITTED, &item) ||
            item.version.offset != c->version.offset);
}

uint32_t live_take(struct live_judge *j, const struct log_change *c)
{
    const struct feed *f = j->share->feed;
    enum forms_outcome outcome = FORMS_UNMATCHED;

    if (c->kind == CHANGE_TOUCH) {
        partition_take_touched(j->p, c, j->reader);
        return FEED_OK;
    }
    if (c->kind == CHANGE_PUT && is_former_head(j, c)) {
        return FEED_OK;
    }
    if (c->kind == CHANGE_PUT || c->kind == CHANGE_COPY) {
        outcome = value_judge(j, c);
    }
    if (outcome == FORMS_UNMATCHED && c->kind != CHANGE_COPY) {
        put_id(&j->share->out, f->svc, f->first_id, c->key, c->partition_key);
        kvs_buf_append_str(&j->share->out, "\"}\n");
    }
    if (outcome == FORMS_TOO_COSTLY) { /* the present items may be cheaper than their changes */
        return c->kind == CHANGE_COPY ? FEED_TOO_COSTLY : FEED_LOST;
    }
    return outcome == FORMS_NO_MEMORY ? FEED_NO_MEMORY : FEED_OK;
}

void live_begin(struct live_judge *j, struct feed_share *sh, struct partition *p,
                struct change_reader *reader)
{
    *j = (struct live_judge){.share = sh, .p = p, .reader = reader};
    kvs_arena_init(&j->arena, sh->feed->svc->host, NULL, 0);
}

void live_end(struct live_judge *j)
{
    kvs_arena_fini(&j->arena);
}

/* ---- the ids that the client holds ----------------------------------------------------------- */

int live_hold(struct held_ids *held, struct kvs_slice line)
{
    const char *id = line.ptr + strlen("{\"id\":\""), *end = line.ptr + line.len;
    const char *quote = id < end ? memchr(id, '"', (size_t)(end - id)) : NULL;
    uint64_t hash;
    uint32_t i = 0;

    if (held->count > HELD_COUNT_MAX || quote == NULL) {
        return 1;
    }
    hash = kvs_hash64(kvs_slice(id, (size_t)(quote - id)), 0);
    while (i < held->count && held->hashes[i] != hash) {
        i++;
    }
    if (quote[1] == '}' && i == held->count) {
        return 0;
    }
    if (quote[1] == '}') {
        held->hashes[i] = held->hashes[--held->count];
    } else if (i == held->count && held->count++ < HELD_COUNT_MAX) {
        held->hashes[i] = hash;
    }
    return 1;
}

void live_sift(struct feed *f)
{
    for (struct feed_share *sh = f->shares; f->held != NULL && sh < f->shares + f->share_count;
         sh++) {
        size_t at = sh->sifted;

        for (const char *end; at < sh->out.len &&
                              (end = memchr(sh->out.ptr + at, '\n', sh->out.len - at)) != NULL;) {
            size_t len = (size_t)(end - sh->out.ptr) + 1 - at;

            if (live_hold(f->held, kvs_slice(sh->out.ptr + at, len))) {
                memmove(sh->out.ptr + sh->sifted, sh->out.ptr + at, len);
                sh->sifted += len;
            }
            at += len;
        }
        sh->sifted = sh->out.len = timing_at_most(sh->sifted, sh->out.len);
    }
}
