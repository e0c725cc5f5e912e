/* SPDX-License-Identifier: MIT
 *
 * Shared by the tests of the config server's model. */
#ifndef TESTS_CONFIG_WORLD_H
#define TESTS_CONFIG_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "model/model.h"

static struct kvs_mock *mock;
static struct kvs_arena arena;
static struct config_problems problems;

static int open_world(void **state)
{
    (void)state;
    mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    kvs_arena_init(&arena, kvs_mock_host(mock), NULL, 0);
    memset(&problems, 0, sizeof problems);
    return mock == NULL;
}

static int close_world(void **state)
{
    (void)state;
    kvs_arena_fini(&arena);
    kvs_mock_free(mock);
    return 0;
}

static struct document *parse_for(enum door door, const char *path, const char *text)
{
    return document_parse(&arena, path, kvs_slice_str(text), door, &problems);
}

static struct document *parse(const char *path, const char *text)
{
    return parse_for(DOOR_SPRING, path, text);
}

static const char *text_of(struct kvs_buf *b)
{
    const char *text = kvs_arena_strdup(&arena, kvs_buf_slice(b));

    kvs_buf_fini(b);
    return text;
}

/* Merges files; later ones win. Those that begin with ! are properties. texts ends with NULL. */
static void lay(struct tree *t, enum door door, const char *const *texts)
{
    tree_init(t, door, &arena);
    for (uint32_t rank = 1; *texts != NULL; texts++, rank++) {
        const char *path = **texts == '!' ? "a.properties" : "a.yaml";

        for (const struct document *d = parse_for(door, path, *texts + (**texts == '!')); d != NULL;
             d = d->next) {
            for (const struct value *v = d->root.child; v != NULL; v = v->next) {
                assert_int_equal(tree_put(t, v, rank, &problems), 0);
            }
        }
    }
    assert_int_equal(problems.count, 0);
}

static const char *json_of(const struct value *root, enum door door)
{
    struct kvs_buf b;

    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    value_json(&b, root, door);
    return text_of(&b);
}

#define LAID(door, ...)                                                                            \
    (lay(&tree, door, (const char *const[]){__VA_ARGS__, NULL}), json_of(&tree.root, door))

static const char *repeated(const char *begin, const char *part, int count, const char *end)
{
    struct kvs_buf b;

    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    kvs_buf_append_str(&b, begin);
    for (int i = 0; i < count; i++) {
        kvs_buf_printf(&b, "%s", part);
    }
    kvs_buf_append_str(&b, end);
    return text_of(&b);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, open_world, close_world)

#endif
