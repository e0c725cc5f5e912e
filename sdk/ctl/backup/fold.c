/* SPDX-License-Identifier: MIT
 *
 * Reduces a backup and its changes to the last state of each item; see archived.h. Replaying the
 * changes instead would lose every item whose first deadline has passed, but was extended.
 *
 * The steps are spread over buckets by the hash of their key, and written to a temporary file in
 * chunks, each of which points to the previous one of its bucket. Then each bucket is read
 * backwards, so the first step seen of an item decides. Memory is needed for one chunk of each
 * bucket, and for the hashes of the changed keys of one bucket. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/archived.h"
#include "files/files.h"
#include "kvs/hashing.h"

#define BUCKET_COUNT 256u
#define CHUNK_BYTES  (30u << 10)
#define OUT_BYTES    (1u << 20)
#define SLOTS_MIN    1024u

/* In a chunk, this follows the texts of a step: the line up to its deadline, and its indexes. */
struct record {
    uint64_t name[2]; /* hash of key and partition key */
    uint64_t expires_at_ms;
    uint32_t line_len, indexes_len;
    uint32_t kind, definition;
};

/* Where a chunk is. A chunk ends with the place of the previous one; len 0: there is none. */
struct place {
    uint64_t offset, len;
};

struct bucket {
    struct kvs_buf chunk; /* not written yet */
    struct place last;
};

enum fate { FATE_UNSEEN, FATE_TOUCHED, FATE_DECIDED };

struct slot {
    uint64_t name[2];
    uint64_t expires_at_ms; /* of the last touch */
    enum fate fate;
};

struct fold {
    struct ctl *ctl;
    struct file spool;
    json_t *definitions;
    uint64_t seed;
    struct bucket buckets[BUCKET_COUNT];
    /* Used by fold_finish. */
    struct slot *slots; /* [slot_count], a power of two */
    size_t slot_count, used;
    const json_t *indexes; /* of the restored table */
    uint64_t now_ms;
    struct kvs_buf lines;
};

/* ---- temporary files ------------------------------------------------------------------------- */

/* Not /tmp by default, which may be in memory. */
static const char *scratch_folder(void)
{
    const char *folder = getenv("TMPDIR");

    return folder == NULL || *folder == '\0' ? "/var/tmp" : folder;
}

static enum outcome scratch_failed(struct ctl *ctl)
{
    return fail(ctl, REFUSED,
                "a temporary file in %s cannot be used: %s. Set TMPDIR to a folder with room for "
                "the tables and their changes",
                scratch_folder(), strerror(errno));
}

int scratch_open(struct ctl *ctl)
{
    char *path = textf(ctl, "%s/kvsctl-XXXXXX", scratch_folder());
    int fd = mkstemp(path);

    if (fd < 0) {
        (void)scratch_failed(ctl);
    } else {
        (void)unlink(path);
    }
    return fd;
}

/* Moves the contents of a buffer to the end of a file. */
static enum outcome append(struct ctl *ctl, struct file *file, struct kvs_buf *b)
{
    for (size_t done = 0; done < b->len;) {
        ssize_t n = pwrite(file->fd, b->ptr + done, b->len - done, (off_t)(file->end + done));

        if (n < 0 && errno != EINTR) {
            return scratch_failed(ctl);
        }
        done += n < 0 ? 0 : (size_t)n;
    }
    file->end += b->len;
    kvs_buf_clear(b);
    return DONE;
}

/* ---- collecting ------------------------------------------------------------------------------ */

struct fold *fold_new(struct ctl *ctl)
{
    int fd = scratch_open(ctl);
    struct fold *f;

    if (fd < 0) {
        return NULL;
    }
    f = kvs_calloc(&ctl_heap, &ctl_memory, sizeof *f);
    f->ctl = ctl;
    f->spool.fd = fd;
    f->definitions = json_array();
    f->seed = mono_us() ^ now_ms() << 20; /* so that no keys can be prepared to collide */
    kvs_buf_init(&f->lines, &ctl_heap, &ctl_memory);
    for (size_t i = 0; i < BUCKET_COUNT; i++) {
        kvs_buf_init(&f->buckets[i].chunk, &ctl_heap, &ctl_memory);
    }
    return f;
}

void fold_free(struct fold *f)
{
    for (size_t i = 0; i < BUCKET_COUNT; i++) {
        kvs_buf_fini(&f->buckets[i].chunk);
    }
    kvs_buf_fini(&f->lines);
    json_decref(f->definitions);
    free(f->slots);
    (void)close(f->spool.fd);
    kvs_free(&ctl_heap, &ctl_memory, f, sizeof *f);
}

