/* SPDX-License-Identifier: MIT
 *
 * Takes the backup of a table, one page at a time, so that changes can be archived in between.
 * Only one partition of one table is copied at a time. */
#include "backup.h"
#include "kvs/levels.h"

#define TAIL_FACTOR 4u    /* so these backups add at most a quarter to the archive */
#define AGAIN_MS    2000u /* longest pause after a failure */
#define RECENT_MAX  8u    /* lists of traces in one file */

static const char TRACES[] = "{\"traces\":";

void copy_clear(struct copy *c)
{
    json_decref(c->partitions);
    json_decref(c->recent);
    *c = (struct copy){0};
}

int copy_is_urgent(const struct archiver *a, const struct table *t)
{
    return knows_extent(t) && tail_bytes_of(t) > a->conf->tail_bytes &&
           tail_bytes_of(t) > TAIL_FACTOR * t->extent.bytes;
}

struct table *copy_choose(const struct archiver *a)
{
    uint64_t now_ms = kvs_now_ms(a->host), now_ns = kvs_mono_ns(a->host);
    struct table *chosen = NULL;

    for (struct table *t = a->tables; t != NULL; t = t->next) {
        int is_due = t->copy.name.begun_ms != 0 || t->own.begun_ms == 0 ||
                     now_ms >= t->newest.begun_ms + a->conf->every_ms || keys_need_backup(a, t) ||
                     t->newest.begun_ms <= t->wished_ms || copy_is_urgent(a, t);

        if (t->copy.cursor[0] != '\0') {
            return t; /* a->items has its lines */
        }
        if (is_due && t->is_loaded && t->file_count > 0 && now_ns >= t->copy_again_ns &&
            (chosen == NULL || t->newest.begun_ms < chosen->newest.begun_ms)) {
            chosen = t;
        }
    }
    return chosen;
}

/* ---- one partition --------------------------------------------------------------------------- */

static int ask_partition(struct archiver *a, struct table *t, const char *method,
                         struct kvs_error *err)
{
    uint32_t partition = (uint32_t)json_array_size(t->copy.partitions);
    char number[12];
    int len = snprintf(number, sizeof number, "%" PRIu32, partition);
    struct kvs_call_arg args[3] = {{"partition", kvs_slice(number, (size_t)len)}};

    if (t->copy.cursor[0] != '\0') {
        args[1] = (struct kvs_call_arg){"cursor", kvs_slice_str(t->copy.cursor)};
    } else if (archive_number(a->map, "feature_level") >= KVS_LEVEL_PAUSES) {
        /* T14: the changes that follow make the transactions whole. */
        args[1] = (struct kvs_call_arg){"pause", kvs_slice_str("none")};
    }
    return ask_leader(a, t, partition, method, args, err);
}

static int begin_partition(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct copy *c = &t->copy;
    int rc = ask_partition(a, t, "backup.begin", err);
    json_t *begun = rc != 0 ? NULL : json_loadb(a->ask.reply.ptr, a->ask.reply.len, 0, NULL);

    (void)snprintf(c->cursor, sizeof c->cursor, "%s",
                   archive_text(begun, json_object_get(begun, "traced_cursor") != NULL
                                           ? "traced_cursor"
                                           : "cursor"));
    json_decref(c->recent);
    c->recent = NULL;
    c->is_waiting = rc != 0 && a->ask.is_taken;
    c->leader_epoch = archive_number(begun, "leader_epoch");
    c->offset = archive_number(begun, "offset");
    if (archive_number(begun, "transaction_at") > c->transaction_ms) {
        c->transaction_ms = archive_number(begun, "transaction_at");
    }
    c->first_piece = c->piece;
    c->partition_bytes = 0;
    json_decref(begun);
    kvs_buf_clear(&a->items);
    return rc != 0 || c->cursor[0] != '\0' ? rc : no_memory(err);
}

static int write_piece(struct archiver *a, struct table *t, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    /* The number is used up even if the write fails, because the file may exist then. */
    int rc = verify_put(a, series_items(&t->series, t->copy.name.begun_ms, t->copy.piece++, path),
                        json_pack("{s:O, s:O*}", "table", t->definition, "recent", t->copy.recent),
                        kvs_buf_slice(&a->items), err);

    json_decref(t->copy.recent);
    t->copy.recent = NULL;
    t->copy.partition_bytes += a->store->read_bytes;
    kvs_buf_clear(&a->items);
    return rc;
}

/* Traces go into the head of the file, where earlier readers ignore them. */
static int page_keep(struct archiver *a, struct copy *c)
{
    const struct kvs_buf *page = &a->ask.reply;

    if (page->len < sizeof TRACES || memcmp(page->ptr, TRACES, strlen(TRACES)) != 0) {
        kvs_buf_append(&a->items, page->ptr, page->len);
        return a->items.failed ? KVS_ENOMEM : 0;
    }
    c->recent = c->recent != NULL ? c->recent : json_array();
    return json_array_append_new(c->recent, json_loadb(page->ptr, page->len, 0, NULL)) != 0
               ? KVS_ENOMEM
               : 0;
}

