/* SPDX-License-Identifier: MIT
 *
 * POST /monitor: the webhook of a Spring Cloud Config server; see config.h. The repository is
 * always checked, whatever the request contains. The request can name files:
 *
 *   {"path": "shop-prod.yml"}                       also a list, or a form: path=shop-prod.yml
 *   {"commits": [{"added": [..], "removed": [..], "modified": [..]}]}
 *
 * The response lists the applications that these files may affect, such as ["shop-prod","shop"]. It
 * is ["*"] for application.yml, and if no files are named. */
#define _GNU_SOURCE /* memmem */
#include "config.h"

#define DEPTH_MAX 8u

struct monitor {
    struct config *self;
    struct kvs_request *req;
    struct kvs_buf names; /* "a","b" */
};

/* Adds the name of an application, unless it was added before. */
static void add_name(struct monitor *m, struct kvs_slice name)
{
    struct kvs_buf one;

    kvs_buf_init(&one, m->self->host, &config_memory);
    kvs_json_str(&one, name);
    if (!one.failed &&
        (m->names.len == 0 || memmem(m->names.ptr, m->names.len, one.ptr, one.len) == NULL)) {
        kvs_buf_append_str(&m->names, m->names.len == 0 ? "" : ",");
        kvs_buf_append(&m->names, one.ptr, one.len);
    }
    m->names.failed |= one.failed;
    kvs_buf_fini(&one);
}

/* Adds the applications that a file may belong to: for shop-eu-prod.yml these are shop-eu-prod,
 * shop-eu and shop. */
static void add_path(struct monitor *m, struct kvs_slice path)
{
    static const char EVERYBODY[] = "application";
    size_t from = path.len, len = path.len;

    while (from > 0 && path.ptr[from - 1] != '/') {
        from--;
    }
    while (len > from && path.ptr[len - 1] != '.') {
        len--;
    }
    len = len > from ? len - 1 : path.len;
    if (len - from >= sizeof EVERYBODY - 1 &&
        memcmp(path.ptr + from, EVERYBODY, sizeof EVERYBODY - 1) == 0) {
        add_name(m, kvs_slice_str("*"));
        return;
    }
    for (size_t end = len; end > from; end--) {
        if (end == len || path.ptr[end] == '-') {
            add_name(m, kvs_slice(path.ptr + from, end - from));
        }
    }
}

/* Collects paths below a value. If is_path is set, strings are paths. Recursion is limited. */
static int collect(struct monitor *m, struct kvs_json_reader *r, int is_path, uint32_t depth)
{
    static const char *const PATHS[] = {"path", "added", "removed", "modified"};
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;
    int more = 0, rc = depth > DEPTH_MAX ? -1 : kvs_json_read(r, &v);

    if (rc == 0 && v.type == KVS_JSON_STRING && is_path) {
        add_path(m, v.text);
    }
    while (rc == 0 && v.type == KVS_JSON_ARRAY && (more = kvs_json_element(r, &count)) > 0) {
        rc = collect(m, r, is_path, depth + 1);
    }
    while (rc == 0 && v.type == KVS_JSON_OBJECT && (more = kvs_json_member(r, &count, &name)) > 0) {
        int wanted = 0;

        for (size_t i = 0; i < KVS_ARRAY_COUNT(PATHS); i++) {
            wanted |= kvs_slice_eq_str(name, PATHS[i]);
        }
        if (wanted || kvs_slice_eq_str(name, "commits")) {
            rc = collect(m, r, wanted, depth + 1);
        } else {
            struct kvs_json_value other;

            rc = kvs_json_read(r, &other) == 0 ? kvs_json_skip(r, &other) : -1;
        }
    }
    return rc != 0 || more < 0 ? -1 : 0;
}

/* Collects the paths in a form: path=a&path=b */
static void collect_form(struct monitor *m, struct kvs_slice form)
{
    const char *p = form.ptr, *end = p + form.len;

    while (p < end) {
        const char *stop = memchr(p, '&', (size_t)(end - p));
        size_t n = (size_t)((stop == NULL ? end : stop) - p), len = 0;
        char *text = n < 5 ? NULL : kvs_arena_alloc(&m->req->arena, n);

        if (text != NULL && memcmp(p, "path=", 5) == 0 &&
            kvs_percent_decode(kvs_slice(p + 5, n - 5), 1, text, n, &len) == 0 &&
            kvs_utf8_valid(kvs_slice(text, len))) {
            add_path(m, kvs_slice(text, len));
        }
        p += n + 1;
    }
}

/* Returns 0, KVS_EINVAL or KVS_ENOMEM. */
static int read_body(struct monitor *m)
{
    struct kvs_json_reader r;
    int rc = 0;

    if (m->req->content_type.len > 0 && m->req->body.len > 0 && m->req->body.ptr[0] != '{') {
        collect_form(m, m->req->body);
    } else {
        kvs_json_begin(&r, m->req->body, &m->req->arena);
        rc = collect(m, &r, 0, 0) == 0 ? 0 : KVS_EINVAL;
    }
    if (rc == 0 && m->names.len == 0) {
        add_name(m, kvs_slice_str("*"));
    }
    return m->names.failed ? KVS_ENOMEM : rc;
}

void on_spring_monitor(void *arg, struct kvs_request *req)
{
    struct config *self = arg;
    struct monitor m = {.self = self, .req = req};
    const char *answer = NULL;
    int rc;

    kvs_buf_init(&m.names, self->host, &config_memory);
    rc = read_body(&m);
    if (rc == 0) {
        answer = kvs_arena_printf(&req->arena, "[%.*s]", (int)m.names.len, m.names.ptr);
    }
    kvs_buf_fini(&m.names);
    if (answer != NULL) {
        ask_refresh(self, req, answer);
        return;
    }
    if (rc == KVS_EINVAL) {
        kvs_refuse(req, 400, "malformed",
                   "expected {\"path\": \"NAME.yml\"}, or a push with commits");
    } else {
        kvs_no_memory(req);
    }
    kvs_complete(self->host, req);
}
