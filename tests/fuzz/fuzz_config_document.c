/* SPDX-License-Identifier: MIT
 *
 * Files of the config server: the input up to its first NUL is a YAML document, and the rest is
 * merged into it, as YAML and as properties. The result is an error with its place, or values that
 * can be written as JSON and as YAML, and read again. */
#include <stdio.h>
#include <stdlib.h>

#include "kvs/mock.h"
#include "model/model.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(int holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "fuzz: %s\n", what);
        abort();
    }
}

static void check_json(const struct kvs_buf *b)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;

    kvs_json_begin(&r, kvs_buf_slice(b), NULL);
    check(kvs_json_read(&r, &v) == 0 && kvs_json_skip(&r, &v) == 0 && kvs_json_end(&r) == 0,
          "this is not JSON");
}

/* Merges all documents of a file. */
static int lay(struct tree *t, const struct document *d, uint32_t rank,
               struct config_problems *problems)
{
    int rc = 0;

    for (; rc == 0 && d != NULL; d = d->next) {
        for (const struct value *v = d->root.child; rc == 0 && v != NULL; v = v->next) {
            rc = tree_put(t, v, rank, problems);
        }
    }
    return rc;
}

/* Whether YAML cannot express the value exactly: a bracket in a name is read as a list index, an
 * empty name as its parent, and a missing element as one without a value. */
static int is_lossy(const struct value *parent)
{
    for (const struct value *v = parent->child; v != NULL; v = v->next) {
        if (v->kind == VALUE_GAP || v->name.len == 0 ||
            (parent->kind == VALUE_LIST && v->self != NULL) ||
            (v->name.len > 0 && (memchr(v->name.ptr, '[', v->name.len) != NULL ||
                                 memchr(v->name.ptr, ']', v->name.len) != NULL)) ||
            ((v->kind == VALUE_MAP || v->kind == VALUE_LIST) && is_lossy(v))) {
            return 1;
        }
    }
    return 0;
}

/* Values written as YAML must be the same when they are read. */
static void check_yaml(struct tree *t, struct kvs_arena *arena, const struct kvs_buf *json)
{
    struct config_problems problems = {0};
    struct kvs_buf yaml, again;
    struct document *d;
    struct tree back;

    kvs_buf_init(&yaml, arena->host, &config_memory);
    kvs_buf_init(&again, arena->host, &config_memory);
    value_yaml(&yaml, &t->root, arena);
    d = document_parse(arena, "again.yaml", kvs_buf_slice(&yaml), DOOR_SPRING, &problems);
    tree_init(&back, DOOR_SPRING, arena);
    if (problems.count == 0 && lay(&back, d, 1, &problems) == 0) {
        value_json(&again, &back.root, DOOR_SPRING);
        check(kvs_slice_eq(kvs_buf_slice(&again), kvs_buf_slice(json)), "YAML says something else");
    }
    kvs_buf_fini(&yaml);
    kvs_buf_fini(&again);
}

static void check_door(enum door door, struct kvs_slice base, struct kvs_slice over,
                       struct kvs_arena *arena)
{
    struct config_problems problems = {0};
    const struct document *files[3];
    struct resolver r;
    struct kvs_buf b;
    struct tree t;
    int rc = 0;

    files[0] = document_parse(arena, "base.yaml", base, door, &problems);
    files[1] = document_parse(arena, "over.yml", over, door, &problems);
    files[2] = document_parse(arena, "over.properties", over, door, &problems);
    problems.count = 0;
    tree_init(&t, door, arena);
    r = tree_resolver(&t, &problems);
    for (uint32_t i = 0; rc == 0 && i < 3; i++) {
        rc = lay(&t, files[i], i + 1, &problems);
    }
    rc = rc != 0 ? rc : values_resolve(&r, &t.root);
    check(rc == 0 || problems.count > 0, "refused without a reason");
    kvs_buf_init(&b, arena->host, &config_memory);
    if (rc == 0) {
        value_json(&b, &t.root, door);
        check_json(&b);
        if (door == DOOR_SPRING && !is_lossy(&t.root)) {
            check_yaml(&t, arena, &b);
        }
        kvs_buf_clear(&b);
        value_origins(&b, &t.root);
        check_json(&b);
    }
    kvs_buf_fini(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *nul = size == 0 ? NULL : memchr(data, 0, size);
    size_t len = nul == NULL ? size : (size_t)(nul - data), skip = nul == NULL ? len : len + 1;
    struct kvs_slice base = kvs_slice((const char *)data, len),
                     over = kvs_slice((const char *)data + skip, size - skip);
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct kvs_arena arena;

    kvs_arena_init(&arena, kvs_mock_host(mock), NULL, 0);
    check_door(DOOR_OWN, base, over, &arena);
    check_door(DOOR_SPRING, base, over, &arena);
    kvs_arena_fini(&arena);
    kvs_mock_free(mock);
    return 0;
}
