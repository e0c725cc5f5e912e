/* SPDX-License-Identifier: MIT
 *
 * Reads the backup of a table that the API returns as a single file:
 *
 *   {"format":"kvs-table-1","as_of":..,"leader_epoch":..,"table":{..}}
 *                                                      with lists of traces; see trace_lists.h
 *   items, one per line
 *   {"end":true,"items":3,"crc32c":"0b9ac1f2"}         checksum of all bytes before this line */
#include <errno.h>
#include <stdlib.h>

#include "backup/backup.h"
#include "kvs/batch.h"

static const char END[] = "{\"end\":";

struct single {
    json_t *head, *end;
    struct sum sum;    /* of the items */
    uint64_t begin;    /* of the items in the file */
    struct sum traces; /* of the segments with lists */
    uint64_t traces_begin, traces_until_ms;
    uint32_t crc32c;
};

static void traces_note(struct single *s, struct kvs_slice line)
{
    struct kvs_slice rest;

    s->traces_begin = head_segment_len(line);
    if (s->traces_begin == 0 || line.len - s->traces_begin <= strlen(RECENT_END)) {
        return;
    }
    rest = kvs_slice(line.ptr + s->traces_begin, line.len - s->traces_begin - strlen(RECENT_END));
    s->traces = (struct sum){.bytes = rest.len, .crc32c = kvs_crc32c(0, rest.ptr, rest.len)};
    while (rest.len > 0) {
        uint64_t until_ms = trace_list_until(kvs_list_next(&rest, '\t'));

        s->traces_until_ms = until_ms > s->traces_until_ms ? until_ms : s->traces_until_ms;
    }
}

static int take_line(struct single *s, struct kvs_slice line)
{
    if (s->end != NULL) {
        return EILSEQ;
    }
    if (s->head == NULL) {
        s->head = head_parse(line);
        s->begin = line.len;
        traces_note(s, line);
        if (strcmp(s_of(s->head, "format"), TABLE_FORMAT) != 0) {
            return ENOMSG;
        }
    } else if (line.len >= sizeof END && memcmp(line.ptr, END, sizeof END - 1) == 0) {
        s->end = json_loadb(line.ptr, line.len, 0, NULL);
        return s->end == NULL ? EILSEQ : 0;
    } else {
        sum_add(&s->sum, line, 0);
    }
    s->crc32c = kvs_crc32c(s->crc32c, line.ptr, line.len);
    return 0;
}

static int take_lines(void *arg, struct kvs_slice lines)
{
    int rc = 0;

    while (rc == 0 && lines.len > 0) {
        const char *eol = memchr(lines.ptr, '\n', lines.len);
        size_t len = eol == NULL ? lines.len : (size_t)(eol + 1 - lines.ptr);

        rc = take_line(arg, kvs_slice(lines.ptr, len));
        lines = kvs_slice(lines.ptr + len, lines.len - len);
    }
    return rc;
}

static enum outcome check(struct ctl *ctl, const char *path, const struct single *s, int rc)
{
    if (rc == ENOMSG || (rc == 0 && s->head == NULL)) {
        return fail(ctl, REFUSED,
                    "%s is not a backup in the format " TABLE_FORMAT
                    ". Name the folder of a backup, or "
                    "read an export with `kvsctl import`",
                    path);
    }
    if (rc != 0 && rc != EILSEQ) {
        return fail(ctl, REFUSED, "%s cannot be read: %s", path, strerror(rc));
    }
    if (rc == 0 && s->end == NULL) {
        return fail(ctl, REFUSED, "%s is incomplete: its last line is missing", path);
    }
    if (rc != 0 || u_of(s->end, "items") != s->sum.items ||
        strtoul(s_of(s->end, "crc32c"), NULL, 16) != s->crc32c) {
        return fail(ctl, REFUSED, "%s is damaged: its checksum does not match", path);
    }
    return DONE;
}

const json_t *single_read(struct ctl *ctl, const char *path, struct file *ret_file,
                          struct file *ret_traces)
{
    struct file file = file_whole(path);
    struct single s = {0};
    int rc = file_read(&file, take_lines, &s);
    json_t *tables = NULL;

    if (check(ctl, path, &s, rc) == DONE) {
        json_t *partitions =
            json_pack("[{s:I}]", "leader_epoch", (json_int_t)u_of(s.head, "leader_epoch"));
        json_t *table = manifest_table(json_object_get(s.head, "table"), &s.sum, partitions);

        manifest_add_traces(table, &s.traces, s.traces_until_ms);
        tables = json_array();
        (void)json_array_append_new(ctl->documents, tables);
        (void)json_array_append_new(tables, table);
        json_decref(partitions);
        *ret_file =
            (struct file){.path = path, .fd = -1, .begin = s.begin, .end = s.begin + s.sum.bytes};
        *ret_traces = (struct file){.path = path,
                                    .fd = -1,
                                    .begin = s.traces_begin,
                                    .end = s.traces_begin + s.traces.bytes,
                                    .is_segmented = 1};
    }
    json_decref(s.head);
    json_decref(s.end);
    return tables;
}