void fold_define(struct fold *f, const json_t *definition)
{
    json_t *indexes = json_object_get(definition, "indexes");

    if (!json_equal(indexes, json_array_get(f->definitions, json_array_size(f->definitions) - 1))) {
        (void)json_array_append(f->definitions, indexes);
    }
}

static void put_text(struct kvs_buf *b, const char *before, struct kvs_slice text)
{
    kvs_buf_append_str(b, before);
    kvs_buf_append(b, text.ptr, text.len);
}

static struct kvs_slice without(struct kvs_slice text, const char *start)
{
    return kvs_slice(text.ptr + strlen(start), text.len - strlen(start));
}

enum outcome fold_add(struct fold *f, const struct step *s)
{
    /* A change omits a partition key that equals the key. Both are `key":".."` from here on. */
    struct kvs_slice key = without(s->key, "\"");
    struct kvs_slice place =
        s->partition_key.ptr == NULL ? key : without(s->partition_key, "\"partition_");
    struct record r = {.name = {kvs_hash64(key, kvs_hash64(place, f->seed)),
                                kvs_hash64(place, kvs_hash64(key, ~f->seed))},
                       .expires_at_ms = s->expires_at_ms,
                       .kind = s->kind,
                       .definition = (uint32_t)json_array_size(f->definitions) - 1};
    struct bucket *b = &f->buckets[r.name[0] % BUCKET_COUNT];
    size_t begin = b->chunk.len;
    enum outcome how;

    if (s->kind == STEP_ITEM || s->kind == STEP_PUT) {
        put_text(&b->chunk, "{\"", key);
        put_text(&b->chunk, ",\"partition_", place);
        put_text(&b->chunk, ",", s->value);
        put_text(&b->chunk, ",\"content_type\":",
                 s->content_type.ptr != NULL ? s->content_type
                                             : kvs_slice_str("\"application/octet-stream\""));
        put_text(&b->chunk, ",\"version\":", s->version);
        r.line_len = (uint32_t)(b->chunk.len - begin);
        r.indexes_len = s->indexes.len > strlen("{}") ? (uint32_t)s->indexes.len : 0;
        kvs_buf_append(&b->chunk, s->indexes.ptr, r.indexes_len);
    }
    kvs_buf_append(&b->chunk, &r, sizeof r);
    if (b->chunk.len < CHUNK_BYTES) {
        return DONE;
    }
    kvs_buf_append(&b->chunk, &b->last, sizeof b->last);
    b->last = (struct place){f->spool.end, b->chunk.len};
    how = append(f->ctl, &f->spool, &b->chunk);
    if (b->chunk.cap > (size_t)4 * CHUNK_BYTES) { /* it had a large item */
        kvs_buf_fini(&b->chunk);
    }
    return how;
}

/* ---- the keys that have changed -------------------------------------------------------------- */

/* Returns the slot with this name, or the free one where it belongs. */
static struct slot *slot_of(const struct fold *f, const uint64_t name[2])
{
    size_t i = (size_t)name[1] & (f->slot_count - 1);

    while (f->slots[i].fate != FATE_UNSEEN &&
           memcmp(f->slots[i].name, name, sizeof f->slots[i].name) != 0) {
        i = (i + 1) & (f->slot_count - 1);
    }
    return &f->slots[i];
}

/* Makes room for one more key. */
static void slots_reserve(struct fold *f)
{
    struct slot *old = f->slots;
    size_t count = f->slot_count;

    if (2 * f->used < count) {
        return;
    }
    f->slot_count = count == 0 ? SLOTS_MIN : 2 * count;
    f->slots = calloc(f->slot_count, sizeof *f->slots);
    need_memory(f->slots != NULL);
    for (size_t i = 0; i < count; i++) {
        if (old[i].fate != FATE_UNSEEN) {
            *slot_of(f, old[i].name) = old[i];
        }
    }
    free(old);
}

/* ---- the result ------------------------------------------------------------------------------ */

/* Whether the restored table wants the entries of this index. It does not if it computes them, or
 * if they belong to an index that was deleted, even if another one has its name now. */
