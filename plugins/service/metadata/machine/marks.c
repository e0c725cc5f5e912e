/* SPDX-License-Identifier: MIT
 *
 * Marks of metadata servers; see state.h. They are apart from the members, because a server is
 * marked before it has told its addresses. The oldest is first, and makes room for a new one. */
#include "machine.h"

static uint32_t mark_find(const struct meta_state *s, const char *id)
{
    uint32_t i = 0;

    while (i < META_MEMBER_MAX && s->marks[i].kind != MARK_NONE &&
           strcmp(s->marks[i].id, id) != 0) {
        i++;
    }
    return i;
}

uint32_t state_mark(const struct meta_state *s, const char *id)
{
    uint32_t i = mark_find(s, id);

    return i < META_MEMBER_MAX ? s->marks[i].kind : MARK_NONE;
}

static void mark_remove(struct meta_state *s, uint32_t i)
{
    memmove(&s->marks[i], &s->marks[i + 1], (META_MEMBER_MAX - 1 - i) * sizeof *s->marks);
    memset(&s->marks[META_MEMBER_MAX - 1], 0, sizeof *s->marks);
}

static int mark_set(struct meta_state *s, const json_t *o)
{
    const char *id = command_text(o, "id", META_NODE_ID_SIZE - 1);
    uint64_t kind = MARK_NONE;
    uint32_t i;

    if (id == NULL || id[0] == '\0' || command_u64(o, "mark", MARK_RELIEVED, &kind) != 0) {
        return KVS_EINVAL;
    }
    if (state_mark(s, id) == kind) {
        return COMMAND_NO_EFFECT;
    }
    i = mark_find(s, id);
    if (i == META_MEMBER_MAX || s->marks[i].kind != MARK_NONE) {
        mark_remove(s, i % META_MEMBER_MAX);
    }
    if (kind != MARK_NONE) {
        i = mark_find(s, id);
        memcpy(s->marks[i].id, id, strlen(id) + 1);
        s->marks[i].kind = (uint32_t)kind;
    }
    return 0;
}

/* {"op":"member.mark","id","mark":n} */
int member_mark(struct meta_work *w, const json_t *cmd)
{
    return mark_set(w->s, cmd);
}

void marks_save(const struct meta_state *s, json_t *root)
{
    json_t *list = s->marks[0].kind == MARK_NONE ? NULL : json_array();

    for (uint32_t i = 0; i < META_MEMBER_MAX && s->marks[i].kind != MARK_NONE; i++) {
        (void)json_array_append_new(
            list, json_pack("{s:s, s:i}", "id", s->marks[i].id, "mark", (int)s->marks[i].kind));
    }
    if (list != NULL) {
        (void)json_object_set_new(root, "marks", list);
    }
}

int marks_load(struct meta_state *s, const json_t *root)
{
    const json_t *list = json_object_get(root, "marks");

    for (size_t i = 0; i < json_array_size(list); i++) {
        if (mark_set(s, json_array_get(list, i)) != 0) {
            return KVS_ECORRUPT;
        }
    }
    return 0;
}