static int copy_page(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct copy *c = &t->copy;
    int rc = ask_partition(a, t, "backup.page", err), is_last;

    if (rc != 0) {
        return rc;
    }
    if (page_keep(a, c) != 0) {
        return no_memory(err);
    }
    is_last = a->ask.next[0] == '\0';
    if (a->items.len >= FILE_BYTES || json_array_size(c->recent) == RECENT_MAX ||
        (is_last && (a->items.len > 0 || c->recent != NULL))) {
        rc = write_piece(a, t, err);
    }
    if (rc == 0 && is_last &&
        json_array_append_new(
            c->partitions,
            json_pack("{s:I, s:I, s:I, s:I}", "leader_epoch", (json_int_t)c->leader_epoch, "offset",
                      (json_int_t)c->offset, "first_piece", (json_int_t)c->first_piece,
                      "piece_count", (json_int_t)(c->piece - c->first_piece))) != 0) {
        rc = no_memory(err);
    }
    if (rc == 0) {
        memcpy(c->cursor, a->ask.next, sizeof c->cursor);
        c->has_failed &= !is_last;
        c->extent.bytes += is_last ? c->partition_bytes : 0;
    }
    return rc;
}

/* Ends the copy of a partition after a failure. Whatever cannot be undone here does no harm: the
 * server ends an unused copy, and files without a manifest are pruned. */
static void abandon_partition(struct archiver *a, struct table *t)
{
    struct copy *c = &t->copy;
    char path[STORE_NAME_SIZE];
    struct kvs_error ignored;
    int rc = ask_partition(a, t, "backup.stop", &ignored);

    (void)rc;
    c->cursor[0] = '\0';
    for (uint64_t i = c->first_piece; i < c->piece; i++) {
        if (store_remove(a->store, series_items(&t->series, c->name.begun_ms, i, path), &ignored) !=
            0) {
            break;
        }
    }
}

/* ---- the table ------------------------------------------------------------------------------- */

static int write_manifest(struct archiver *a, struct table *t, struct kvs_error *err)
{
    const struct copy *c = &t->copy;
    char path[STORE_NAME_SIZE];
    int rc = verify_put(a, series_manifest(&t->series, &c->name, path),
                        json_pack("{s:O, s:O, s:I, s:I, s:I}", "table", t->definition, "partitions",
                                  c->partitions, "bytes", (json_int_t)c->extent.bytes,
                                  "bytes_before", (json_int_t)c->extent.changes_bytes,
                                  "transaction_at", (json_int_t)c->transaction_ms),
                        kvs_slice(NULL, 0), err);

    if (is_loss(rc)) {
        copy_clear(&t->copy); /* its items may be lost, too */
    }
    return rc;
}

/* Writes the manifest, unless another server has completed a backup meanwhile: its cleanup may then
 * have deleted files that this one needs. */
static int finish(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct copy *c = &t->copy;
    struct chain chain = {0};
    int rc = audit_mark(a, err);

    rc = rc != 0 ? rc : chain_read(a->store, &t->series, lowest_id_of(t), &chain, err);
    if (rc == 0) {
        table_set_backups(t, &chain);
    }
    chain_fini(&chain);
    if (rc != 0) {
        return rc;
    }
    if (t->own.finished_ms == 0 || t->newest.finished_ms <= c->name.begun_ms) {
        /* T14: a transaction may be dated ahead. No moment before it can use this backup. */
        c->name.finished_ms = kvs_now_ms(a->host);
        if (c->transaction_ms > c->name.finished_ms) {
            c->name.finished_ms = c->transaction_ms;
        }
        rc = c->transaction_ms == 0 ? 0 : archive_admit_transactions(a->store, err);
        rc = rc != 0 ? rc : write_manifest(a, t, err);
        if (rc != 0) {
            return rc;
        }
        KVS_LOG(a->host, KVS_LOG_INFO, "backup_complete", "table=%s files=%" PRIu64 " ms=%" PRIu64,
                t->series.table, c->piece, c->name.finished_ms - c->name.begun_ms);
        t->newest = c->name;
        t->extent = c->extent;
        t->extent_ms = c->name.finished_ms;
        t->verified_ms = c->name.begun_ms;
        t->oldest = t->oldest.finished_ms == 0 ? c->name : t->oldest;
        t->own = t->own.finished_ms == 0 ? c->name : t->own;
    }
    t->needs_audit |= !knows_extent(t);
    t->is_behind = 1; /* the backup can be restored once the changes have reached its end */
    copy_clear(c);
    return 0;
}

int copy_step(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct copy *c = &t->copy;
    uint64_t every_ms = a->conf->changes_every_ms;
    int rc;

    if (c->name.begun_ms == 0) {
        c->partitions = json_array();
        if (c->partitions == NULL) {
            return no_memory(err);
        }
        c->name = (struct archive_backup){.begun_ms = kvs_now_ms(a->host), .first = t->file_count};
        c->extent.changes_bytes = t->changes_bytes;
    }
    if (c->cursor[0] != '\0') {
        rc = copy_page(a, t, err);
    } else if (json_array_size(c->partitions) < t->partition_count) {
        rc = begin_partition(a, t, err);
    } else {
        rc = finish(a, t, err);
    }
    if (rc == KVS_EEXIST) { /* another server has begun a backup in the same millisecond */
        c->first_piece = c->piece;
    }
    if (rc != 0 && c->cursor[0] != '\0') {
        abandon_partition(a, t);
    }
    if (rc == KVS_EEXIST) {
        copy_clear(c);
    }
    if (rc != 0) {
        c->has_failed = 1;
        t->copy_again_ns = ns_after(a, every_ms < AGAIN_MS ? every_ms : AGAIN_MS);
    }
    return rc;
}
