/* SPDX-License-Identifier: MIT
 *
 * persistence-wal with keys: what stays readable, wrong keys, and rewriting. test_wal_crash.c and
 * test_wal_io.c also use keys. */
#define _GNU_SOURCE /* memmem */
#include "key_world.h"
#include "wal_world.h"

#define BLOB "the text of a blob"

static const struct wal_conf KEEP = {.sync = WAL_SYNC_ALWAYS,
                                     .sync_interval_ms = 100,
                                     .segment_size = SEGMENT_SIZE,
                                     .snapshot_interval_ms = 60000,
                                     .keep_size = 8 * SEGMENT_SIZE,
                                     .keep_time_ms = 3600000};

static struct key_world keys;

static struct world *begin(const struct wal_conf *conf, int has_key)
{
    struct world *w = world_new(kvs_plugin_entry(), conf, 1, 1);

    keys = (struct key_world){0};
    keys_attach(&keys, w->mock);
    if (has_key) {
        keys_rotate(&keys);
    }
    wal_again(w);
    return w;
}

static void end(struct world *w)
{
    wal_end(w);
    keyring_free(keys.ring);
}

/* Leaves files of all kinds: segments that are needed, kept and reusable, snapshots and a blob. */
static void fill(struct world *w)
{
    for (uint32_t n = 0; n < 90; n++) {
        put_ok(w, n % 2, 300);
        if (n == 75) {
            assert_int_equal(snapshot_write(w, 0, "none"), 0);
            assert_int_equal(snapshot_write(w, 1, "none"), 0);
        }
    }
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    assert_int_equal(w->ops->blob_put(w->self, "b", kvs_slice_str(BLOB), NULL), 0);
    assert_true(file_count(w, "journal/free-") > 0);
}

static int file_has(struct world *w, const char *path, const void *text, size_t text_len)
{
    size_t len = 0;
    const uint8_t *bytes = kvs_mock_file(w->mock, path, &len);

    return bytes != NULL && memmem(bytes, len, text, text_len) != NULL;
}

/* The number of files that have a batch, a block of a current snapshot or the blob as plaintext. */
static uint32_t readable_count(struct world *w)
{
    uint32_t count = 0;
    char path[128], block[512];

    for (size_t i = 0; kvs_mock_files(w->mock)[i] != NULL; i++) {
        int found;

        (void)snprintf(path, sizeof path, "%s", kvs_mock_files(w->mock)[i]);
        found = file_has(w, path, "KVB1", 4) || file_has(w, path, BLOB, strlen(BLOB));
        for (uint32_t k = 0; k < 2; k++) {
            found |= file_has(w, path, block,
                              world_block(world_stream(k), w->snapshot[k].offset, 1, block));
        }
        count += (uint32_t)found;
    }
    return count;
}

static uint32_t disk_crc(struct world *w)
{
    uint32_t crc = 0;
    char path[128];

    for (size_t i = 0, len = 0; kvs_mock_files(w->mock)[i] != NULL; i++) {
        const uint8_t *bytes;

        (void)snprintf(path, sizeof path, "%s", kvs_mock_files(w->mock)[i]);
        bytes = kvs_mock_file(w->mock, path, &len);
        crc = kvs_crc32c(kvs_crc32c(crc, path, strlen(path)), bytes, bytes == NULL ? 0 : len);
    }
    return crc;
}

static struct census count_files(struct world *w, uint32_t flags)
{
    struct census c = census_new(&keys, flags);

    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    assert_int_equal(w->plugin->rekey(w->self, &c.rekey, &w->err), 0);
    return c;
}

/* Plays kvsctl and the service. */
static struct census rewrite(struct world *w, uint32_t flags)
{
    (void)count_files(w, KVS_REKEY_REWRITE | flags);
    for (uint32_t i = 0; i < WORLD_STREAMS; i++) {
        if (w->ops->needs_snapshot(w->self, world_stream(i))) {
            assert_int_equal(snapshot_write(w, i, "none"), 0);
            assert_false(w->ops->needs_snapshot(w->self, world_stream(i)));
        }
    }
    return count_files(w, KVS_REKEY_REWRITE | flags);
}

