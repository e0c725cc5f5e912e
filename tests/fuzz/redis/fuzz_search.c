/* SPDX-License-Identifier: MIT
 *
 * Lines for command-search, whose words are separated by tabs. A line that begins with a bracket is
 * stored as a document, and one that begins with FT. is a command. Any other is the query and the
 * options of a search. A search must get the same answer from the index and from the keys. */
#include "search_world.h"

#define LINE_COUNT_MAX 24u
#define STEP_MAX       20000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const DOCUMENTS[] = {
    "{\"tags\":[\"red\",\"dark blue\"],\"n\":1,\"text\":\"walking in the rivers\",\"v\":[1,2]}",
    "{\"tags\":[\"Red\"],\"n\":[-2.5,7],\"title\":\"Gold rivers\",\"at\":\"10,50\",\"v\":[9,9]}",
    "{\"text\":[\"walks\",\"\\u00d6l and gold\"],\"n\":null}",
    "{\"tags\":[\"red\"],\"n\":\"wrong\"}",
};

static int begins_with(struct kvs_slice line, const char *text)
{
    return line.len >= strlen(text) && memcmp(line.ptr, text, strlen(text)) == 0;
}

static void search_compare(struct world *w, struct kvs_slice line, struct kvs_buf *expected)
{
    int rc;

    w->test.slice_length = 0;
    rc = world_run(w, line, "WITHCOUNT"); /* which has no effect */
    world_require(rc != KVS_ECORRUPT);
    if (rc != 0 || w->reply.ptr[0] == '-') {
        return;
    }
    kvs_buf_clear(expected);
    kvs_buf_append(expected, w->reply.ptr, w->reply.len);
    w->test.slice_length = UINT32_MAX;
    rc = world_run(w, line, "_READKEYS");
    world_require(rc != KVS_ECORRUPT);
    world_require(rc != 0 || w->reply.ptr[0] == '-' ||
                  kvs_slice_eq(kvs_buf_slice(&w->reply), kvs_buf_slice(expected)));
}

/* Whether an option such as RETURN would take the word that search_compare appends. */
static int lacks_argument(struct world *w, struct kvs_slice line)
{
    int rc = world_run(w, line, NULL);

    world_require(rc != KVS_ECORRUPT);
    return rc != 0 || w->reply.ptr[0] == '-';
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kvs_mock *own = kvs_mock_new(&(struct kvs_mock_conf){0});
    struct world *w = world_new(kvs_mock_host(own));
    struct kvs_buf search = w->reply, expected = w->reply;
    struct kvs_slice lines = kvs_slice(data, size);
    uint32_t count = 0;

    for (; count < KVS_ARRAY_COUNT(DOCUMENTS); count++) {
        world_put(w, count, kvs_slice_str(DOCUMENTS[count]), 0);
    }
    world_list(w);
    world_require(world_run(w, kvs_slice_str(WORLD_INDEX), NULL) == 0);
    w->test.command.step_max = STEP_MAX;
    w->test.command.protocol = 2 + size % 2;
    for (; lines.len > 0 && count < LINE_COUNT_MAX; count++) {
        struct kvs_slice line = kvs_list_next(&lines, '\n');

        if (begins_with(line, "{") || begins_with(line, "[")) {
            world_put(w, count, line, 0);
            world_list(w);
            continue;
        }
        kvs_buf_clear(&search);
        kvs_buf_append_str(&search, begins_with(line, "FT.") ? "" : "FT.SEARCH\ti\t");
        kvs_buf_append(&search, line.ptr, line.len);
        line = kvs_buf_slice(&search);
        if (!lacks_argument(w, line) && begins_with(line, "FT.SEARCH\t")) {
            search_compare(w, line, &expected);
        }
        (void)kvs_mock_steps_upkeep(&w->test);
    }
    kvs_buf_fini(&search);
    kvs_buf_fini(&expected);
    world_free(w);
    kvs_mock_free(own);
    return 0;
}
