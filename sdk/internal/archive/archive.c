/* SPDX-License-Identifier: MIT
 *
 * The names and contents of the files of an archive; see archive.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <lz4frame.h>

#include "archive/archive.h"

#define SUFFIX      ".lz4"
#define TIME        "%013" PRIu64
#define NUMBER      "%010" PRIu64
#define PIECE_BYTES (1u << 20)
/* Of envelopes. The name of a file is in its head, where a wrong one counts as damage. */
#define LABEL kvs_slice_str(ARCHIVE_ENCRYPTED)

/* ---- names ----------------------------------------------------------------------------------- */

static int take_text(struct kvs_slice *rest, char *to, size_t size)
{
    struct kvs_slice text = kvs_list_next(rest, '.');

    if (text.len == 0 || text.len >= size) {
        return 0;
    }
    memcpy(to, text.ptr, text.len);
    to[text.len] = '\0';
    return 1;
}

static int take_number(struct kvs_slice *rest, char separator, uint64_t *ret)
{
    return kvs_u64_parse(kvs_list_next(rest, separator), ret) == 0;
}

int series_parse(const char *name, struct series *ret)
{
    struct kvs_slice rest = kvs_slice_str(name);
    char again[ARCHIVE_SERIES_SIZE];
    uint64_t id, number;

    if (!take_text(&rest, ret->table, sizeof ret->table) ||
        !take_text(&rest, ret->cluster, sizeof ret->cluster) || !take_number(&rest, '.', &id) ||
        !take_number(&rest, '.', &number)) {
        return 0;
    }
    ret->table_id = (uint32_t)id;
    ret->number = (uint32_t)number;
    return strcmp(series_name(ret, again), name) == 0;
}

int archive_backup_parse(const char *name, struct archive_backup *ret)
{
    struct kvs_slice rest = kvs_slice_str(name);

    return take_number(&rest, '-', &ret->finished_ms) && take_number(&rest, '-', &ret->begun_ms) &&
           take_number(&rest, '.', &ret->first) && kvs_slice_eq_str(rest, &SUFFIX[1]) &&
           ret->first > 0;
}

int series_precedes(const struct series *former, const struct series *s, const json_t *definition)
{
    uint64_t first_id = archive_number(definition, "first_id"), unlisted = s->table_id;
    const json_t *o;
    size_t i;

    if (strcmp(former->cluster, s->cluster) != 0 || !series_is_later(s, former)) {
        return 0;
    }
    if (former->table_id == s->table_id) {
        return archive_number(definition, "rename_count") > 0;
    }
    json_array_foreach(json_object_get(definition, "formers"), i, o)
    {
        unlisted = archive_number(o, "id");
        if (unlisted == former->table_id) {
            return 1;
        }
    }
    /* The ids between the splits of 0.6.0 are not listed. */
    return first_id == former->table_id ||
           (first_id != 0 && first_id < former->table_id && former->table_id < unlisted &&
            strcmp(former->table, s->table) == 0);
}

int series_is_namesake(const struct series *other, const struct series *s, const json_t *definition)
{
    return strcmp(other->table, s->table) == 0 && strcmp(other->cluster, s->cluster) == 0 &&
           other->table_id != s->table_id && !series_precedes(other, s, definition);
}

uint64_t archive_renamed_at(const json_t *definition)
{
    return archive_number(json_array_get(json_object_get(definition, "former_names"), 0), "until");
}

int archive_knows_name(const json_t *definition, uint64_t at_ms)
{
    const json_t *names = json_object_get(definition, "former_names");
    size_t count = json_array_size(names);

    return archive_number(definition, "rename_count") <= count ||
           at_ms >= archive_number(json_array_get(names, count - 1), "until");
}

const char *archive_name_at(const json_t *definition, uint64_t at_ms)
{
    const char *name = archive_text(definition, "name");
    const json_t *former;
    size_t i;

    json_array_foreach(json_object_get(definition, "former_names"), i, former)
    {
        name = at_ms < archive_number(former, "until") ? archive_text(former, "name") : name;
    }
    return name;
}