static void blob_check(struct world *w)
{
    char text[64];
    size_t len = 0;

    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    assert_int_equal(w->ops->blob_get(w->self, "b", text, sizeof text, &len, NULL), 0);
    assert_true(kvs_slice_eq_str(kvs_slice(text, len), BLOB));
}

static void test_keys__from_the_start__nothing_is_readable(void **state)
{
    struct world *w = begin(&KEEP, 1);

    (void)state;
    fill(w);
    assert_int_equal(readable_count(w), 0);
    world_read_all(w, 0);
    world_crash(w, 1);
    wal_again(w);
    world_read_all(w, 1);
    blob_check(w);
    end(w);
}

/* The report names the keys before any recovery, and a recovery without them changes nothing. */
static void test_keys__wrong_key__is_no_damage(void **state)
{
    struct world *w = begin(&KEEP, 1);
    struct key_list right = keys.list;
    uint32_t crc;

    (void)state;
    fill(w);
    world_stop(w);
    crc = disk_crc(w);
    keys.list.count = 0;
    keys_rotate(&keys);
    world_start(w);
    assert_int_equal(count_files(w, 0).missing,
                     file_count(w, "journal/0") + file_count(w, "journal/free-") + 3);
    assert_int_equal(world_recover_only(w), KVS_ENOKEY);
    assert_non_null(strstr(w->err.msg, ".snap' is encrypted with key"));
    world_stop(w);
    assert_int_equal(disk_crc(w), crc);
    keys.list = right;
    keys_attach(&keys, w->mock);
    wal_again(w);
    end(w);
}

/* A flipped bit in a header must not look like a missing key, which would stop the server. */
static void test_keys__damaged_header__names_no_key(void **state)
{
    static const char *const FILES[][2] = {
        {"journal/", ".seg"}, {"snapshots/", ""}, {"blobs/", ""}};
    struct world *w = begin(&KEEP, 1);
    char path[128];
    size_t len;

    (void)state;
    fill(w);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(FILES); i++) {
        for (size_t at = 0; at < 72; at++) {
            file_last(w, FILES[i][0], FILES[i][1], path, &len)[at] ^= 2;
            assert_int_equal(count_files(w, 0).missing, 0);
            file_last(w, FILES[i][0], FILES[i][1], path, &len)[at] ^= 2;
        }
    }
    end(w);
}

/* One that the journal uses still has its key. Any other is left to the operator. */
static void test_keys__damaged_segments__do_not_hold_up_a_rewrite(void **state)
{
    struct world *w = begin(&KEEP, 1);
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_file *file;
    struct census c;
    char path[128];
    size_t len;

    (void)state;
    fill(w);
    file_last(w, "journal/", ".seg", path, &len)[0] ^= 2;
    assert_int_equal(fs->open(fs->ctx, "journal/00000000000000ff.seg", KVS_FS_WRITE | KVS_FS_CREATE,
                              &file, NULL),
                     0);
    fs->close(fs->ctx, file);
    c = count_files(w, 0);
    assert_int_equal(c.stale[KVS_FILE_LIVE], 0);
    assert_int_equal(c.stale[KVS_FILE_SET_ASIDE], 1);
    file_last(w, "journal/free-", "", path, &len)[0] ^= 2; /* it is emptied before its reuse */
    while (file_count(w, "journal/free-") > 0) {
        put_ok(w, 0, 300);
    }
    end(w);
}

