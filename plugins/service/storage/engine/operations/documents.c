/* SPDX-License-Identifier: MIT
 *
 * Applies the filter, patch and selection of an operation to the value of an item. */
#include "kvs/procedure.h"
#include "operations/operations.h"
#include "redis_pieces.h"

/* ---- the strings of Redis -------------------------------------------------------------------- */

int item_is_in_pieces(const struct item_view *item)
{
    return kvs_slice_eq_str(item->content_type, PIECES_TYPE);
}

/* Fills in the string. Returns 0 if a piece is not here. */
static int pieces_read(struct partition *p, uint32_t read, struct redis_pieces *pieces,
                       char *string)
{
    struct partition_cursor c;

    redis_pieces_begin(pieces, string);
    if (pieces->missing == 0 || p->conf.index->seek == NULL) {
        return pieces->missing == 0;
    }
    partition_seek(p, kvs_slice(pieces->prefix, sizeof pieces->prefix), read, kvs_now_ms(p->host),
                   &c);
    while (c.valid && pieces->missing > 0 &&
           (c.rests || redis_pieces_add(pieces, c.item.key, c.item.value, string))) {
        partition_next(&c);
    }
    return pieces->missing == 0;
}

static int pieces_join(struct partition *p, uint32_t read, struct kvs_arena *arena,
                       struct item_view *item)
{
    struct kvs_slice head = redis_value_of(item->key, item->value);
    size_t key_size = item->value.len - head.len;
    struct redis_pieces pieces;
    char *value;

    if (!redis_pieces_open(item->content_type, head, &pieces) || pieces.len > KVS_VALUE_SIZE_MAX) {
        return 0;
    }
    value = kvs_arena_reserve(arena, key_size + pieces.len + 1, 0);
    if (value == NULL) {
        return KVS_ENOMEM;
    }
    memcpy(value, item->value.ptr, key_size);
    if (pieces_read(p, read, &pieces, value + key_size)) {
        item->value = kvs_slice(value, key_size + pieces.len);
        item->content_type.len = 0;
    }
    return 0;
}

int item_join(struct partition *p, uint32_t read, struct kvs_arena *arena, struct item_view *item)
{
    return is_digest(item->key) ? 0 : pieces_join(p, read, arena, item);
}

/* Looks at the beginning of a string in pieces, so that bitmaps and logs need not be joined. */
static int may_be_json(struct partition *p, uint32_t read, const struct item_view *item)
{
    struct redis_pieces pieces;
    char first[PIECE_SIZE];

    if (!redis_pieces_open(item->content_type, redis_value_of(item->key, item->value), &pieces)) {
        return 1;
    }
    pieces.len = pieces.len < sizeof first ? pieces.len : sizeof first;
    (void)pieces_read(p, read, &pieces, first);
    return pieces.len > 0 && first[0] != '\0' &&
           strchr("{[\"-0123456789tfn \t\r\n", first[0]) != NULL;
}

/* ---- forms ----------------------------------------------------------------------------------- */

static enum forms_outcome pieces_apply(struct partition *p, uint32_t read, struct kvs_arena *arena,
                                       struct parsed_forms *parsed, struct item_view *item,
                                       struct forms_result *ret)
{
    *ret = (struct forms_result){0};
    if (!may_be_json(p, read, item)) {
        return forms_apply(arena, parsed, kvs_slice(NULL, 0), TEXT_UNKNOWN, 0, ret);
    }
    if (pieces_join(p, read, arena, item) != 0) {
        return FORMS_NO_MEMORY;
    }
    if (item_is_in_pieces(item)) {
        return FORMS_TOO_COSTLY;
    }
    return forms_apply(arena, parsed, redis_value_of(item->key, item->value), TEXT_UNKNOWN, 0, ret);
}

enum forms_outcome item_apply(struct partition *p, uint32_t read, struct kvs_arena *arena,
                              struct parsed_forms *parsed, struct item_view *item,
                              struct forms_result *ret)
{
    struct item *it = (struct item *)(uintptr_t)item->item;
    enum text_state state = it == NULL ? TEXT_UNKNOWN : it->text_state;
    int is_part = kvs_slice_eq_str(item->content_type, KVS_PART_TYPE);
    struct outline *outline = forms_outline(parsed);
    enum forms_outcome outcome;

    outline->object = item->value.ptr;
    outline->bytes = it == NULL ? kvs_slice(NULL, 0) : item->outline;
    if (KVS_UNLIKELY(item_is_in_pieces(item))) {
        return pieces_apply(p, read, arena, parsed, item, ret);
    }
    if (KVS_UNLIKELY(is_digest(item->key)) && !is_part) { /* `text_state` is of the whole value */
        return forms_apply(arena, parsed, redis_value_of(item->key, item->value), TEXT_UNKNOWN, 0,
                           ret);
    }
    outcome = forms_apply(arena, parsed, is_part ? kvs_slice(NULL, 0) : item->value, state,
                          p->conf.limits.max_value_bytes, ret);
    if (it != NULL && ret->state != state) {
        it->text_state = ret->state & 3u;
    }
    return outcome;
}

uint32_t evaluation_init(struct evaluation *e, struct partition *p, const struct forms *forms,
                         const struct item *it, uint32_t read)
{
    static const uint32_t RESULTS[] = {[FORMS_DONE] = WRITE_NONE,
                                       [FORMS_UNMATCHED] = WRITE_UNMATCHED,
                                       [FORMS_MISFIT] = WRITE_PATCH_FAILED,
                                       [FORMS_TOO_LARGE] = WRITE_TOO_LARGE,
                                       [FORMS_TOO_COSTLY] = WRITE_TOO_COSTLY,
                                       [FORMS_NO_MEMORY] = WRITE_NO_MEMORY};
    struct parsed_forms *parsed;
    enum forms_outcome outcome;
    char room[KVS_KEY_SIZE_MAX];
    struct item_view item = {.value = kvs_slice_str("{}")};
    struct forms dated = *forms;

    dated.now_ms = forms->patch_format == PATCH_OPERATIONS ? kvs_now_ms(p->host) : 0;
    kvs_arena_init(&e->arena, p->host, e->room, sizeof e->room);
    outcome = forms_parse(&e->arena, &dated, &parsed, &e->result);
    KVS_ASSERT(p->host, outcome != FORMS_MALFORMED);
    if (outcome == FORMS_DONE) {
        p->items.work += e->result.cost / WRITE_WORK_SIZE;
        if (it != NULL) {
            item_view_fill(&p->items, it, &item, room);
        }
        if (forms->patch.ptr != NULL && (item_is_in_pieces(&item) || is_digest(item.key))) {
            e->result.detail = "this Redis string is stored in pieces or under a long key, so it "
                               "cannot be patched: change it with a Redis command";
            return WRITE_PATCH_FAILED;
        }
        outcome = item_apply(p, read, &e->arena, parsed, &item, &e->result);
        p->items.work += e->result.cost / WRITE_WORK_SIZE;
    }
    return RESULTS[outcome];
}

void evaluation_fini(struct evaluation *e, struct write_op *op, struct kvs_arena *arena)
{
    if (e->result.detail != NULL) {
        op->detail = kvs_arena_xstrdup(arena, kvs_slice_str(e->result.detail));
    }
    kvs_arena_fini(&e->arena);
}
