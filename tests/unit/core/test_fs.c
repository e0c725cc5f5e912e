/* SPDX-License-Identifier: MIT
 *
 * The functions for files that plugins use, and the data directory: its lock, format and identity.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "host/host_private.h"

static char top[] = "/tmp/kvs-fs-XXXXXX";
static char data[64];
static const struct kvs_fs *const fs = &kvs__fs;

static int setup(void **state)
{
    struct kvs_error err;
    const char *path;

    (void)state;
    if (mkdtemp(top) == NULL) {
        return -1;
    }
    (void)snprintf(data, sizeof data, "%s/a/b", top);
    return kvs__datadir_open(data, "node-1", &path, &err);
}

static int teardown(void **state)
{
    char command[80];

    (void)state;
    kvs__datadir_close();
    (void)snprintf(command, sizeof command, "rm -rf %s", top);
    return system(command); /* NOLINT(cert-env33-c): a path of our own */
}

static struct kvs_file *opened(const char *path, uint32_t flags)
{
    struct kvs_file *file = NULL;
    struct kvs_error err;

    assert_int_equal(fs->open(fs->ctx, path, flags, &file, &err), 0);
    return file;
}

static void test_fs__bytes__come_back_where_they_were_written(void **state)
{
    struct kvs_file *f = opened("bytes", KVS_FS_WRITE | KVS_FS_CREATE);
    struct kvs_slice many[1500]; /* more than fit into one system call */
    struct kvs_error err;
    static char read_back[4000];
    uint64_t size = 0;
    size_t n = 0;

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(many); i++) {
        many[i] = kvs_slice("xy", i % 3); /* some of them empty */
    }
    assert_int_equal(fs->write(fs->ctx, f, 10, many, KVS_ARRAY_COUNT(many), &err), 0);
    assert_int_equal(fs->sync(fs->ctx, f, &err), 0);
    assert_int_equal(fs->file_size(fs->ctx, f, &size, &err), 0);
    assert_int_equal(size, 10 + 1500);
    assert_int_equal(fs->read(fs->ctx, f, 0, read_back, sizeof read_back, &n, &err), 0);
    assert_int_equal(n, 1510); /* fewer bytes only at the end of the file */
    for (size_t i = 0; i < 10; i++) {
        assert_int_equal(read_back[i], 0);
    }
    for (size_t i = 10; i < n; i++) {
        assert_int_equal(read_back[i], "xxy"[(i - 10) % 3]);
    }
    assert_int_equal(fs->allocate(fs->ctx, f, 8192, &err), 0);
    assert_int_equal(fs->file_size(fs->ctx, f, &size, &err), 0);
    assert_int_equal(size, 8192);
    assert_int_equal(fs->truncate(fs->ctx, f, 11, &err), 0);
    assert_int_equal(fs->read(fs->ctx, f, 10, read_back, sizeof read_back, &n, &err), 0);
    assert_int_equal(n, 1);
    fs->close(fs->ctx, f);
    fs->close(fs->ctx, NULL);
}

static int note_name(void *arg, const char *name)
{
    char *all = arg;

    (void)snprintf(all + strlen(all), 100 - strlen(all), "%s ", name);
    return strcmp(name, "stop") == 0 ? KVS_ECANCELED : 0;
}