char *series_name(const struct series *s, char name[ARCHIVE_SERIES_SIZE])
{
    (void)snprintf(name, ARCHIVE_SERIES_SIZE, "%s.%s.%" PRIu32 ".%" PRIu32, s->table, s->cluster,
                   s->table_id, s->number);
    return name;
}

char *series_folder(const struct series *s, enum series_folder which, char path[STORE_NAME_SIZE])
{
    static const char *const FOLDERS[] = {"backups", "items", "changes"};
    char name[ARCHIVE_SERIES_SIZE];

    (void)snprintf(path, STORE_NAME_SIZE, ARCHIVE_TABLES "/%s/%s", series_name(s, name),
                   FOLDERS[which]);
    return path;
}

char *series_changes(const struct series *s, uint64_t number, char path[STORE_NAME_SIZE])
{
    size_t len = strlen(series_folder(s, SERIES_CHANGES, path));

    (void)snprintf(path + len, STORE_NAME_SIZE - len, "/" NUMBER SUFFIX, number);
    return path;
}

char *series_items(const struct series *s, uint64_t begun_ms, uint64_t piece,
                   char path[STORE_NAME_SIZE])
{
    size_t len = strlen(series_folder(s, SERIES_ITEMS, path));

    (void)snprintf(path + len, STORE_NAME_SIZE - len, "/" TIME "-" NUMBER SUFFIX, begun_ms, piece);
    return path;
}

char *series_manifest(const struct series *s, const struct archive_backup *b,
                      char path[STORE_NAME_SIZE])
{
    size_t len = strlen(series_folder(s, SERIES_BACKUPS, path));

    (void)snprintf(path + len, STORE_NAME_SIZE - len, "/" TIME "-" TIME "-" NUMBER SUFFIX,
                   b->finished_ms, b->begun_ms, b->first);
    return path;
}

char *archive_progress(const char *cluster, char path[STORE_NAME_SIZE])
{
    (void)snprintf(path, STORE_NAME_SIZE, ARCHIVE_CLUSTERS "/%s" SUFFIX, cluster);
    return path;
}

char *archive_setup(const char *cluster, char path[STORE_NAME_SIZE])
{
    (void)snprintf(path, STORE_NAME_SIZE, ARCHIVE_SETUP "/%s" SUFFIX, cluster);
    return path;
}

/* ---- the mark -------------------------------------------------------------------------------- */

static const char *format_of(uint32_t is_encrypted, uint32_t has_transactions)
{
    if (has_transactions) {
        return is_encrypted ? ARCHIVE_DATED_ENCRYPTED : ARCHIVE_DATED;
    }
    return is_encrypted ? ARCHIVE_ENCRYPTED : ARCHIVE_FORMAT;
}

static int mark_put(struct store *store, uint32_t is_encrypted, uint32_t has_transactions,
                    enum store_mode mode, struct kvs_error *err)
{
    char text[sizeof ARCHIVE_FORMAT "\n"];

    (void)snprintf(text, sizeof text, "%s\n", format_of(is_encrypted, has_transactions));
    return store_put(store, ARCHIVE_MARK, kvs_slice_str(text), mode, err);
}

/* Returns 0 if the format is unknown. */
static int mark_take(struct store *store, struct kvs_slice text)
{
    if (text.len == 0 || text.ptr[text.len - 1] != '\n') {
        return 0;
    }
    for (uint32_t i = 0; i < 4; i++) {
        if (kvs_slice_eq_str(kvs_slice(text.ptr, text.len - 1), format_of(i % 2, i / 2))) {
            store->is_encrypted = i % 2;
            store->has_transactions = i / 2;
            return 1;
        }
    }
    return 0;
}

static int key_check(const struct store *store, struct kvs_error *err)
{
    return store->is_encrypted && store->key_id == 0
               ? kvs_err(err, KVS_ENOKEY, "the archive is encrypted, but there is no key")
               : 0;
}

