/* SPDX-License-Identifier: MIT
 *
 * Checksums, files and the manifest of a backup; see backup.h. */
#define _GNU_SOURCE /* memrchr */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/backup.h"
#include "kvs/batch.h"
#include "kvs/files.h"
#include "kvs/hashing.h"

#define READ_BYTES (1u << 20)

/* ---- sums ------------------------------------------------------------------------------------ */

/* The texts before the version and the expiry time in a line such as
 * {..,"version":"3-1042","expires_at":null,..}. They cannot occur inside a string, where quotes are
 * escaped. */
static const char VERSION[] = ",\"version\":\"", EXPIRES[] = "\",\"expires_at\":";

static const char INDEXES[] = ",\"indexes\":";

const char *line_find(const char *at, const char *end, const char *text, size_t len)
{
    for (; (at = memchr(at, text[0], (size_t)(end - at))) != NULL; at++) {
        if ((size_t)(end - at) >= len && memcmp(at, text, len) == 0) {
            break;
        }
    }
    return at;
}

static void add_line(struct sum *sum, const char *line, size_t len, uint64_t after_ms)
{
    const char *end = line + len, *version = line_find(line, end, VERSION, sizeof VERSION - 1);
    const char *rest = version == NULL ? NULL : version + sizeof VERSION - 1;
    uint64_t expires_at;

    rest = rest == NULL ? NULL : memchr(rest, '"', (size_t)(end - rest));
    if (rest == NULL) { /* kvsctl did not write this line: hash all of it */
        rest = version = line;
    } else if ((size_t)(end - rest) > sizeof EXPIRES &&
               memcmp(rest, EXPIRES, sizeof EXPIRES - 1) == 0 && rest[sizeof EXPIRES - 1] != 'n') {
        expires_at = strtoull(rest + sizeof EXPIRES - 1, NULL, 10);
        if (expires_at != 0 && expires_at <= after_ms) {
            return;
        }
        if (expires_at != 0 && (sum->first_expiry_ms == 0 || expires_at < sum->first_expiry_ms)) {
            sum->first_expiry_ms = expires_at;
        }
    }
    if (sum->ignores_indexes) {
        const char *indexes = line_find(rest, end, INDEXES, sizeof INDEXES - 1);

        end = indexes == NULL ? end : indexes;
    }
    sum->items++;
    sum->digest += kvs_hash64(kvs_slice(rest, (size_t)(end - rest)),
                              kvs_hash64(kvs_slice(line, (size_t)(version - line)), 0));
}

void sum_add(struct sum *sum, struct kvs_slice lines, uint64_t after_ms)
{
    const char *at = lines.ptr, *end = lines.len == 0 ? at : at + lines.len, *eol;

    sum->bytes += lines.len;
    sum->crc32c = lines.len == 0 ? sum->crc32c : kvs_crc32c(sum->crc32c, lines.ptr, lines.len);
    while (at < end && (eol = memchr(at, '\n', (size_t)(end - at))) != NULL) {
        add_line(sum, at, (size_t)(eol - at), after_ms);
        at = eol + 1;
    }
}

/* ---- files ----------------------------------------------------------------------------------- */

char *file_name(struct ctl *ctl, const char *folder, const char *table)
{
    return textf(ctl, "%s/%s.ndjson", folder, table);
}

static int read_pieces(struct file f, struct kvs_buf *b,
                       int (*take)(void *arg, struct kvs_slice lines), void *arg)
{
    int rc = 0;

    while (rc == 0 && f.begin < f.end) {
        size_t whole,
            wanted = f.end - f.begin < READ_BYTES ? (size_t)(f.end - f.begin) : READ_BYTES;
        ssize_t n = pread(f.fd, kvs_buf_reserve(b, wanted), wanted, (off_t)f.begin);
        const char *eol;

        if (n < 0) {
            return errno;
        }
        if (n == 0) {
            break;
        }
        f.begin += (size_t)n;
        b->len += (size_t)n;
        eol = memrchr(b->ptr + b->len - n, '\n', (size_t)n);
        if (eol != NULL) {
            whole = (size_t)(eol - b->ptr) + 1;
            rc = take(arg, kvs_slice(b->ptr, whole));
            memmove(b->ptr, b->ptr + whole, b->len - whole);
            b->len -= whole;
        }
    }
    return rc != 0 || b->len == 0 ? rc : take(arg, kvs_buf_slice(b));
}

int file_read(const struct file *file, int (*take)(void *arg, struct kvs_slice lines), void *arg)
{
    struct file f = *file;
    struct kvs_buf b;
    int rc;

    f.fd = f.fd < 0 ? open(f.path, O_RDONLY | O_CLOEXEC) : f.fd;
    if (f.fd < 0) {
        return errno;
    }
    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    rc = read_pieces(f, &b, take, arg);
    kvs_buf_fini(&b);
    if (file->fd < 0) {
        (void)close(f.fd);
    }
    return rc;
}

struct checking {
    struct sum sum;
    uint64_t after_ms;
};

static int check_piece(void *arg, struct kvs_slice lines)
{
    struct checking *c = arg;

    sum_add(&c->sum, lines, c->after_ms);
    return interrupted ? EINTR : 0;
}