static void test_fs__names__are_listed_by_bytes_renamed_and_removed(void **state)
{
    static const char *const NAMES[] = {"d/b", "d/10", "d/9", "d/B", "d/a"};
    struct kvs_error err;
    char all[100] = "";

    (void)state;
    assert_int_equal(fs->mkdir(fs->ctx, "d", &err), 0);
    assert_int_equal(fs->mkdir(fs->ctx, "d", &err), 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(NAMES); i++) {
        fs->close(fs->ctx, opened(NAMES[i], KVS_FS_WRITE | KVS_FS_CREATE | KVS_FS_EXCLUSIVE));
    }
    assert_int_equal(fs->list(fs->ctx, "d", note_name, all, &err), 0);
    assert_string_equal(all, "10 9 B a b ");
    assert_int_equal(fs->rename(fs->ctx, "d/b", "d/stop", &err), 0);
    assert_int_equal(fs->remove(fs->ctx, "d/a", &err), 0);
    fs->close(fs->ctx, opened("d/z", KVS_FS_WRITE | KVS_FS_CREATE));
    all[0] = '\0';
    assert_int_equal(fs->list(fs->ctx, "d", note_name, all, &err), KVS_ECANCELED);
    assert_string_equal(all, "10 9 B stop ");
    assert_int_equal(fs->sync_dir(fs->ctx, "d", &err), 0);
    assert_int_equal(fs->sync_dir(fs->ctx, "", &err), 0);
}

/* Each failure has a code and names the operation and the path. */
static void test_fs__failures__have_a_code_and_name_the_path(void **state)
{
    struct kvs_file *f = NULL, *reader;
    struct kvs_slice text = kvs_slice_str("x");
    struct kvs_error err;
    char all[100] = "";

    (void)state;
    assert_int_equal(fs->open(fs->ctx, "absent", 0, &f, &err), KVS_ENOTFOUND);
    assert_non_null(strstr(err.msg, "/a/b/absent'"));
    fs->close(fs->ctx, opened("there", KVS_FS_WRITE | KVS_FS_CREATE));
    assert_int_equal(
        fs->open(fs->ctx, "there", KVS_FS_WRITE | KVS_FS_CREATE | KVS_FS_EXCLUSIVE, &f, &err),
        KVS_EEXIST);
    assert_int_equal(fs->rename(fs->ctx, "absent", "x", &err), KVS_ENOTFOUND);
    assert_non_null(strstr(err.msg, "'absent' to 'x'"));
    assert_int_equal(fs->remove(fs->ctx, "absent", &err), KVS_ENOTFOUND);
    assert_int_equal(fs->mkdir(fs->ctx, "absent/x", &err), KVS_ENOTFOUND);
    assert_int_equal(fs->sync_dir(fs->ctx, "absent", &err), KVS_ENOTFOUND);
    assert_int_equal(fs->list(fs->ctx, "absent", note_name, all, &err), KVS_ENOTFOUND);
    assert_true(fs->sync_dir(fs->ctx, "there", &err) < 0);
    reader = opened("there", 0);
    assert_true(fs->write(fs->ctx, reader, 0, &text, 1, &err) < 0);
    assert_true(fs->truncate(fs->ctx, reader, 0, &err) < 0);
    assert_true(fs->allocate(fs->ctx, reader, 4096, &err) < 0);
    fs->close(fs->ctx, reader);
    assert_int_equal(kvs__datadir_put("no/such", text, &err), KVS_ENOTFOUND);
}

static void test_fs__small_file__is_replaced_whole(void **state)
{
    struct kvs_error err;
    struct kvs_file *f;
    char text[20];
    size_t n = 0;

    (void)state;
    assert_int_equal(kvs__datadir_put("small", kvs_slice_str("a longer text"), &err), 0);
    assert_int_equal(kvs__datadir_put("small", kvs_slice_str("short"), &err), 0);
    f = opened("small", 0);
    assert_int_equal(fs->read(fs->ctx, f, 0, text, sizeof text, &n, &err), 0);
    assert_int_equal(n, 5);
    fs->close(fs->ctx, f);
    kvs__datadir_remove("small");
    kvs__datadir_remove("small");
    assert_int_equal(fs->open(fs->ctx, "small", 0, &f, &err), KVS_ENOTFOUND);
}

/* ---- the data directory ---------------------------------------------------------------------- */

static int reopened(const char *path, const char *node_id, struct kvs_error *err)
{
    const char *absolute;

    kvs__datadir_close();
    return kvs__datadir_open(path, node_id, &absolute, err);
}

