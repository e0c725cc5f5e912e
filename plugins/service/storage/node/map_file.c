/* SPDX-License-Identifier: MIT
 *
 * R25: keeps the newest map in a file, and offers it to metadata that has lost everything; see
 * node.h and ../../metadata/rebuild.c.
 *
 * The file has its CRC-32C as 8 hexadecimal digits, a newline, and a JSON object: the members of
 * the map that HEAD lists, and "tables":[{"table":{..},"partitions":[..]}]. A partition is
 * [leader epoch, partition epoch, unclean epoch, [replicas], [eligible replicas]], perhaps followed
 * by the unawaited epoch and [late or keeping replicas]. A replica is an index into "nodes".
 * With a key, all this is in an envelope. */
#include <inttypes.h>
#include <stdio.h>

#include "kvs/encryption.h"
#include "kvs/files.h"
#include "node/session.h"

#define FILE_NAME     "cluster-map"
#define DRAFT_NAME    FILE_NAME "~"
#define LABEL         kvs_slice_str(FILE_NAME)
#define SUM_SIZE      9u
#define FILE_SIZE_MAX (256u << 20)

/* ---- writing --------------------------------------------------------------------------------- */

char *map_file_head(struct storage *s, const json_t *root)
{
    static const char *const HEAD[] = {"cluster_id",     "cluster_secret", "version",
                                       "next_table_id",  "settings",       "nodes",
                                       "redis_prefixes", "first_level"};
    json_t *head = json_object();
    char *text;
    int rc = 0;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(HEAD); i++) {
        json_t *member = json_object_get(root, HEAD[i]);

        rc |= member == NULL ? 0 : json_object_set(head, HEAD[i], member);
    }
    text = rc == 0 ? map_text_of(s, head, JSON_EMBED) : NULL;
    json_decref(head);
    return text;
}

static void put_places(struct kvs_buf *b, const int16_t *places, uint8_t count, int is_first)
{
    for (uint8_t i = 0; i < count; i++) {
        kvs_buf_append(b, ",", i > 0 || !is_first);
        kvs_json_u64(b, (uint64_t)places[i]);
    }
}

static void put_table(struct kvs_buf *b, const struct table *t)
{
    kvs_buf_append_str(b, "{\"table\":");
    kvs_buf_append_str(b, t->definition);
    kvs_buf_append_str(b, ",\"partitions\":[");
    for (uint32_t i = 0; i < t->partition_count; i++) {
        const struct placement *p = &t->placements[i];

        kvs_buf_printf(b, "%s[%" PRIu32 ",%" PRIu32 ",%" PRIu32 ",[", i > 0 ? "," : "",
                       p->leader_epoch, p->partition_epoch, p->unclean_epoch);
        put_places(b, p->replicas, p->replica_count, 1);
        kvs_buf_append_str(b, "],[");
        put_places(b, p->isr, p->isr_count, 1);
        put_places(b, p->elr, p->elr_count, p->isr_count == 0);
        if (p->kept_count > 0 || p->unawaited_epoch != 0) {
            kvs_buf_printf(b, "],%" PRIu32 ",[", p->unawaited_epoch);
            put_places(b, p->kept, p->kept_count, 1);
        }
        kvs_buf_append_str(b, "]]");
    }
    kvs_buf_append_str(b, "]}");
}

static void sum_text(struct kvs_slice text, char ret_sum[SUM_SIZE + 1])
{
    (void)snprintf(ret_sum, SUM_SIZE + 1, "%08" PRIx32 "\n", kvs_crc32c(0, text.ptr, text.len));
}

static int content_write_locked(struct storage *s, struct kvs_slice content, struct kvs_error *err)
{
    uint64_t key_id = kvs_key_first(s->host->keys);
    struct kvs_buf envelope;
    int rc = 0;

    kvs_buf_init(&envelope, s->host, &storage_service);
    if (key_id != 0) {
        rc = kvs_encrypt(s->host->keys, key_id, LABEL, content, &envelope, err);
        content = kvs_buf_slice(&envelope);
    }
    rc = rc != 0 ? rc : kvs_fs_replace(s->host->fs, FILE_NAME, DRAFT_NAME, &content, 1, NULL, err);
    kvs_buf_fini(&envelope);
    return rc;
}

int map_file_write(struct storage *s, const struct map *m, struct kvs_error *err)
{
    char sum[SUM_SIZE + 1] = "";
    struct kvs_buf b;
    int rc = KVS_ENOMEM;

    kvs_buf_init(&b, s->host, &storage_service);
    kvs_buf_append(&b, sum, SUM_SIZE);
    kvs_buf_append_str(&b, "{");
    kvs_buf_append_str(&b, m->head);
    kvs_buf_append_str(&b, ",\"tables\":[");
    for (uint32_t i = 0, count = 0; i < m->table_count; i++) {
        if (m->tables[i] != m->successor) { /* rebuilt metadata continues no job */
            kvs_buf_append(&b, ",", count++ > 0);
            put_table(&b, m->tables[i]);
        }
    }
    kvs_buf_append_str(&b, "]}\n");
    if (!b.failed) {
        sum_text(kvs_slice(b.ptr + SUM_SIZE, b.len - SUM_SIZE), sum);
        memcpy(b.ptr, sum, SUM_SIZE);
        (void)pthread_mutex_lock(&s->map_file_lock);
        rc = content_write_locked(s, kvs_buf_slice(&b), err);
        (void)pthread_mutex_unlock(&s->map_file_lock);
    }
    kvs_buf_fini(&b);
    return rc;
}

