/* SPDX-License-Identifier: MIT
 *
 * The facts in memory, and their file; see facts.h. */
#include "host/facts.h"

#include <inttypes.h>
#include <limits.h>
#include <pthread.h>

#include "base/mem.h"
#include "host/host_private.h"
#include "kvs/batch.h"

#define FILE_NAME  "facts"
#define FACT_MAX   64u /* further ones are not kept */
#define SUM_FORMAT "#%08" PRIx32 "\n"
#define SUM_LEN    10u

static struct fact {
    char component[64], name[32];
    char value[KVS_FACT_SIZE]; /* "": the entry is free */
} facts[FACT_MAX];             /* guarded by: lock */
static uint64_t change_count;  /* guarded by: lock */
static uint64_t saved_count;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int is_named(const struct fact *f, const char *component, const char *name)
{
    return f->value[0] != '\0' && strcmp(f->name, name) == 0 &&
           (component == NULL || strcmp(f->component, component) == 0);
}

void kvs__fact_set(const char *component, const char *name, const char *value)
{
    struct fact fresh, *place = NULL;

    (void)snprintf(fresh.component, sizeof fresh.component, "%s", component);
    (void)snprintf(fresh.name, sizeof fresh.name, "%.*s", (int)strcspn(name, " \n"), name);
    (void)snprintf(fresh.value, sizeof fresh.value, "%.*s", (int)strcspn(value, "\n"), value);
    (void)pthread_mutex_lock(&lock);
    for (struct fact *f = facts; f < facts + FACT_MAX; f++) {
        if (is_named(f, fresh.component, fresh.name) || (place == NULL && f->value[0] == '\0')) {
            place = f;
        }
    }
    if (place != NULL && strcmp(place->value, fresh.value) != 0) {
        *place = fresh;
        change_count++;
    }
    (void)pthread_mutex_unlock(&lock);
}

int kvs__fact_get(const char *component, const char *name, char ret[KVS_FACT_SIZE])
{
    char all[KVS_FACT_SIZE] = "";
    size_t len = 0;

    (void)pthread_mutex_lock(&lock);
    for (const struct fact *f = facts; f < facts + FACT_MAX; f++) {
        if (is_named(f, component, name) && len + (len > 0) + strlen(f->value) < sizeof all) {
            len +=
                (size_t)snprintf(all + len, sizeof all - len, "%s%s", len > 0 ? " " : "", f->value);
        }
    }
    (void)pthread_mutex_unlock(&lock);
    if (ret != NULL) {
        memcpy(ret, all, sizeof all);
    }
    return len > 0;
}

void kvs__facts_read(const char *data_dir)
{
    static char text[SUM_LEN + sizeof facts + 1];
    char path[PATH_MAX], sum[SUM_LEN + 1], *rest = NULL;
    struct fact f;
    size_t len = 0;
    FILE *file;

    (void)snprintf(path, sizeof path, "%s/" FILE_NAME, data_dir);
    file = fopen(path, "re");
    if (file != NULL) {
        len = fread(text, 1, sizeof text - 1, file);
        (void)fclose(file);
    }
    if (len <= SUM_LEN) {
        return;
    }
    text[len] = '\0';
    (void)snprintf(sum, sizeof sum, SUM_FORMAT, kvs_crc32c(0, text + SUM_LEN, len - SUM_LEN));
    if (memcmp(sum, text, SUM_LEN) != 0) {
        return;
    }
    for (const char *line = strtok_r(text + SUM_LEN, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        if (sscanf(line, "%63s %31s %1023[^\n]", f.component, f.name, f.value) == 3) {
            kvs__fact_set(f.component, f.name, f.value);
        }
    }
    saved_count = change_count;
}

void kvs__facts_prune(void)
{
    (void)pthread_mutex_lock(&lock);
    for (struct fact *f = facts; f < facts + FACT_MAX; f++) {
        if (f->value[0] != '\0' && strcmp(f->component, "host") != 0 &&
            kvs__instance_find(f->component) == NULL) {
            f->value[0] = '\0';
            change_count++;
        }
    }
    (void)pthread_mutex_unlock(&lock);
}

void kvs__facts_save(void)
{
    struct kvs_error err = {0};
    char sum[SUM_LEN + 1] = "";
    struct kvs_buf text;
    uint64_t count;

    kvs_buf_init(&text, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_append(&text, sum, SUM_LEN);
    (void)pthread_mutex_lock(&lock);
    count = change_count;
    for (const struct fact *f = facts; count != saved_count && f < facts + FACT_MAX; f++) {
        if (f->value[0] != '\0') {
            kvs_buf_printf(&text, "%s %s %s\n", f->component, f->name, f->value);
        }
    }
    (void)pthread_mutex_unlock(&lock);
    if (count != saved_count && !text.failed) {
        (void)snprintf(sum, sizeof sum, SUM_FORMAT,
                       kvs_crc32c(0, text.ptr + SUM_LEN, text.len - SUM_LEN));
        memcpy(text.ptr, sum, SUM_LEN);
        if (kvs__datadir_jot(FILE_NAME, kvs_buf_slice(&text), &err) == 0) {
            saved_count = count;
        }
    }
    kvs_buf_fini(&text);
}
