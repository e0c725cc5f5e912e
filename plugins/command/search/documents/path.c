/* SPDX-License-Identifier: MIT
 *
 * Gives the JSON library the memory and the time of a step; see documents.h. */
#include "documents.h"

#define BYTES_PER_WORK 16u

static int work_spend(void *step, size_t bytes)
{
    return step_spend(step, 1 + bytes / BYTES_PER_WORK);
}

static void *scratch_alloc(struct step *s, struct kvs_arena *from, size_t size)
{
    void *p = kvs_arena_alloc(from, size);

    if (p == NULL) {
        (void)refuse(s, NO_MEMORY);
    }
    return p;
}

static void *path_alloc(void *step, size_t size)
{
    return scratch_alloc(step, &((struct step *)step)->paths, size);
}

static void *document_alloc(void *step, size_t size)
{
    return scratch_alloc(step, &((struct step *)step)->document, size);
}

static void *values_alloc(void *step, size_t size)
{
    return scratch_alloc(step, &((struct step *)step)->values, size);
}

int path_try(struct step *s, struct kvs_slice text, const struct kvs_jsonpath **ret)
{
    const struct kvs_jsonpath_owner owner = {s, path_alloc, work_spend};
    int rc = kvs_jsonpath_parse(&owner, text, ret);

    if (rc != 0) {
        *ret = NULL;
    }
    return rc == 0 || rc == KVS_EINVAL;
}

int path_take(struct step *s, struct kvs_slice text, const struct kvs_jsonpath **ret)
{
    if (path_try(s, text, ret) && *ret == NULL) {
        return refuse(s,
                      "ERR the JSON path '%.*s' is invalid or not supported. It may have names, "
                      "indexes and [*], as in $.items[*].price",
                      SHOWN(text));
    }
    return *ret != NULL;
}

int json_may_begin(struct kvs_slice text)
{
    text = blanks_trim(text);
    for (size_t i = 0; i < text.len; i++) {
        if ((unsigned char)text.ptr[i] < ' ' && !is_blank(text.ptr[i])) {
            return 0;
        }
    }
    return text.len == 0 || text.ptr[0] == '{' || text.ptr[0] == '[';
}

int json_open(struct step *s, struct kvs_slice text, struct kvs_slice *ret)
{
    const struct kvs_jsonpath_owner owner = {s, document_alloc, work_spend};

    *ret = kvs_slice(NULL, 0);
    text = blanks_trim(text);
    if (text.len == 0 || (text.ptr[0] != '{' && text.ptr[0] != '[')) {
        return 1;
    }
    kvs_arena_fini(&s->document);
    kvs_arena_init(&s->document, s->search->host, NULL, 0);
    return kvs_jsonpath_open(&owner, text, ret) != KVS_ECANCELED;
}

int path_follow(struct step *s, const struct kvs_jsonpath *path, struct kvs_slice document,
                struct kvs_json_values *ret)
{
    const struct kvs_jsonpath_owner owner = {s, values_alloc, work_spend};

    kvs_arena_fini(&s->values);
    kvs_arena_init(&s->values, s->search->host, s->values_room, sizeof s->values_room);
    return kvs_jsonpath_find(&owner, path, document, ret) == 0;
}

int values_flatten(struct step *s, struct kvs_json_values *values)
{
    const struct kvs_jsonpath_owner owner = {s, values_alloc, work_spend};

    return kvs_jsonpath_flatten(&owner, values) == 0;
}

int json_string(struct step *s, struct kvs_slice value, struct kvs_slice *ret)
{
    struct kvs_slice raw = kvs_slice(value.ptr + 1, value.len - 2);
    size_t len;
    int rc;

    KVS_ASSERT(s->search->host, value.len >= 2);
    *ret = raw;
    if (memchr(raw.ptr, '\\', raw.len) == NULL) {
        return 1;
    }
    kvs_buf_clear(&s->text);
    if (kvs_buf_reserve(&s->text, raw.len) == NULL) {
        return step_check(s, &s->text);
    }
    rc = kvs_json_unescape_document(raw, s->text.ptr, raw.len, &len);
    KVS_ASSERT(s->search->host, rc == 0); /* json_open has checked it */
    *ret = kvs_slice(s->text.ptr, len);
    return 1;
}
