/* SPDX-License-Identifier: MIT
 *
 * Tells from positions in the logs of partitions whether items belong to the moment of an earlier
 * read; see "Transactions" in protocol.md. If anything is missing or cannot be parsed, they do not,
 * and the function checks its earlier items instead. */
#include <jansson.h>

#include "commit.h"

/* Parses the first line of NDJSON, and removes it from *lines. Returns NULL if there is none. */
static json_t *line_take(struct kvs_slice *lines)
{
    const char *start = lines->ptr, *end = lines->len == 0 ? NULL : memchr(start, '\n', lines->len);
    size_t len = end == NULL ? lines->len : (size_t)(end + 1 - start);

    if (len == 0) {
        return NULL;
    }
    *lines = kvs_slice(start + len, lines->len - len);
    return json_loadb(start, len, JSON_ALLOW_NUL, NULL);
}

json_t *moment_of(const struct kvs_result *read)
{
    struct kvs_slice lines = read->body;
    json_t *first = line_take(&lines), *logs = json_object_get(first, "logs");

    logs = json_object_size(logs) == 0 ? NULL : json_incref(logs);
    json_decref(first);
    return logs;
}

void moment_free(json_t *take_logs)
{
    json_decref(take_logs);
}

static int is_unchanged(const json_t *logs, const json_t *line)
{
    const char *log = json_string_value(json_object_get(line, "log"));
    const json_t *since = json_object_get(line, "since");
    const json_t *end = log == NULL ? NULL : json_object_get(logs, log);

    if (!json_is_integer(since) || !json_is_integer(end)) {
        return 0;
    }
    return json_integer_value(since) <= json_integer_value(end);
}

int moment_has(const json_t *logs, const struct kvs_result *read)
{
    struct kvs_slice lines = read->body;
    int has_all = 1;

    for (size_t i = 0; i < read->result_count && has_all; i++) {
        json_t *line = line_take(&lines);

        has_all = is_unchanged(logs, line);
        json_decref(line);
    }
    return has_all;
}