int archive_check(struct store *store, struct kvs_error *err)
{
    struct kvs_buf text;
    int rc;

    kvs_buf_init(&text, store->host, &store_memory);
    rc = store_get(store, ARCHIVE_MARK, &text, err);
    if (rc == 0 && !mark_take(store, kvs_buf_slice(&text))) {
        rc = kvs_err(err, KVS_EFORMAT,
                     "its file '" ARCHIVE_MARK "' does not say " ARCHIVE_FORMAT
                     " to " ARCHIVE_DATED_ENCRYPTED ": a newer kvs may have written it");
    }
    kvs_buf_fini(&text);
    return rc;
}

int archive_claim(struct store *store, struct kvs_error *err)
{
    int rc = archive_check(store, err);

    if (rc == KVS_ENOTFOUND) {
        store->is_encrypted = store->key_id != 0;
        rc = mark_put(store, store->is_encrypted, store->has_transactions, STORE_CREATE, err);
        rc = rc == KVS_EEXIST ? archive_check(store, err) : rc;
    }
    rc = rc != 0 ? rc : key_check(store, err);
    if (rc != 0) {
        return rc;
    }
    /* Any refusal will do. A store that is full must be usable, so that files can be deleted. */
    if (store_is_s3(store->where) &&
        mark_put(store, store->is_encrypted, store->has_transactions, STORE_CREATE, NULL) == 0) {
        return kvs_err(err, KVS_ENOTSUP,
                       "the storage ignores If-None-Match, so servers could overwrite each other's "
                       "files: upgrade it, or use a folder");
    }
    return 0;
}

int archive_encrypt(struct store *store, struct kvs_error *err)
{
    int rc = archive_claim(store, err); /* another server may have changed the mark */

    rc = rc != 0 ? rc : mark_put(store, 1, store->has_transactions, STORE_REPLACE, err);
    store->is_encrypted |= rc == 0;
    return rc;
}

int archive_admit_transactions(struct store *store, struct kvs_error *err)
{
    int rc;

    if (store->has_transactions) {
        return 0;
    }
    rc = archive_claim(store, err);
    rc = rc != 0 ? rc : mark_put(store, store->is_encrypted, 1, STORE_REPLACE, err);
    store->has_transactions |= rc == 0;
    return rc;
}

/* ---- files ----------------------------------------------------------------------------------- */

/* Takes the result of a function of LZ4 that has written to the end of the buffer. */
static int take_packed(struct kvs_buf *out, size_t n)
{
    out->len += LZ4F_isError(n) ? 0 : n;
    return !LZ4F_isError(n);
}

/* Appends a frame with these texts. Returns 0 if out of memory. It works in pieces, because room
 * for the worst case of a whole file would be fresh memory each time. */
static int pack(struct kvs_buf *out, const struct kvs_slice *texts, size_t count)
{
    const LZ4F_preferences_t how = {
        .frameInfo = {.blockSizeID = LZ4F_max256KB,
                      .blockMode = LZ4F_blockIndependent,
                      .contentChecksumFlag = LZ4F_contentChecksumEnabled},
        .autoFlush = 1};
    size_t room = LZ4F_HEADER_SIZE_MAX + LZ4F_compressBound(PIECE_BYTES, &how);
    char *to = kvs_buf_reserve(out, room);
    LZ4F_cctx *lz4;
    int ok;

    if (to == NULL || LZ4F_isError(LZ4F_createCompressionContext(&lz4, LZ4F_VERSION))) {
        return 0;
    }
    ok = take_packed(out, LZ4F_compressBegin(lz4, to, room, &how));
    for (const struct kvs_slice *text = texts; text < texts + count; text++) {
        for (size_t at = 0; at < text->len && ok; at += PIECE_BYTES) {
            size_t len = text->len - at < PIECE_BYTES ? text->len - at : PIECE_BYTES;

            to = kvs_buf_reserve(out, room);
            ok = to != NULL &&
                 take_packed(out, LZ4F_compressUpdate(lz4, to, room, text->ptr + at, len, NULL));
        }
    }
    to = kvs_buf_reserve(out, room);
    ok = ok && to != NULL && take_packed(out, LZ4F_compressEnd(lz4, to, room, NULL));
    (void)LZ4F_freeCompressionContext(lz4);
    return ok;
}

