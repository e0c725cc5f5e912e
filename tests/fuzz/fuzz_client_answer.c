/* SPDX-License-Identifier: MIT
 *
 * Parsing of responses in libkvs-client: the first byte chooses the parser. */
#include <stdlib.h>

#include "client_private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The bytes must be readable. */
static void touch(struct kvs_slice bytes)
{
    const volatile char *p = bytes.ptr;

    if (bytes.len > 0) {
        (void)p[0];
        (void)p[bytes.len - 1];
    }
}

static void touch_item(const struct kvs_item *item)
{
    touch(item->key);
    touch(item->partition_key);
    touch(item->value);
    touch(item->json);
}

static void read_map(struct kvs_slice text)
{
    struct map m;

    map_init(&m);
    if (map_read(&m, text, NULL) == 0 && map_read(&m, text, NULL) != 0) {
        abort(); /* a valid map must be valid again */
    }
    for (uint32_t i = 0; i < m.table_count; i++) {
        for (uint32_t k = 0; k < m.tables[i]->partition_count; k++) {
            const struct server *s = m.tables[i]->leaders[k];

            touch(s == NULL ? kvs_slice("", 0) : kvs_slice_str(s->url));
        }
    }
    map_fini(&m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct record *rec = record_new();
    struct kvs_slice text = kvs_slice(data + (size > 0), size - (size > 0));
    struct kvs_result *results;
    struct facts f = {.end = TRY_ANSWERED, .status = 500};
    struct answer answer =
        size > 0 && (data[0] & 4) != 0 ? answer_lean(text) : (struct answer){.json = text};
    const char *leader;

    switch (size == 0 ? 0 : data[0] % 4) {
    case 0:
        answer_problem(rec, text, &f, &leader);
        touch(kvs_slice_str(leader));
        break;
    case 1:
        if (answer_page(rec, answer) == 0) {
            for (size_t i = 0; i < rec->r.item_count; i++) {
                touch_item(&rec->r.items[i]);
            }
        }
        break;
    case 2:
        if (answer_lines(rec, answer, 2, &results, &f) == 0) {
            touch_item(&results[1].item);
        }
        break;
    default:
        read_map(text);
    }
    kvs_result_free(&rec->r);
    return 0;
}
