/* SPDX-License-Identifier: MIT
 *
 * kvs_file_publish on file systems without hard links. link and renameat2 are replaced. */
#define _GNU_SOURCE /* renameat2, syscall */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "kvs/files.h"

static int has_rename_flags;

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name) */
int link(const char *from, const char *to)
{
    (void)from;
    (void)to;
    errno = EPERM;
    return -1;
}

int renameat2(int from_fd, const char *from, int to_fd, const char *to, unsigned flags)
{
    errno = EINVAL;
    return has_rename_flags ? (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, flags) : -1;
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */

static int create(const char *text)
{
    return kvs_file_publish(open("draft", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), "draft",
                            "file", kvs_slice_str(text), KVS_PUBLISH_CREATE);
}

/* A file is created once, and never replaced. */
static void test_files__no_hard_links__created_once(void **state)
{
    char folder[] = "/tmp/kvs-files-XXXXXX";
    struct stat st;

    (void)state;
    assert_non_null(mkdtemp(folder));
    assert_int_equal(chdir(folder), 0);
    for (has_rename_flags = 0; has_rename_flags < 2; has_rename_flags++) {
        assert_int_equal(create("one"), 0);
        assert_int_equal(create("second"), EEXIST);
        assert_int_equal(stat("file", &st), 0);
        assert_int_equal(st.st_size, 3);
        assert_int_equal(unlink("file"), 0);
    }
    assert_int_equal(rmdir(folder), 0); /* no draft remains */
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_files__no_hard_links__created_once)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
