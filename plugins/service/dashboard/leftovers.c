/* SPDX-License-Identifier: MIT
 *
 * Deletes the tables of load tests that could not do so themselves; see runs.h. While a test has a
 * table of its own, the dashboard's folder has a file such as load-test-0a1b2c3d.table. So a server
 * that was killed finds the table when it starts again. */
#include <stdio.h>

#include "runs.h"

#define SUFFIX     ".table"
#define AGAIN_MS   2000u
#define TIMEOUT_MS 20000u

static void file_put(struct dashboard *d, const char *table, const char *text)
{
    char name[LOAD_TABLE_SIZE + sizeof SUFFIX];

    (void)snprintf(name, sizeof name, "%.*s" SUFFIX, (int)LOAD_TABLE_SIZE - 1, table);
    runs_save(d, name, kvs_slice_str(text));
}

void leftovers_remember(struct dashboard *d, const char *table)
{
    file_put(d, table, "A load test has created this table.\n");
}

void leftovers_forget(struct dashboard *d, const char *table)
{
    file_put(d, table, "");
}

static void on_reply(struct ask *a, int rc)
{
    struct leftovers *all = (struct leftovers *)a;
    struct kvs_problem_seen problem;

    all->is_asking = 0;
    kvs_problem_read(rc != 0 ? kvs_slice(NULL, 0) : a->call.reply, &problem);
    if (rc != 0 || (a->call.status >= 300 && strcmp(problem.code, "table_not_found") != 0)) {
        return;
    }
    KVS_LOG(a->d->host, KVS_LOG_INFO, "leftover_deleted", "table=%s", all->tables[0]);
    leftovers_forget(a->d, all->tables[0]);
    all->count--;
    memmove(all->tables, all->tables + 1, all->count * sizeof all->tables[0]);
    if (all->count == 0) {
        kvs_timer_end(a->d->host, &all->timer);
    }
}

static void delete_first(void *dashboard)
{
    struct leftovers *all = runs_leftovers(dashboard);

    if (all->is_asking) {
        return;
    }
    (void)snprintf(all->method, sizeof all->method, "DELETE /v1/tables/%s", all->tables[0]);
    ask_init(&all->ask, dashboard, NULL);
    all->ask.call.method = all->method;
    all->ask.call.timeout_ms = TIMEOUT_MS;
    all->ask.done = on_reply;
    all->is_asking = ask_send(&all->ask, NULL) == 0;
}

void leftovers_start(void *dashboard)
{
    const struct kvs_host *host = ((struct dashboard *)dashboard)->host;
    struct leftovers *all = runs_leftovers(dashboard);

    if (all->count > 0 && all->timer == NULL && !all->is_stopped) {
        all->timer = host->timer_start(host->ctx, AGAIN_MS, AGAIN_MS, delete_first, dashboard);
    }
}

void leftovers_stop(struct dashboard *d)
{
    runs_leftovers(d)->is_stopped = 1;
    kvs_timer_end(d->host, &runs_leftovers(d)->timer);
}

/* The name of the table is the beginning of `text`. */
static void table_keep(struct leftovers *all, const char *text)
{
    if (all->count < LEFTOVERS_MAX) {
        memcpy(all->tables[all->count], text, LOAD_TABLE_SIZE - 1);
        all->tables[all->count++][LOAD_TABLE_SIZE - 1] = '\0';
    }
}

void leftovers_add(struct dashboard *d, const char *table)
{
    table_keep(runs_leftovers(d), table);
    leftovers_start(d);
}

void leftovers_take_file(struct dashboard *d, const char *name)
{
    const size_t prefix_len = sizeof LOAD_TABLE_PREFIX - 1;

    if (strncmp(name, LOAD_TABLE_PREFIX, prefix_len) == 0 &&
        prefix_len + strspn(name + prefix_len, "0123456789abcdef") == LOAD_TABLE_SIZE - 1 &&
        strcmp(name + LOAD_TABLE_SIZE - 1, SUFFIX) == 0) {
        table_keep(runs_leftovers(d), name);
    }
}
