/* SPDX-License-Identifier: MIT
 *
 * Applies the filter, patch and selection of an operation to the value of an item; see
 * partition_private.h. */
#include "kvs/procedure.h"
#include "partition_private.h"

enum forms_outcome item_apply(struct kvs_arena *arena, struct parsed_forms *parsed,
                              const struct item_view *item, uint64_t size_max,
                              struct forms_result *ret)
{
    struct item *it = (struct item *)(uintptr_t)item->item;
    enum text_state state = it == NULL ? TEXT_UNKNOWN : it->text_state;
    int is_part = kvs_slice_eq_str(item->content_type, KVS_PART_TYPE);
    enum forms_outcome outcome = forms_apply(
        arena, parsed, is_part ? kvs_slice(NULL, 0) : item->value, state, size_max, ret);

    if (it != NULL && ret->state != state) {
        it->text_state = ret->state & 3u;
    }
    return outcome;
}

uint32_t evaluation_init(struct evaluation *e, struct partition *p, const struct forms *forms,
                         const struct item *it)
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
        p->work += e->result.cost / WRITE_WORK_SIZE;
        if (it != NULL) {
            item_view_fill(p, it, &item, room);
        }
        outcome = item_apply(&e->arena, parsed, &item, p->conf.limits.max_value_bytes, &e->result);
        p->work += e->result.cost / WRITE_WORK_SIZE;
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