/* Returns the first line of a file, from malloc; or NULL. */
static char *head_text(const struct store *store, const char *path, json_t *head)
{
    const char *format = format_of(store->is_encrypted, store->has_transactions);

    return json_object_set_new(head, "format", json_string(format)) == 0 &&
                   json_object_set_new(head, "name", json_string(path)) == 0 &&
                   (!store->is_encrypted ||
                    json_object_set_new(head, "key", json_sprintf("%016" PRIx64, store->key_id)) ==
                        0)
               ? json_dumps(head, JSON_COMPACT)
               : NULL;
}

uint64_t archive_key_of(const json_t *head)
{
    return strtoull(archive_text(head, "key"), NULL, 16);
}

static int frame_put(struct store *store, const char *path, struct kvs_slice frame,
                     enum store_mode mode, struct kvs_error *err)
{
    struct kvs_buf envelope;
    int rc;

    if (!store->is_encrypted) {
        return store_put(store, path, frame, mode, err);
    }
    kvs_buf_init(&envelope, store->host, &store_memory);
    rc = key_check(store, err);
    rc = rc != 0 ? rc : kvs_encrypt(store->keys, store->key_id, LABEL, frame, &envelope, err);
    rc = rc != 0 ? rc : store_put(store, path, kvs_buf_slice(&envelope), mode, err);
    kvs_buf_fini(&envelope);
    return rc;
}

int archive_put(struct store *store, const char *path, json_t *take_head, struct kvs_slice lines,
                enum store_mode mode, struct kvs_error *err)
{
    char *head = head_text(store, path, take_head);
    const struct kvs_slice texts[] = {kvs_slice_str(head), kvs_slice_str("\n"), lines};
    struct kvs_buf packed;
    int rc;

    kvs_buf_init(&packed, store->host, &store_memory);
    rc = head != NULL && pack(&packed, texts, lines.len > 0 ? 3 : 2)
             ? frame_put(store, path, kvs_buf_slice(&packed), mode, err)
             : kvs_err(err, KVS_ENOMEM, "cannot write '%s': out of memory", path);
    kvs_buf_fini(&packed);
    free(head);
    json_decref(take_head);
    return rc;
}

/* Appends the content of one whole frame. Returns 0, KVS_ECORRUPT or KVS_ENOMEM. */
static int unpack(struct kvs_slice frame, struct kvs_buf *out)
{
    size_t wanted = 1, made = 1;
    LZ4F_dctx *lz4;

    if (LZ4F_isError(LZ4F_createDecompressionContext(&lz4, LZ4F_VERSION))) {
        return KVS_ENOMEM;
    }
    while (wanted != 0 && (frame.len > 0 || made > 0) && out->len <= STORE_FILE_SIZE_MAX &&
           kvs_buf_reserve(out, PIECE_BYTES) != NULL) {
        size_t used = frame.len;

        made = PIECE_BYTES;
        wanted = LZ4F_decompress(lz4, out->ptr + out->len, &made, frame.ptr, &used, NULL);
        if (LZ4F_isError(wanted)) {
            break;
        }
        out->len += made;
        frame = kvs_slice(frame.ptr + used, frame.len - used);
    }
    (void)LZ4F_freeDecompressionContext(lz4);
    /* The codes of errors are not part of the stable interface of LZ4. */
    if (out->failed || strcmp(LZ4F_getErrorName(wanted), "ERROR_allocation_failed") == 0) {
        return KVS_ENOMEM;
    }
    return wanted == 0 && frame.len == 0 ? 0 : KVS_ECORRUPT;
}

/* Like unpack, for a frame that may be in an envelope. Sets err for KVS_ENOKEY. */
static int unwrap(const struct store *store, const char *path, struct kvs_slice bytes,
                  struct kvs_buf *out, struct kvs_error *err)
{
    char what[STORE_NAME_SIZE + 2];
    struct kvs_buf frame;
    int rc;