static int is_wanted(const struct fold *f, const struct record *r, struct kvs_slice name)
{
    char text[KVS_TABLE_NAME_SIZE_MAX + 1];
    const json_t *now, *then;

    (void)snprintf(text, sizeof text, "%.*s", (int)name.len, name.ptr);
    now = find_in(f->indexes, "name", text);
    then = find_in(json_array_get(f->definitions, r->definition), "name", text);
    return now != NULL && !has(now, "path") &&
           (then == NULL || u_of(then, "id") == u_of(now, "id"));
}

static void put_item(struct fold *f, const struct record *r, const char *texts,
                     uint64_t expires_at_ms)
{
    struct kvs_buf *b = &f->lines;
    struct members all;
    struct member m;

    if (expires_at_ms != 0 && expires_at_ms <= f->now_ms) {
        return;
    }
    kvs_buf_append(b, texts, r->line_len);
    kvs_buf_append_str(b, expires_at_ms == 0 ? ",\"expires_at\":null" : ",\"expires_at\":");
    if (expires_at_ms != 0) {
        kvs_json_u64(b, expires_at_ms);
    }
    kvs_buf_append_str(b, ",\"indexes\":{");
    if (r->indexes_len > 0 &&
        members_begin(&all, kvs_slice(texts + r->line_len, r->indexes_len), NULL)) {
        while (members_next(&all, &m)) {
            if (is_wanted(f, r, m.name)) {
                kvs_json_comma(b);
                put_text(b, "\"", m.name);
                put_text(b, "\":", m.text);
            }
        }
    }
    kvs_buf_append_str(b, "}}\n");
}

static void take_record(struct fold *f, const struct record *r, const char *texts)
{
    struct slot *s;

    slots_reserve(f);
    s = slot_of(f, r->name);
    if (s->fate == FATE_DECIDED || (s->fate == FATE_TOUCHED && r->kind == STEP_TOUCH)) {
        return;
    }
    if (r->kind == STEP_ITEM || r->kind == STEP_PUT) {
        put_item(f, r, texts, s->fate == FATE_TOUCHED ? s->expires_at_ms : r->expires_at_ms);
    }
    if (r->kind != STEP_ITEM) { /* nothing comes before an item of the backup */
        f->used += s->fate == FATE_UNSEEN;
        *s = (struct slot){.name = {r->name[0], r->name[1]},
                           .expires_at_ms = r->expires_at_ms,
                           .fate = r->kind == STEP_TOUCH ? FATE_TOUCHED : FATE_DECIDED};
    }
}

static void take_chunk(struct fold *f, struct kvs_buf *chunk)
{
    while (chunk->len > 0) {
        struct record r;

        memcpy(&r, chunk->ptr + chunk->len - sizeof r, sizeof r);
        chunk->len -= sizeof r + r.line_len + r.indexes_len;
        take_record(f, &r, chunk->ptr + chunk->len);
    }
}

/* Reads the chunk before those that were taken. */
static enum outcome read_chunk(struct fold *f, struct bucket *b)
{
    size_t len = (size_t)b->last.len;
    char *to = kvs_buf_reserve(&b->chunk, len);

    errno = EIO; /* for a short read */
    if (pread(f->spool.fd, to, len, (off_t)b->last.offset) != (ssize_t)len) {
        return scratch_failed(f->ctl);
    }
    b->chunk.len = len - sizeof b->last;
    memcpy(&b->last, to + b->chunk.len, sizeof b->last);
    return DONE;
}

static enum outcome flush(struct fold *f, struct file *out, struct sum *sum)
{
    sum_add(sum, kvs_buf_slice(&f->lines), 0);
    return append(f->ctl, out, &f->lines);
}

enum outcome fold_finish(struct fold *f, const json_t *definition, struct file *out,
                         struct sum *sum)
{
    enum outcome how = DONE;

    f->indexes = json_object_get(definition, "indexes");
    f->now_ms = now_ms();
    for (struct bucket *b = f->buckets; b < f->buckets + BUCKET_COUNT && how == DONE; b++) {
        take_chunk(f, &b->chunk);
        while (b->last.len > 0 && how == DONE && !interrupted) {
            how = read_chunk(f, b);
            take_chunk(f, &b->chunk);
            how = how == DONE && f->lines.len >= OUT_BYTES ? flush(f, out, sum) : how;
        }
        how = how == DONE ? flush(f, out, sum) : how;
        kvs_buf_fini(&b->chunk);
        free(f->slots);
        f->slots = NULL;
        f->slot_count = f->used = 0;
    }
    return how == DONE && interrupted ? INTERRUPTED : how;
}
