/* SPDX-License-Identifier: MIT
 *
 * B9: writes the traces of a backup to the copy that a restore fills; see backup.h. */
#include <errno.h>
#include <stdlib.h>

#include "backup/backup.h"

#define WORD_SIZE  33u
#define BODY_BYTES ((size_t)8192 * WORD_SIZE)
#define HELD_BYTES (8u << 20) /* for all partitions together */

struct sending {
    struct ctl *ctl;
    const char *table;
    uint64_t restore, count;    /* count: of the partitions of the copy */
    const json_t *saved, *copy; /* the definitions */
    struct kvs_buf *bodies;     /* [count + 1]; the last one is for all partitions */
    size_t held_bytes;
    char line_end;
    enum outcome how;
};

static enum outcome body_send(const struct sending *s, uint64_t partition, struct kvs_slice body)
{
    char path[256];
    const struct kvs_ask ask = {.verb = "POST",
                                .path = path,
                                .body = body,
                                .content_type = "text/plain",
                                .flags = KVS_ASK_REPEATABLE};
    uint64_t until_us = mono_us() + PATIENCE_US;
    struct kvs_result *result;
    enum outcome how = DONE;

    (void)snprintf(path, sizeof path,
                   "/v1/tables/%s/backup/traces?partition=%" PRIu64 "&restore=%" PRIu64, s->table,
                   partition, s->restore);
    result = ctl_run(s->ctl, &ask);
    while (may_pass(result) && pause_before(until_us)) {
        kvs_result_free(result);
        result = ctl_run(s->ctl, &ask);
    }
    if (interrupted) {
        how = INTERRUPTED;
    } else if (strcmp(result->problem, "table_not_found") == 0) {
        how = MISSING;
    } else if (result->status == 507) {
        how = fail(s->ctl, LATER, "%s. Try again when they have expired, or add --lose retries",
                   result->detail);
    } else if (result->code != 0) {
        how = fail_result(s->ctl, result);
    }
    kvs_result_free(result);
    return how;
}

static void body_flush(struct sending *s, uint64_t which)
{
    struct kvs_buf *b = &s->bodies[which];

    for (uint64_t i = 0; i < s->count && b->len > 0 && s->how == DONE; i++) {
        if (i == which || which == s->count) {
            s->how = body_send(s, i, kvs_buf_slice(b));
        }
    }
    s->held_bytes -= b->len;
    kvs_buf_fini(b);
    kvs_buf_init(b, &ctl_heap, &ctl_memory);
}

static void bodies_flush(struct sending *s)
{
    for (uint64_t i = 0; i <= s->count; i++) {
        body_flush(s, i);
    }
}

static void body_add(struct sending *s, uint64_t which, struct kvs_slice words)
{
    struct kvs_buf *b = &s->bodies[which];

    while (words.len > 0 && s->how == DONE) {
        size_t len = words.len < BODY_BYTES - b->len ? words.len : BODY_BYTES - b->len;

        kvs_buf_append(b, words.ptr, len);
        s->held_bytes += len;
        words = kvs_slice(words.ptr + len, words.len - len);
        if (s->held_bytes >= HELD_BYTES) {
            bodies_flush(s);
        } else if (b->len == BODY_BYTES) {
            body_flush(s, which);
        }
    }
}

static void list_add(struct sending *s, const json_t *list)
{
    struct kvs_slice words = kvs_slice_str(s_of(list, "traces"));
    struct trace_reach reach = trace_list_reach(list, s->saved, s->copy);

    if (reach.end - reach.first == s->count) {
        body_add(s, s->count, words);
        return;
    }
    for (uint64_t i = reach.first; i < reach.end; i++) {
        body_add(s, i, words);
    }
}

static int lines_add(void *arg, struct kvs_slice lines)
{
    struct sending *s = arg;

    while (lines.len > 0 && s->how == DONE) {
        struct kvs_slice line = segment_list(kvs_list_next(&lines, s->line_end));
        json_t *list = json_loadb(line.ptr, line.len, 0, NULL);

        if (list == NULL) {
            return EBADMSG;
        }
        list_add(s, list);
        json_decref(list);
    }
    return s->how == DONE ? 0 : ECANCELED;
}

enum outcome traces_write(struct ctl *ctl, const char *table, uint64_t restore, const json_t *saved,
                          const json_t *copy, const struct file *file)
{
    struct sending s = {.ctl = ctl,
                        .table = table,
                        .restore = restore,
                        .count = u_of(copy, "partitions"),
                        .saved = json_object_get(saved, "definition"),
                        .copy = copy,
                        .line_end = file->is_segmented ? '\t' : '\n',
                        .how = DONE};
    int e;

    s.bodies = kvs_arena_alloc(&ctl->arena, (s.count + 1) * sizeof *s.bodies);
    for (uint64_t i = 0; i <= s.count; i++) {
        kvs_buf_init(&s.bodies[i], &ctl_heap, &ctl_memory);
    }
    live(ctl, textf(ctl, "%s  writing the fingerprints of recent writes", table));
    e = file_read(file, lines_add, &s);
    if (e != 0 && s.how == DONE) {
        s.how = fail(ctl, REFUSED, "%s cannot be read: %s", file->path, strerror(e));
    }
    bodies_flush(&s);
    live(ctl, "");
    return s.how;
}