    if (kvs_envelope_size(bytes) == 0) {
        return bytes.len == 0 ? KVS_ECORRUPT : unpack(bytes, out);
    }
    kvs_buf_init(&frame, store->host, &store_memory);
    (void)snprintf(what, sizeof what, "'%s'", path);
    rc = kvs_decrypt(store->keys, what, LABEL, bytes, &frame, err);
    rc = rc != 0 ? rc : unpack(kvs_buf_slice(&frame), out);
    kvs_buf_fini(&frame);
    return rc;
}

int archive_decode(const struct store *store, const char *path, int fetched, struct kvs_slice frame,
                   json_t **ret_head, struct kvs_buf *lines, struct kvs_error *err)
{
    const char *eol;
    json_error_t why;
    json_t *head;
    int rc;

    if (fetched != 0) {
        return fetched == KVS_ENOTFOUND ? kvs_err(err, fetched, "'%s' is missing", path) : fetched;
    }
    kvs_buf_clear(lines);
    rc = unwrap(store, path, frame, lines, err);
    if (rc == KVS_ENOKEY) {
        return rc;
    }
    eol = rc != 0 ? NULL : memchr(lines->ptr, '\n', lines->len);
    head = eol == NULL ? NULL : json_loadb(lines->ptr, (size_t)(eol - lines->ptr), 0, &why);
    if (rc == KVS_ENOMEM ||
        (eol != NULL && head == NULL && json_error_code(&why) == json_error_out_of_memory)) {
        return kvs_err(err, KVS_ENOMEM, "cannot read '%s': out of memory", path);
    }
    if (head == NULL) {
        return kvs_err(err, KVS_ECORRUPT, "'%s' is damaged: its checksum does not match", path);
    }
    if (strcmp(archive_text(head, "name"), path) != 0) {
        json_decref(head);
        return kvs_err(err, KVS_ECORRUPT, "'%s' is damaged: it has the contents of another file",
                       path);
    }
    kvs_buf_drop(lines, (size_t)(eol + 1 - lines->ptr));
    *ret_head = head;
    return 0;
}

static int get_once(struct store *store, const char *path, json_t **ret_head, struct kvs_buf *lines,
                    struct kvs_error *err)
{
    struct kvs_buf frame, unwanted;
    int rc;

    kvs_buf_init(&frame, store->host, &store_memory);
    kvs_buf_init(&unwanted, store->host, &store_memory);
    rc = store_get(store, path, &frame, err);
    rc = archive_decode(store, path, rc, kvs_buf_slice(&frame), ret_head,
                        lines != NULL ? lines : &unwanted, err);
    kvs_buf_fini(&unwanted);
    kvs_buf_fini(&frame);
    return rc;
}

int archive_get(struct store *store, const char *path, json_t **ret_head, struct kvs_buf *lines,
                struct kvs_error *err)
{
    int rc = get_once(store, path, ret_head, lines, err);

    /* The file may have been garbled on its way. */
    return rc == KVS_ECORRUPT ? get_once(store, path, ret_head, lines, err) : rc;
}

int series_end(struct store *store, const struct series *s, uint64_t *next, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE], after[32] = "";
    json_t *names, *name;
    uint64_t number;
    size_t i;
    int rc;

    if (*next > 0) {
        (void)snprintf(after, sizeof after, NUMBER SUFFIX, *next - 1);
    }
    rc = store_list(store, series_folder(s, SERIES_CHANGES, path), after, SIZE_MAX, &names, err);
    if (rc != 0) {
        return rc;
    }
    json_array_foreach(names, i, name)
    {
        struct kvs_slice rest = kvs_slice_str(json_string_value(name));

        if (take_number(&rest, '.', &number) && kvs_slice_eq_str(rest, &SUFFIX[1])) {
            *next = number + 1;
        }
    }
    json_decref(names);
    return 0;
}