/* Kept changes stay until they are dropped. Then nothing of the time before the key is left. */
static void test_keys__turned_on_and_rewritten__nothing_is_readable(void **state)
{
    struct world *w = begin(&KEEP, 0);
    struct census c;

    (void)state;
    fill(w);
    keys_rotate(&keys);
    c = count_files(w, 0);
    assert_true(c.stale[KVS_FILE_LIVE] > 0 && c.stale[KVS_FILE_HISTORY] > 0);
    assert_int_equal(readable_count(w), c.stale[KVS_FILE_LIVE] + c.stale[KVS_FILE_HISTORY]);
    c = rewrite(w, 0);
    assert_int_equal(c.stale[KVS_FILE_LIVE], 0);
    assert_true(c.stale[KVS_FILE_HISTORY] > 0);
    assert_int_equal(readable_count(w), c.stale[KVS_FILE_HISTORY]);
    assert_int_equal(rewrite(w, KVS_REKEY_DROP_HISTORY).stale[KVS_FILE_HISTORY], 0);
    world_crash(w, 2);
    assert_int_equal(readable_count(w), 0);
    wal_again(w);
    blob_check(w);
    end(w);
}

/* Without a rewrite, the files of the former key go one by one, and none is used again. */
static void test_keys__reusable_files__keep_nothing_of_the_former_key(void **state)
{
    struct world *w = begin(&KEEP, 0);

    (void)state;
    fill(w);
    keys_rotate(&keys);
    for (uint32_t n = 0; n < 40; n++) { /* each leaves most of its file unused */
        put_ok(w, 0, SEGMENT_SIZE / 2);
    }
    fill(w);
    assert_int_equal(readable_count(w), 0);
    end(w);
}

/* A snapshot keeps the key with which it has begun, even before it has a file. */
static void test_keys__snapshot_in_progress__needs_its_key(void **state)
{
    struct world *w = begin(&WAL_ALWAYS, 1);
    struct kvs_snapshot *s = NULL;

    (void)state;
    assert_int_equal(snapshot_begin(w, 0, 0, "none", &s), 0);
    keys_rotate(&keys);
    assert_true(count_files(w, 0).is_used[1]);
    kvs_mock_enter(w->mock, 0);
    w->ops->snapshot_abort(w->self, s);
    world_run(w);
    assert_false(count_files(w, 0).is_used[1]);
    end(w);
}

static void test_keys__snapshot_of_an_empty_stream__is_replaced(void **state)
{
    struct world *w = begin(&WAL_ALWAYS, 1);

    (void)state;
    assert_int_equal(snapshot_write(w, 0, "none"), 0);
    put_ok(w, 0, 100);
    keys_rotate(&keys);
    assert_int_equal(rewrite(w, 0).stale[KVS_FILE_LIVE], 0);
    end(w);
}

/* With no room for a segment under the new key, only deletes use the current one. */
static void test_keys__full_disk__writes_no_items_without_the_key(void **state)
{
    struct world *w = begin(&WAL_ALWAYS, 0);
    struct put *p;

    (void)state;
    put_ok(w, 0, 100);
    kvs_mock_disk_limit(w->mock, SEGMENT_SIZE + 1000);
    keys_rotate(&keys);
    p = put(w, 0, 100);
    world_run(w);
    assert_int_equal(p->rc, KVS_ENOSPC);
    w->frees = 1;
    put_ok(w, 0, 100);
    kvs_mock_disk_limit(w->mock, 0);
    put_ok(w, 0, 100);
    world_crash(w, 3);
    wal_again(w);
    end(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keys__from_the_start__nothing_is_readable),
        cmocka_unit_test(test_keys__wrong_key__is_no_damage),
        cmocka_unit_test(test_keys__damaged_header__names_no_key),
        cmocka_unit_test(test_keys__damaged_segments__do_not_hold_up_a_rewrite),
        cmocka_unit_test(test_keys__turned_on_and_rewritten__nothing_is_readable),
        cmocka_unit_test(test_keys__reusable_files__keep_nothing_of_the_former_key),
        cmocka_unit_test(test_keys__snapshot_in_progress__needs_its_key),
        cmocka_unit_test(test_keys__snapshot_of_an_empty_stream__is_replaced),
        cmocka_unit_test(test_keys__full_disk__writes_no_items_without_the_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
