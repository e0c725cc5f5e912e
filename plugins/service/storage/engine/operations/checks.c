/* SPDX-License-Identifier: MIT
 *
 * Tests values against the checks of their table; see checks.h. */
#include "operations/checks.h"

#include <stdio.h>

#include "kvs/method.h"

#define CONDITION_SHOWN_MAX 130u /* bytes */

static const char *or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

static void checks_free(struct partition *p)
{
    if (p->checks != NULL) {
        item_walk_reset(&p->checks->walk);
        kvs_arena_fini(&p->checks->arena);
        kvs_free(p->host, &storage_other, p->checks, p->checks->size);
        p->checks = NULL;
    }
}

void partition_checks_set(struct partition *p, const struct table_checks *checks)
{
    const char *text = or_empty(checks->text), *former = or_empty(checks->former);
    size_t text_size = strlen(text) + 1, former_size = strlen(former) + 1;
    struct checks *c = p->checks;

    if (c != NULL && c->unchecked_id == checks->unchecked_id && strcmp(c->all[0].text, text) == 0 &&
        strcmp(c->all[1].text, former) == 0) {
        return;
    }
    checks_free(p);
    if (*text == '\0' && *former == '\0') {
        return;
    }
    c = p->checks = kvs_xcalloc(p->host, &storage_other, sizeof *c + text_size + former_size);
    c->size = sizeof *c + text_size + former_size;
    c->all[0].text = memcpy(c->texts, text, text_size);
    c->all[1].text = memcpy(c->texts + text_size, former, former_size);
    c->unchecked_id = checks->unchecked_id;
    kvs_arena_init(&c->arena, p->host, NULL, 0);
    item_walk_init(&c->walk, p->host);
}

/* The metadata service has accepted the filter, so this fails only for lack of memory. */
static int check_parse(struct partition *p, struct check *check)
{
    struct checks *c = p->checks;
    struct forms_result result;

    if (forms_parse(&c->arena, &(struct forms){.where = kvs_slice_str(check->text)}, &check->parsed,
                    &result) == FORMS_DONE) {
        return 0;
    }
    kvs_arena_fini(&c->arena);
    kvs_arena_init(&c->arena, p->host, NULL, 0);
    c->all[0].parsed = c->all[1].parsed = NULL;
    return KVS_ENOMEM;
}

static void culprit_show(struct kvs_slice condition, char text[CULPRIT_SIZE])
{
    size_t len;

    if (condition.ptr == NULL) {
        (void)snprintf(text, CULPRIT_SIZE, "it is not JSON");
        return;
    }
    while (condition.len > 0 && (uint8_t)condition.ptr[condition.len - 1] <= ' ') {
        condition.len--;
    }
    len = condition.len < CONDITION_SHOWN_MAX ? condition.len : CONDITION_SHOWN_MAX;
    while (len < condition.len && ((uint8_t)condition.ptr[len] & 0xc0) == 0x80) {
        len--; /* it must not end within a character */
    }
    (void)snprintf(text, CULPRIT_SIZE, "`%.*s%s` is false", (int)len, condition.ptr,
                   len < condition.len ? "..." : "");
}

uint32_t check_test(struct partition *p, struct check *check, const struct item *it,
                    char culprit[CULPRIT_SIZE])
{
    char room[FORMS_ROOM_SIZE], key[KVS_KEY_SIZE_MAX];
    struct forms_result result;
    enum forms_outcome outcome;
    struct kvs_arena scratch;
    struct item_parts parts;

    if (check->parsed == NULL && check_parse(p, check) != 0) {
        return WRITE_NO_MEMORY;
    }
    item_parts(it, &parts, key);
    kvs_arena_init(&scratch, p->host, room, sizeof room);
    outcome = forms_apply(&scratch, check->parsed, parts.value, it->text_state, 0, &result);
    p->items.work += result.cost / WRITE_WORK_SIZE;
    if (outcome == FORMS_UNMATCHED) {
        culprit_show(forms_culprit(&scratch, check->parsed, parts.value), culprit);
    }
    kvs_arena_fini(&scratch);
    switch (outcome) {
    case FORMS_DONE:
        return WRITE_NONE;
    case FORMS_UNMATCHED:
        return WRITE_CHECK_FAILED;
    case FORMS_NO_MEMORY:
        return WRITE_NO_MEMORY;
    default:
        return WRITE_TOO_COSTLY;
    }
}

uint32_t checks_test(struct partition *p, struct write_op *op, const struct item *fresh,
                     struct kvs_arena *arena)
{
    char culprit[CULPRIT_SIZE];
    uint32_t result = WRITE_NONE;

    for (uint32_t i = 0; i < CHECK_COUNT && result == WRITE_NONE; i++) {
        struct check *check = &p->checks->all[i];

        if (*check->text != '\0') {
            result = check_test(p, check, fresh, culprit);
        }
    }
    if (result == WRITE_CHECK_FAILED) {
        op->detail = kvs_arena_printf(arena, CHECK_FAILED ": %s", culprit);
    }
    return result;
}
