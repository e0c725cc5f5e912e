/* SPDX-License-Identifier: MIT
 *
 * Validates configurations for kvsd with kvsd itself: `kvsd --check-part` knows the option tables
 * of the plugins; see config.h.
 *
 * A configuration is for kvsd if it has a map `plugins` that contains maps named after kinds of
 * plugins. */
#include <stdio.h>
#include <stdlib.h>

#include "config.h"

#define HOST_PROGRAM "/proc/self/exe"
#define PART_FILE    "config/part-%u.json" /* below the data directory */

static int is_composition(const struct tree *tree)
{
    static const char *const KINDS[] = {"transport", "compression", "persistence", "index",
                                        "consensus", "service",     "procedure",   NULL};
    char name[64];

    for (const char *const *k = KINDS; *k != NULL; k++) {
        const struct value *kind;

        (void)snprintf(name, sizeof name, "plugins.%s", *k);
        kind = tree_find(tree, kvs_slice_str(name));
        if (kind != NULL && kind->kind == VALUE_MAP) {
            return 1;
        }
    }
    return 0;
}

static int put_file(const struct kvs_host *host, const char *name, struct kvs_slice text,
                    struct kvs_error *err)
{
    struct kvs_file *file;
    int rc = host->fs->open(host->fs->ctx, name, KVS_FS_WRITE | KVS_FS_CREATE, &file, err);

    if (rc != 0) {
        return rc;
    }
    rc = host->fs->truncate(host->fs->ctx, file, 0, err);
    rc = rc != 0 ? rc : host->fs->write(host->fs->ctx, file, 0, &text, 1, err);
    host->fs->close(host->fs->ctx, file);
    return rc;
}

/* Adds the problem in a line of kvsd's output, "FILE:1:20: error: plugins.persistence.wal.sync: 'x'
 * is not ..", at the position of that value, or of the nearest value that contains it. */
static void add_problem(const struct tree *tree, const char *line, size_t len, const char *mark,
                        struct config_problems *problems)
{
    const char *at = line, *end = line + len, *colon;
    const struct value *blame = tree->root.child, *next;

    while (at < end && strncmp(at, mark, strlen(mark)) != 0) {
        at++;
    }
    if (at == end) {
        return; /* a quoted line of the file, or the caret below it */
    }
    at += strlen(mark);
    colon = memchr(at, ':', (size_t)(end - at));
    for (const char *p = at; colon != NULL && p < colon; p++) {
        p += strcspn(p, ".:");
        next = tree_find(tree, kvs_slice(at, (size_t)(p - at)));
        if (next == NULL) {
            break;
        }
        blame = next;
    }
    if (blame != NULL) {
        config_problem_add(problems, blame->path, blame->line, blame->column, "%.*s",
                           (int)(end - at), at);
    }
}

static int run_check(struct config *self, const char *name, const struct tree *tree,
                     struct config_problems *problems, struct config_problems *warnings,
                     struct kvs_error *err)
{
    /* A process that exits immediately need not free its memory. */
    static const char *const ENV[] = {"ASAN_OPTIONS=detect_leaks=0", NULL};
    char path[4200];
    const char *const argv[] = {HOST_PROGRAM, "--check-part", path, NULL};
    const struct process p = {.host = self->host,
                              .argv = argv,
                              .env = ENV,
                              .silent_ms = self->conf->timeout_ms,
                              .stopping = &self->stopping};
    uint32_t before = problems->count;
    struct kvs_buf out;
    int rc;

    (void)snprintf(path, sizeof path, "%s/%s", self->host->data_dir, name);
    kvs_buf_init(&out, self->host, &config_memory);
    rc = process_run(&p, &out, err);
    if ((rc == 0 || rc == KVS_EFAILED) && !out.failed) {
        for (const char *line = out.ptr; *line != '\0'; line += *line == '\n') {
            size_t len = strcspn(line, "\n");

            add_problem(tree, line, len, ": error: ", problems);
            add_problem(tree, line, len, ": warning: ", warnings);
            line += len;
        }
        rc = problems->count > before ? 0 : rc;
    }
    kvs_buf_fini(&out);
    return rc;
}

int composition_check(struct config *self, const struct tree *tree,
                      struct config_problems *problems, struct config_problems *warnings,
                      struct kvs_error *err)
{
    const struct value *node = tree_find(tree, kvs_slice_str("node"));
    struct kvs_buf text;
    char name[40];
    int rc;

    if (!is_composition(tree)) {
        return 0;
    }
    /* The names must differ, because two checks may run at the same time. */
    (void)snprintf(name, sizeof name, PART_FILE, self->part_count++);
    /* Write only the sections that kvsd uses. */
    kvs_buf_init(&text, self->host, &config_memory);
    kvs_buf_append_str(&text, "{\"plugins\":");
    value_json(&text, tree_find(tree, kvs_slice_str("plugins")), DOOR_OWN);
    if (node != NULL) {
        kvs_buf_append_str(&text, ",\"node\":");
        value_json(&text, node, DOOR_OWN);
    }
    kvs_buf_append_str(&text, "}");
    rc = text.failed ? kvs_err(err, KVS_ENOMEM, "out of memory")
                     : put_file(self->host, name, kvs_buf_slice(&text), err);
    kvs_buf_fini(&text);
    rc = rc != 0 ? rc : run_check(self, name, tree, problems, warnings, err);
    self->host->fs->remove(self->host->fs->ctx, name, NULL); /* it may contain secrets */
    return rc == 0 ? 0 : kvs_err_wrap(err, "cannot check a configuration for kvsd");
}
