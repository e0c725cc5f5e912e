/* SPDX-License-Identifier: MIT
 *
 * For tests of core/conf: files in a directory of the test, and configuration problems as one text.
 */
#ifndef KVS_TESTS_CONF_WORLD_H
#define KVS_TESTS_CONF_WORLD_H

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "conf/conf.h"

static char conf_world_dir[] = "/tmp/kvs-conf-XXXXXX";
static char conf_world_main[64];
static char *conf_world_text; /* returned by the last conf_problems */

static int conf_world_setup(void **state)
{
    char dir[64];

    (void)state;
    if (mkdtemp(conf_world_dir) == NULL || chdir(conf_world_dir) != 0) {
        return -1;
    }
    (void)snprintf(conf_world_main, sizeof conf_world_main, "%s/c.yaml", conf_world_dir);
    (void)snprintf(dir, sizeof dir, "%s/conf.d", conf_world_dir);
    return mkdir(dir, 0700);
}

static void conf_put(const char *name, const char *text, size_t len)
{
    FILE *f = fopen(name, "w");

    assert_non_null(f);
    assert_int_equal(fwrite(text, 1, len, f), len);
    assert_int_equal(fclose(f), 0);
}

/* A configuration consisting of this text, the files of conf.d and these --set options. */
static struct kvs__conf *conf_of(const char *text, const char *const *sets, uint32_t set_count)
{
    struct kvs__conf *c;

    if (text != NULL) {
        conf_put("c.yaml", text, strlen(text));
    }
    c = kvs__conf_load(text == NULL ? NULL : "c.yaml", sets, set_count);
    assert_non_null(c);
    return c;
}

/* All problems, as the user sees them. */
static const char *conf_problems(const struct kvs__conf *c)
{
    size_t size = 0;
    FILE *f;

    free(conf_world_text);
    conf_world_text = NULL;
    f = open_memstream(&conf_world_text, &size);
    assert_non_null(f);
    kvs__conf_errors_print(c, f);
    assert_int_equal(fclose(f), 0);
    return conf_world_text;
}

static int conf_world_teardown(void **state)
{
    (void)state;
    free(conf_world_text);
    conf_world_text = NULL;
    (void)unlink("c.yaml");
    if (rmdir("conf.d") != 0 || chdir("/") != 0) {
        return -1;
    }
    return rmdir(conf_world_dir);
}

#endif