const char *file_check(struct ctl *ctl, const struct file *file, const struct sum *should,
                       uint64_t after_ms, struct sum *ret_sum)
{
    struct checking c = {.sum.ignores_indexes = file->is_folded, .after_ms = after_ms};
    int rc = file_read(file, check_piece, &c);
    const char *path = file->path;

    if (ret_sum != NULL) {
        *ret_sum = c.sum;
    }
    return rc != 0 ? textf(ctl, "%s cannot be read: %s", path, strerror(rc))
           : c.sum.bytes != should->bytes
               ? textf(ctl, "%s is damaged: it has %s bytes, not %s", path,
                       number_text(ctl, c.sum.bytes), number_text(ctl, should->bytes))
           : c.sum.crc32c != should->crc32c
               ? textf(ctl, "%s is damaged: its checksum does not match the manifest", path)
               : NULL;
}

/* ---- the manifest ---------------------------------------------------------------------------- */

static json_t *hex(uint64_t v, int digits)
{
    char text[20];

    (void)snprintf(text, sizeof text, "%0*" PRIx64, digits, v);
    return json_string(text);
}

/* Computes the checksum of all members of the manifest except "checksum". */
static json_t *checksum_of(json_t *manifest)
{
    json_t *old = json_incref(json_object_get(manifest, "checksum")), *sum;
    char *text;

    (void)json_object_del(manifest, "checksum");
    text = json_dumps(manifest, JSON_COMPACT | JSON_SORT_KEYS);
    sum = hex(text == NULL ? 0 : kvs_crc32c(0, text, strlen(text)), 8);
    free(text);
    if (old != NULL) {
        (void)json_object_set_new(manifest, "checksum", old);
    }
    return sum;
}

json_t *manifest_table(const json_t *definition, const struct sum *sum, const json_t *partitions)
{
    return json_pack("{s:s, s:I, s:I, s:o, s:o, s:O, s:O}", "name", s_of(definition, "name"),
                     "items", (json_int_t)sum->items, "bytes", (json_int_t)sum->bytes, "crc32c",
                     hex(sum->crc32c, 8), "digest", hex(sum->digest, 16), "definition", definition,
                     "partitions", partitions);
}

static json_t *make(struct ctl *ctl, const struct pull *pull)
{
    json_t *list = json_array(), *o;

    for (size_t i = 0; i < pull->table_count; i++) {
        const struct pull_table *t = &pull->tables[i];

        (void)json_array_append_new(list, manifest_table(t->definition, &t->sum, t->partitions));
    }
    o = json_pack("{s:s, s:s, s:I, s:I, s:o}", "format", MANIFEST_FORMAT, "cluster",
                  cluster_name(ctl), "as_of", (json_int_t)pull->as_of_ms, "within_ms",
                  (json_int_t)pull->within_ms, "tables", list);
    (void)json_object_set_new(o, "checksum", checksum_of(o));
    return o;
}

/* Writes the manifest under another name, and renames it when it is complete on disk. */
enum outcome manifest_write(struct ctl *ctl, const char *folder, const struct pull *pull)
{
    const char *path = textf(ctl, "%s/" MANIFEST_NAME, folder), *fresh = textf(ctl, "%s.new", path);
    json_t *o = make(ctl, pull);
    char *text = json_dumps(o, JSON_INDENT(2));
    struct kvs_slice bytes = kvs_slice_str(text == NULL ? NULL : textf(ctl, "%s\n", text));
    int e = text == NULL
                ? ENOMEM
                : kvs_file_publish(open(fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666),
                                   fresh, path, bytes, KVS_PUBLISH_REPLACE);

    free(text);
    json_decref(o);
    return e == 0 ? DONE : fail(ctl, REFUSED, "%s cannot be written: %s", path, strerror(e));
}

const json_t *manifest_read(struct ctl *ctl, const char *folder)
{
    const char *path = textf(ctl, "%s/" MANIFEST_NAME, folder);
    json_error_t err;
    json_t *o, *sum;
    int same;

    if (access(folder, F_OK) != 0) {
        (void)fail(ctl, REFUSED, "there is no backup %s: %s", folder, strerror(errno));
        return NULL;
    }
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        (void)fail(ctl, REFUSED,
                   "%s is not a complete backup: it has no " MANIFEST_NAME
                   ", which is written last",
                   folder);
        return NULL;
    }
    o = json_load_file(path, JSON_REJECT_DUPLICATES, &err);
    if (o == NULL) {
        (void)fail(ctl, REFUSED, "%s cannot be read: %s", path, err.text);
        return NULL;
    }
    (void)json_array_append_new(ctl->documents, o);
    if (strcmp(s_of(o, "format"), MANIFEST_FORMAT) != 0) {
        (void)fail(ctl, REFUSED,
                   "%s is not in the format " MANIFEST_FORMAT
                   ": a newer kvsctl may have written it",
                   path);
        return NULL;
    }
    sum = checksum_of(o);
    same = json_equal(sum, json_object_get(o, "checksum"));
    json_decref(sum);
    if (!same) {
        (void)fail(ctl, REFUSED, "%s is damaged or was changed: its checksum does not match", path);
        return NULL;
    }
    return json_object_get(o, "tables");
}

struct sum manifest_sum(const json_t *table)
{
    return (struct sum){.bytes = u_of(table, "bytes"),
                        .crc32c = (uint32_t)strtoull(s_of(table, "crc32c"), NULL, 16),
                        .items = u_of(table, "items"),
                        .digest = strtoull(s_of(table, "digest"), NULL, 16)};
}
