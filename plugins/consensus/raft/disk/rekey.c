/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: reports which files are under which key, and replaces those of former keys; see
 * kvs/encryption.h.
 *
 * A segment of the library may have entries under several keys, so the report reads them all:
 *
 *   segment   u64 format, then batches, then zeros
 *   batch     two u32 checksums, u64 count; for each entry u64 term, u8 type, 3 unused bytes and
 *             u32 length; then the data of each, up to a multiple of 8
 *
 * A rewrite takes snapshots that keep no trail of entries on the disk. It needs two, since the
 * library keeps the last two, and the segment that ends with the last. A follower takes a snapshot
 * only when it applies an entry, so the leader writes a barrier whenever it is asked to rewrite. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "../raft_private.h"

#define FIELDS_SIZE 16u /* of the head of a batch, and of that of an entry */
#define TRY_COUNT   8u  /* to read the folder while no file gets another name */

struct survey {
    struct raft_plugin *self;
    struct kvs_rekey *rekey;
    uint64_t first_id;
    int has_stale;
    /* The file that is being read. */
    FILE *file;
    uint64_t left; /* bytes */
    char name[RAFT_PATH_SIZE];
    struct kvs_buf heads, data;
};

static void report(struct survey *v, uint64_t key_id, uint64_t bytes)
{
    if (bytes > 0) {
        v->rekey->report(v->rekey, v->name, KVS_FILE_LIVE, key_id, bytes);
        v->has_stale |= key_id != v->first_id;
    }
}

/* Replaces the contents of `to`. Returns 0 at the end of the file, and after an error. */
static int take(struct survey *v, uint64_t size, struct kvs_buf *to)
{
    to->len = 0;
    if (size > v->left || kvs_buf_reserve(to, size) == NULL) {
        return 0;
    }
    v->left -= size;
    to->len = fread(to->ptr, 1, size, v->file);
    return to->len == size;
}

/* Stops where the segment ends, is damaged, or is being written. */
static void segment_read(struct survey *v)
{
    uint64_t key_id = 0, bytes = 0, count;
    int goes_on = take(v, sizeof(uint64_t), &v->heads);

    while (goes_on && take(v, FIELDS_SIZE, &v->heads) &&
           (count = kvs_get_u64(v->heads.ptr + 8)) > 0 && count <= v->left / FIELDS_SIZE &&
           take(v, count * FIELDS_SIZE, &v->heads)) {
        for (const char *h = v->heads.ptr; goes_on && h < v->heads.ptr + v->heads.len;
             h += FIELDS_SIZE) {
            size_t size;
            uint64_t id;

            goes_on = take(v, (kvs_get_u32(h + 12) + UINT64_C(7)) & ~UINT64_C(7), &v->data);
            size = kvs_envelope_size(kvs_buf_slice(&v->data));
            id = size > v->data.len ? 0 : kvs_envelope_key(kvs_slice(v->data.ptr, size));
            if (!goes_on || h[8] != RAFT_COMMAND || v->data.len == 0 || v->data.ptr[0] == 0 ||
                (size > 0 && id == 0)) {
                continue;
            }
            if (id != key_id) {
                report(v, key_id, bytes);
                key_id = id;
                bytes = 0;
            }
            bytes += v->data.len;
        }
    }
    report(v, key_id, bytes);
}

/* Returns 0 or an errno. */
static int file_read(struct survey *v, const char *name)
{
    char path[2 * RAFT_PATH_SIZE];
    struct stat st;
    int e = 0;

    if (name[0] == '.' || strncmp(name, "metadata", 8) == 0 || strncmp(name, "tmp-", 4) == 0 ||
        strstr(name, ".meta") != NULL) {
        return 0;
    }
    (void)snprintf(v->name, sizeof v->name, "consensus/log/%s", name);
    (void)snprintf(path, sizeof path, "%s/%s", v->self->host->data_dir, v->name);
    v->file = fopen(path, "rbe");
    if (v->file == NULL) {
        return errno;
    }
    e = fstat(fileno(v->file), &st) == 0 ? 0 : errno;
    v->left = e == 0 ? (uint64_t)st.st_size : 0;
    if (strncmp(name, "snapshot-", 9) != 0) {
        segment_read(v);
    } else if (take(v, v->left, &v->data)) {
        report(v, kvs_envelope_key(kvs_buf_slice(&v->data)), v->data.len);
    }
    e = v->heads.failed || v->data.failed ? ENOMEM : ferror(v->file) ? EIO : e;
    (void)fclose(v->file);
    return e;
}