/* ---- reading --------------------------------------------------------------------------------- */

static int bytes_read(struct storage *s, struct kvs_buf *to, struct kvs_error *err)
{
    const struct kvs_fs *fs = s->host->fs;
    struct kvs_file *file;
    uint64_t size = 0;
    int rc = fs->open(fs->ctx, FILE_NAME, KVS_FS_READ, &file, err);

    if (rc != 0) {
        return rc;
    }
    rc = fs->file_size(fs->ctx, file, &size, err);
    if (rc == 0 && size <= FILE_SIZE_MAX) {
        rc = kvs_buf_reserve(to, size) == NULL
                 ? kvs_err(err, KVS_ENOMEM, "out of memory")
                 : fs->read(fs->ctx, file, 0, to->ptr, size, &to->len, err);
    }
    fs->close(fs->ctx, file);
    return rc;
}

/* Reads the file, and decrypts it if it is an intact envelope. Sets *ret_key_id even if that key is
 * missing. */
static int content_read(struct storage *s, struct kvs_buf *content, uint64_t *ret_key_id,
                        struct kvs_error *err)
{
    int rc = bytes_read(s, content, err);

    *ret_key_id = rc != 0 ? 0 : kvs_envelope_key(kvs_buf_slice(content));
    if (*ret_key_id != 0) {
        struct kvs_buf envelope = *content;

        kvs_buf_init(content, s->host, &storage_service);
        rc = kvs_decrypt(s->host->keys, "'" FILE_NAME "'", LABEL, kvs_buf_slice(&envelope), content,
                         err);
        kvs_buf_fini(&envelope);
    }
    return rc;
}

static int file_parse(struct storage *s, json_t **ret_map, struct kvs_error *err)
{
    char sum[SUM_SIZE + 1];
    struct kvs_buf b;
    uint64_t key_id;
    int rc;

    kvs_buf_init(&b, s->host, &storage_service);
    rc = content_read(s, &b, &key_id, err);
    if (rc == 0 && b.len > SUM_SIZE) {
        struct kvs_slice text = kvs_slice(b.ptr + SUM_SIZE, b.len - SUM_SIZE);

        sum_text(text, sum);
        *ret_map =
            memcmp(sum, b.ptr, SUM_SIZE) == 0 ? json_loadb(text.ptr, text.len, 0, NULL) : NULL;
    }
    kvs_buf_fini(&b);
    return rc == 0 && *ret_map == NULL ? kvs_err(err, KVS_ECORRUPT, "'" FILE_NAME "' is damaged")
                                       : rc;
}

void map_file_recall(struct storage *s, const char *cluster_id)
{
    struct kvs_error err = {0};
    json_t *map = NULL;
    int rc;

    if (s->offer != NULL) {
        return;
    }
    rc = file_parse(s, &map, &err);
    if (rc != 0) {
        KVS_LOG(s->host, KVS_LOG_WARN, "no_map_to_offer",
                "error='%s' effect='the metadata can be rebuilt only from other servers'", err.msg);
    }
    s->offer = json_pack("{s:s, s:s, s:s, s:I, s:o*}", "id", s->host->node_id, "cluster_id",
                         cluster_id, "disk", s->disk, "version",
                         json_integer_value(json_object_get(map, "version")), "map", map);
}

/* ---- keys ------------------------------------------------------------------------------------ */

int map_file_rekey(void *self, struct kvs_rekey *rekey, struct kvs_error *err)
{
    struct storage *s = self;
    const struct kvs_fs *fs = s->host->fs;
    uint64_t key_id, first = kvs_key_first(s->host->keys);
    struct kvs_buf b;
    int rc, listed = aside_report(s, rekey, err);

    kvs_buf_init(&b, s->host, &storage_service);
    (void)pthread_mutex_lock(&s->map_file_lock);
    rc = content_read(s, &b, &key_id, err);
    if ((rekey->flags & KVS_REKEY_REWRITE) != 0) {
        (void)fs->remove(fs->ctx, DRAFT_NAME, NULL); /* a crash may have left one */
        if (rc == 0 && key_id != first) {
            rc = content_write_locked(s, kvs_buf_slice(&b), err);
            key_id = rc == 0 ? first : key_id;
        }
    }
    (void)pthread_mutex_unlock(&s->map_file_lock);
    if (rc != KVS_ENOTFOUND) {
        rekey->report(rekey, FILE_NAME, KVS_FILE_LIVE, key_id, b.len);
    }
    kvs_buf_fini(&b);
    return rc == 0 || rc == KVS_ENOTFOUND || rc == KVS_ENOKEY ? listed : rc;
}

/* ---- offering -------------------------------------------------------------------------------- */

static void on_offered(struct storage *s, struct ask *a, int rc)
{
    json_t *reply = rc == 0 ? json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL) : NULL;

    s->session->offer_is_wanted = json_is_true(json_object_get(reply, "wanted"));
    json_decref(reply);
}

void map_file_offer(struct storage *s)
{
    json_t *body = s->stopped ? NULL : json_copy(s->offer);

    if (body != NULL) {
        if (!s->session->offer_is_wanted) {
            (void)json_object_del(body, "map");
        }
        s->session->offer_is_wanted = 0;
        (void)session_ask(s, "nodes.offer", body, on_offered);
    }
}
