/* SPDX-License-Identifier: MIT
 *
 * Checksums and the manifest of a backup; see backup.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/backup.h"
#include "kvs/batch.h"
#include "kvs/files.h"
#include "kvs/hashing.h"

#define LABEL kvs_slice_str(MANIFEST_ENCRYPTED) /* of the envelope of a manifest */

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
    return rc == EBADMSG ? textf(ctl, "%s is damaged, or belongs to another backup", path)
           : rc != 0     ? textf(ctl, "%s cannot be read: %s", path, strerror(rc))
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

void manifest_add_traces(json_t *table, const struct sum *traces, uint64_t until_ms)
{
    if (traces->bytes > 0) {
        (void)json_object_set_new(table, "traces",
                                  json_pack("{s:I, s:o, s:I}", "bytes", (json_int_t)traces->bytes,
                                            "crc32c", hex(traces->crc32c, 8), "until",
                                            (json_int_t)until_ms));
    }
}

json_t *manifest_table(const json_t *definition, const struct sum *sum, const json_t *partitions)
{
    return json_pack("{s:s, s:I, s:I, s:o, s:o, s:O, s:O}", "name", s_of(definition, "name"),
                     "items", (json_int_t)sum->items, "bytes", (json_int_t)sum->bytes, "crc32c",
                     hex(sum->crc32c, 8), "digest", hex(sum->digest, 16), "definition", definition,
                     "partitions", partitions);
}

static json_t *make(struct ctl *ctl, const char *id, const struct pull *pull)
{
    json_t *list = json_array(), *o;

    for (size_t i = 0; i < pull->table_count; i++) {
        const struct pull_table *t = &pull->tables[i];
        json_t *entry = manifest_table(t->definition, &t->sum, t->partitions);

        manifest_add_traces(entry, &t->traces, t->traces_until_ms);
        (void)json_array_append_new(list, entry);
    }
    o = json_pack("{s:s, s:s, s:I, s:I, s:o}", "format", MANIFEST_FORMAT, "cluster",
                  cluster_name(ctl), "as_of", (json_int_t)pull->as_of_ms, "within_ms",
                  (json_int_t)pull->within_ms, "tables", list);
    if (*id != '\0') {
        (void)json_object_set_new(o, "id", json_string(id));
    }
    (void)json_object_set_new(o, "checksum", checksum_of(o));
    return o;
}

/* Returns the document that has a manifest in an envelope, or NULL if out of memory. */
static json_t *encrypted(const struct kvs_keys *keys, json_t *take_manifest)
{
    char *text = json_dumps(take_manifest, JSON_COMPACT);
    struct kvs_buf envelope, coded;
    json_t *o = NULL;

    kvs_buf_init(&envelope, &ctl_heap, &ctl_memory);
    coded = envelope;
    if (text != NULL &&
        kvs_encrypt(keys, kvs_key_first(keys), LABEL, kvs_slice_str(text), &envelope, NULL) == 0) {
        kvs_base64(&coded, kvs_buf_slice(&envelope));
        o = json_pack("{s:s, s:o, s:s%}", "format", MANIFEST_ENCRYPTED, "key",
                      hex(kvs_key_first(keys), 16), "envelope", coded.ptr, coded.len);
    }
    kvs_buf_fini(&coded);
    kvs_buf_fini(&envelope);
    free(text);
    json_decref(take_manifest);
    return o;
}

/* The opposite. Returns NULL after printing the reason. */
static json_t *decrypted(struct ctl *ctl, const char *path, const json_t *o)
{
    struct kvs_slice coded = kvs_slice_str(s_of(o, "envelope"));
    char *bytes = kvs_arena_alloc(&ctl->arena, coded.len + 1);
    struct kvs_error err = {0};
    json_t *manifest = NULL;
    struct kvs_buf text;
    size_t len = 0;
    int rc;

    kvs_buf_init(&text, &ctl_heap, &ctl_memory);
    len = kvs_base64_decode(coded, bytes, coded.len, &len) == 0 ? len : 0;
    rc = kvs_decrypt(keys_given(ctl), "the backup", LABEL, kvs_slice(bytes, len), &text, &err);
    if (rc == KVS_ENOKEY) {
        (void)key_missing(ctl, textf(ctl, "%s: %s", path, err.msg));
    } else if (rc != 0) {
        (void)fail(ctl, REFUSED, "%s: %s", path, err.msg);
    } else {
        manifest = json_loadb(text.ptr, text.len, 0, NULL);
        manifest = manifest != NULL ? manifest : json_object(); /* which has no format */
        (void)json_array_append_new(ctl->documents, manifest);
    }
    kvs_buf_fini(&text);
    return manifest;
}

/* Writes the manifest under another name, and renames it when it is complete on disk. */
enum outcome manifest_write(struct ctl *ctl, const char *folder, const char *id,
                            const struct pull *pull)
{
    const char *path = textf(ctl, "%s/" MANIFEST_NAME, folder), *fresh = textf(ctl, "%s.new", path);
    json_t *plain = make(ctl, id, pull),
           *o = *id == '\0' ? plain : encrypted(keys_given(ctl), plain);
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

const json_t *manifest_read(struct ctl *ctl, const char *folder, const char **ret_id)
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
    if (strcmp(s_of(o, "format"), MANIFEST_ENCRYPTED) == 0 &&
        (o = decrypted(ctl, path, o)) == NULL) {
        return NULL;
    }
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
    *ret_id = s_of(o, "id");
    return json_object_get(o, "tables");
}

struct sum manifest_sum(const json_t *table)
{
    return (struct sum){.bytes = u_of(table, "bytes"),
                        .crc32c = (uint32_t)strtoull(s_of(table, "crc32c"), NULL, 16),
                        .items = u_of(table, "items"),
                        .digest = strtoull(s_of(table, "digest"), NULL, 16)};
}