/* ---- the folder ------------------------------------------------------------------------------ */

/* Replaces `names` with those in a folder, each with its NUL. Returns 0 or an errno. */
static int names_read(const struct raft_plugin *self, const char *folder, struct kvs_buf *names)
{
    char path[2 * RAFT_PATH_SIZE];
    struct dirent **all;
    int count;

    kvs_buf_clear(names);
    (void)snprintf(path, sizeof path, "%s/%s", self->host->data_dir, folder);
    count = scandir(path, &all, NULL, alphasort);
    if (count < 0) {
        return errno == ENOENT ? 0 : errno;
    }
    for (int i = 0; i < count; i++) {
        kvs_buf_append(names, all[i]->d_name, strlen(all[i]->d_name) + 1);
        free(all[i]);
    }
    free(all);
    return names->failed ? ENOMEM : 0;
}

static const char *name_next(const struct kvs_buf *names, const char *name)
{
    name = name == NULL ? names->ptr : name + strlen(name) + 1;
    return names->len > 0 && name < names->ptr + names->len ? name : NULL;
}

static int is_among(const struct kvs_buf *names, const char *wanted)
{
    const char *name = name_next(names, NULL);

    while (name != NULL && strcmp(name, wanted) != 0) {
        name = name_next(names, name);
    }
    return name != NULL;
}

/* The library renames a segment when it closes it. So this reads on until no name is new. */
static int log_read(struct survey *v, struct kvs_buf *names, struct kvs_buf *seen)
{
    int e = 0, has_new = 1;

    for (uint32_t i = 0; i < TRY_COUNT && has_new; i++) {
        int listed = names_read(v->self, "consensus/log", names);

        e = e != 0 ? e : listed;
        has_new = 0;
        for (const char *name = NULL; (name = name_next(names, name)) != NULL;) {
            int read = is_among(seen, name) ? -1 : file_read(v, name);

            if (read >= 0) {
                kvs_buf_append(seen, name, strlen(name) + 1);
                has_new = 1;
                e = e != 0 || read == ENOENT ? e : read;
            }
        }
    }
    return e != 0 ? e : has_new ? EAGAIN : 0;
}

int raft_rekey(void *self, struct kvs_rekey *rekey, struct kvs_error *err)
{
    struct survey v = {.self = self, .rekey = rekey};
    struct kvs_buf names, seen;
    int e;

    v.first_id = kvs_key_first(v.self->host->keys);
    kvs_buf_init(&names, v.self->host, &raft_memory);
    seen = v.heads = v.data = names;
    e = log_read(&v, &names, &seen);
    e = e != 0 ? e : names_read(self, "consensus", &names);
    for (const char *name = NULL; e == 0 && (name = name_next(&names, name)) != NULL;) {
        if (strstr(name, ".damaged") != NULL) {
            (void)snprintf(v.name, sizeof v.name, "consensus/%s", name);
            rekey->report(rekey, v.name, KVS_FILE_SET_ASIDE, 0, 0);
        }
    }
    if ((rekey->flags & KVS_REKEY_REWRITE) != 0) {
        atomic_store(&v.self->rewrite, v.has_stale ? REWRITE_OWN : REWRITE_OTHERS);
    }
    kvs_buf_fini(&names);
    kvs_buf_fini(&seen);
    kvs_buf_fini(&v.heads);
    kvs_buf_fini(&v.data);
    return e == 0 ? 0 : kvs_err_os(err, e, "cannot read 'consensus/log'");
}

void raft_rekey_tick(struct raft_plugin *self)
{
    unsigned wish;

    if (!self->raft_started || self->shim.dead || raft_lib_taking(&self->raft)) {
        return;
    }
    wish = atomic_exchange(&self->rewrite, REWRITE_NONE);
    if (wish == REWRITE_OWN) {
        self->encryption.keeps_no_trail = 1;
        raft_set_snapshot_threshold(&self->raft, 1);
    }
    self->barrier_wanted |= wish != REWRITE_NONE && self->raft.state == RAFT_LEADER;
}
