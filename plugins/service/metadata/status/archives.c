/* SPDX-License-Identifier: MIT
 *
 * The state of the archives, for GET /v1/cluster/archives and the health. Each server on which
 * service-backup works reports to the leader once a second. Reports are kept in memory only. */
#include "metadata.h"

#define HEARD    "heard_ms" /* added to a report: when it arrived, on the monotonic clock */
#define VALID_MS 30000

static json_int_t mono_ms(const struct metadata *self)
{
    return (json_int_t)(kvs_mono_ns(self->host) / 1000000u);
}

json_t *archives_current(struct metadata *self)
{
    const char *server;
    json_t *report;
    void *next;

    json_object_foreach_safe(self->archives, next, server, report)
    {
        if (mono_ms(self) - json_integer_value(json_object_get(report, HEARD)) > VALID_MS) {
            (void)json_object_del(self->archives, server);
        }
    }
    return self->archives;
}

static void report_on_leader(struct metadata *self, struct kvs_request *req)
{
    json_t *report = metadata_body(self, req);
    const char *server = json_string_value(json_object_get(report, "server"));

    if (report == NULL) {
        return;
    }
    self->archives = self->archives != NULL ? self->archives : json_object();
    if (server != NULL && strlen(server) < META_NODE_ID_SIZE &&
        json_object_set_new(report, HEARD, json_integer(mono_ms(self))) == 0) {
        (void)json_object_set(self->archives, server, report);
    }
    json_decref(report);
    metadata_reply(self, req, 200, json_object());
}

/* A caller who may see only some tables does not get the error, which may name another one. */
static json_t *report_view(json_t *report, const char *globs)
{
    json_t *view = json_copy(report), *tables = json_array(), *table;
    size_t i;

    json_array_foreach(json_object_get(report, "tables"), i, table)
    {
        if (globs == NULL ||
            kvs_table_in(globs, kvs_slice_str(json_string_value(json_object_get(table, "name"))))) {
            (void)json_array_append(tables, table);
        }
    }
    (void)json_object_del(view, HEARD);
    if (globs != NULL) {
        (void)json_object_del(view, "error");
    }
    if (json_object_set_new(view, "tables", tables) != 0) {
        json_decref(view);
        return NULL;
    }
    return view;
}

static void list_on_view(struct metadata *self, struct kvs_request *req)
{
    json_t *archives = archives_current(self), *list = json_array(), *report;
    const char *server;

    json_object_foreach(archives, server, report)
    {
        (void)json_array_append_new(list, report_view(report, req->tables));
    }
    metadata_reply(self, req, 200, json_pack("{s:o}", "archives", list));
}

METADATA_HANDLER(archives_report, NEED_LEADER, report_on_leader);
METADATA_HANDLER(archives_list, NEED_WATCH, list_on_view);