static void write_format(const char *text)
{
    struct kvs_error err;

    assert_int_equal(kvs__datadir_put("format", kvs_slice_str(text), &err), 0);
}

static void test_datadir__foreign_or_newer__is_refused(void **state)
{
    static const char *const WRONG[] = {
        "kvs 99\n", "kvs 99\n0.9.0\n", "kvs 0\n", "kvs -1\n",
        "kvs 1x\n", "other 1\n",       "kvs\n",   "kvs 99999999999999999999\n"};
    struct kvs_error err;

    (void)state;
    assert_int_equal(reopened(data, "node-1", &err), 0);
    assert_int_equal(reopened(data, "node-2", &err), KVS_ECONFLICT);
    assert_non_null(strstr(err.msg, "belongs to node 'node-1', but node.id is 'node-2'"));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(WRONG); i++) {
        write_format("kvs 1\n");
        assert_int_equal(reopened(data, "node-1", &err), 0);
        write_format(WRONG[i]);
        assert_int_equal(reopened(data, "node-1", &err), KVS_EFORMAT);
        if (i == 1) {
            assert_non_null(strstr(err.msg, "install 0.9.0 or later"));
        }
    }
    write_format("kvs 1\n");
    assert_int_equal(reopened(data, "node-1", &err), 0);
}

static void test_datadir__path_that_is_none__is_refused(void **state)
{
    struct kvs_error err;
    char path[200];

    (void)state;
    (void)snprintf(path, sizeof path, "%s/file", top);
    (void)fclose(fopen(path, "w"));
    assert_true(reopened(path, "node-1", &err) < 0);
    assert_non_null(strstr(err.msg, path));
    (void)snprintf(path, sizeof path, "%s/file/below/it", top);
    assert_true(reopened(path, "node-1", &err) < 0);
    assert_non_null(strstr(err.msg, "/file/below"));
    assert_int_equal(reopened(data, "node-1", &err), 0);
}

static void *libuv_opens_and_closes(void *closed)
{
    uv_fs_t request;
    int fd = uv_fs_open(NULL, &request, top, O_RDONLY, 0, NULL);

    uv_fs_req_cleanup(&request);
    (void)uv_fs_close(NULL, &request, fd, NULL);
    uv_fs_req_cleanup(&request);
    atomic_store_explicit((atomic_int *)closed, fd, memory_order_relaxed);
    return NULL;
}

/* ThreadSanitizer judges this one; see sdk/cmake/tsan.c. */
static void test_fs__descriptor_that_libuv_closed__is_reused_without_a_race(void **state)
{
    struct kvs_error err;
    struct kvs_file *file;
    atomic_int closed = 0;
    pthread_t other;

    (void)state;
    assert_int_equal(pthread_create(&other, NULL, libuv_opens_and_closes, &closed), 0);
    while (atomic_load_explicit(&closed, memory_order_relaxed) == 0) {
        (void)sched_yield();
    }
    assert_int_equal(fs->open(fs->ctx, "reused", KVS_FS_WRITE | KVS_FS_CREATE, &file, &err), 0);
    assert_true(fcntl(closed, F_GETFD) >= 0);
    fs->close(fs->ctx, file);
    assert_int_equal(fs->remove(fs->ctx, "reused", &err), 0);
    assert_int_equal(pthread_join(other, NULL), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fs__bytes__come_back_where_they_were_written),
        cmocka_unit_test(test_fs__names__are_listed_by_bytes_renamed_and_removed),
        cmocka_unit_test(test_fs__failures__have_a_code_and_name_the_path),
        cmocka_unit_test(test_fs__small_file__is_replaced_whole),
        cmocka_unit_test(test_fs__descriptor_that_libuv_closed__is_reused_without_a_race),
        cmocka_unit_test(test_datadir__foreign_or_newer__is_refused),
        cmocka_unit_test(test_datadir__path_that_is_none__is_refused),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
