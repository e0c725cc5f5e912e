/* SPDX-License-Identifier: MIT
 *
 * Reads records of journal format 1.
 *
 * That format identified items by their key alone: a put with another partition key replaced the
 * item, and deletes and touches had no partition key. To read such records, the functions below
 * note the partition key that each key had at that time.
 *
 * The notes are freed when the recovery ends. Later records name their partition keys. */
#include "recovery/recovery.h"

struct former {
    uint16_t key_len, partition_key_len;
    char data[]; /* key, partition key */
};

static struct kvs_slice former_key(void *arg, const void *entry)
{
    const struct former *f = entry;

    (void)arg;
    return kvs_slice(f->data, f->key_len);
}

static size_t former_size(const struct former *f)
{
    return sizeof *f + f->key_len + f->partition_key_len;
}

static int free_visit(void *arg, void *entry)
{
    struct partition *p = arg;

    kvs_free(p->host, &storage_other, entry, former_size(entry));
    return 0;
}

void former_free(struct partition *p)
{
    if (p->recovery.former != NULL) {
        (void)p->conf.index->each(p->recovery.former, free_visit, p);
        p->conf.index->map_free(p->recovery.former);
        p->recovery.former = NULL;
    }
}

static struct kvs_slice noted_partition_key(const struct partition *p, struct kvs_slice key)
{
    const struct former *f =
        p->recovery.former == NULL ? NULL : p->conf.index->get(p->recovery.former, key);

    return f == NULL ? kvs_slice(NULL, 0) : kvs_slice(f->data + f->key_len, f->partition_key_len);
}

static void note_delete(struct partition *p, struct kvs_slice key)
{
    struct former *f =
        p->recovery.former == NULL ? NULL : p->conf.index->get(p->recovery.former, key);

    if (f != NULL) {
        (void)p->conf.index->del(p->recovery.former, key);
        kvs_free(p->host, &storage_other, f, former_size(f));
    }
}

static int note_put(struct partition *p, struct kvs_slice key, struct kvs_slice partition_key)
{
    struct kvs_index_conf conf = {.key_of = former_key, .tag = &storage_other};
    size_t size = sizeof(struct former) + key.len + partition_key.len;
    struct former *f;
    void *old = NULL;

    if (p->recovery.former == NULL &&
        p->conf.index->map_new(p->conf.index_self, &conf, &p->recovery.former) != 0) {
        return KVS_ENOMEM;
    }
    f = kvs_alloc(p->host, &storage_other, size);
    if (f == NULL) {
        return KVS_ENOMEM;
    }
    f->key_len = (uint16_t)key.len;
    f->partition_key_len = (uint16_t)partition_key.len;
    memcpy(f->data, key.ptr, key.len);
    memcpy(f->data + key.len, partition_key.ptr, partition_key.len);
    if (p->conf.index->put(p->recovery.former, f, &old) != 0) {
        kvs_free(p->host, &storage_other, f, size);
        return KVS_ENOMEM;
    }
    if (old != NULL) {
        kvs_free(p->host, &storage_other, old, former_size(old));
    }
    return 0;
}

int former_note(struct partition *p, const struct record *r)
{
    if (r->kind == RECORD_PUT && r->partition_key.len > 0) {
        return note_put(p, r->key, r->partition_key);
    }
    if (r->kind == RECORD_PUT || r->kind == RECORD_DELETE) {
        note_delete(p, r->key);
    }
    return 0;
}

int former_record(struct partition *p, struct record *r, struct record *ret_gone)
{
    struct kvs_slice before = noted_partition_key(p, r->key);

    r->former = 1;
    if (r->kind == RECORD_DELETE || r->kind == RECORD_TOUCH) {
        r->partition_key = before;
    }
    if (r->kind != RECORD_PUT) {
        return 0;
    }
    if (kvs_slice_eq(r->partition_key, r->key)) {
        r->partition_key = kvs_slice(NULL, 0);
    }
    *ret_gone = (struct record){.kind = RECORD_DELETE, .key = r->key, .partition_key = before};
    return !kvs_slice_eq(before, r->partition_key);
}
