/* SPDX-License-Identifier: MIT
 *
 * Log lines of the component `audit`: who changed something or tried to. See access.h.
 *
 *   event=tables.alter who=ops role=operator from=10.0.0.1:4711 status=200 table=orders
 *   set.partitions=12 request=..
 *
 * Parameters from the path or query keep their names; members of the body are prefixed with "set.",
 * so that callers cannot forge other pairs of the line. */
#include "access/access.h"
#include "base/mem.h"
#include "kvs/batch.h"
#include "obs/log.h"
#include "sched/sched.h"

#define VALUE_MAX 100u  /* longer values are truncated (bytes) */
#define WHAT_MAX  1000u /* maximum length of the pairs that describe the change (bytes) */

#define RECENT_COUNT      256u /* reasons that are not repeated within a minute */
#define REFUSAL_COUNT_MAX 30u  /* lines in a minute */

int kvs__audit_wants(const struct kvs_request *req)
{
    return (req->method->access == KVS_ACCESS_OPERATOR ||
            req->method->access == KVS_ACCESS_ADMIN) &&
           req->method->verb != KVS_VERB_GET && req->transport != NULL;
}

/* Writes any text as a single word of a log line; at most VALUE_MAX bytes. */
static void put_word(struct kvs_buf *b, struct kvs_slice text)
{
    for (size_t i = 0; i < text.len && i < VALUE_MAX; i++) {
        unsigned char c = (unsigned char)text.ptr[i];
        int is_plain = c > ' ' && c < 0x7f && strchr("'\"\\%", c) == NULL;

        kvs_buf_printf(b, is_plain ? "%c" : "%%%02X", c);
    }
    kvs_buf_append_str(b, text.len > VALUE_MAX ? ".." : "");
}

static void put_pair(struct kvs_buf *b, const char *prefix, struct kvs_slice name,
                     struct kvs_slice value)
{
    if (b->len < WHAT_MAX) {
        kvs_buf_printf(b, " %s", prefix);
        put_word(b, name);
        kvs_buf_append_str(b, "=");
        put_word(b, kvs_address_secret(value).ptr != NULL ? kvs_slice_str("***") : value);
    }
}

/* Writes the members of the body, a JSON object. `id` is logged without the prefix, like parameters
 * of the path. If `name` is the name of a table, it is logged as `table`. */
static void put_body(struct kvs_buf *b, struct kvs_request *req)
{
    int names_table = (req->method->flags & KVS_METHOD_BODY_TABLE) != 0;
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;

    kvs_json_begin(&r, req->body, &req->arena);
    if (kvs_json_read(&r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return;
    }
    while (kvs_json_member(&r, &count, &name) > 0 && kvs_json_read(&r, &v) == 0) {
        static const char *const WORDS[] = {"null", "false", "true"};
        struct kvs_slice value = v.type <= KVS_JSON_TRUE    ? kvs_slice_str(WORDS[v.type])
                                 : v.type >= KVS_JSON_ARRAY ? kvs_slice_str("..")
                                                            : v.text;

        if (names_table && kvs_slice_eq_str(name, KVS__MEMBER_NAME)) {
            put_pair(b, "", kvs_slice_str("table"), value);
        } else {
            put_pair(b, kvs_slice_eq_str(name, KVS__MEMBER_ID) ? "" : "set.", name, value);
        }
        if (kvs_json_skip(&r, &v) != 0) {
            return;
        }
    }
}

struct kvs_slice kvs__audit_table_made(const struct kvs_response *r)
{
    static const char TABLES[] = KVS__TABLES_LOCATION;

    for (uint32_t i = 0; i < r->header_count; i++) {
        const char *value = r->headers[i].value;

        if (strcmp(r->headers[i].name, "Location") == 0 &&
            strncmp(value, TABLES, sizeof TABLES - 1) == 0) {
            return kvs_slice_str(value + sizeof TABLES - 1);
        }
    }
    return kvs_slice(NULL, 0);
}

void kvs__audit(struct kvs_request *req)
{
    const struct kvs_method *m = req->method;
    const char *who = req->caller;
    struct kvs_buf what, name;
    int has_table = 0;

    /* Calls between services of the same process are not made by a user. */
    if (!kvs__audit_wants(req) ||
        (req->access == KVS_ACCESS_PEER && strcmp(req->transport, "local") == 0)) {
        return;
    }
    kvs_buf_init(&what, req->arena.host, &kvs__mem_core);
    for (uint32_t i = 0; i < m->param_count; i++) {
        if (m->params[i].place != KVS_IN_HEADER && kvs_arg_given(req, i)) {
            put_pair(&what, "", kvs_slice_str(m->params[i].name), kvs_arg(req, i));
            has_table |= (kvs__param_flags(&m->params[i]) & KVS_PARAM_TABLE) != 0;
        }
    }
    if (m->body_schema != NULL && req->body.len > 0) {
        put_body(&what, req);
    } else if (!has_table && kvs__audit_table_made(&req->response).ptr != NULL) {
        put_pair(&what, "", kvs_slice_str("table"), kvs__audit_table_made(&req->response));
    }
    kvs_buf_append(&what, "", 1);
    kvs_buf_init(&name, req->arena.host, &kvs__mem_core);
    if (who != NULL && strchr(who, ':') != NULL) { /* a plugin's names may have spaces */
        put_word(&name, kvs_slice_str(who));
        kvs_buf_append(&name, "", 1);
        who = name.failed ? "?" : name.ptr;
    } else if (who == NULL || who[0] == '\0') {
        who = req->access == KVS_ACCESS_PEER ? "cluster" : "anybody";
    }
    KVS__LOG(KVS_LOG_INFO, "audit", m->name, "who=%s role=%s from=%s status=%u%s request=%s", who,
             kvs_role_name(req->access), req->peer == NULL ? req->transport : req->peer,
             req->response.status, what.failed ? "" : what.ptr, req->id);
    kvs_buf_fini(&name);
    kvs_buf_fini(&what);
}

void kvs__audit_refusal(const struct kvs_request *req, const char *reason)
{
    static uint64_t minute, count, recent[RECENT_COUNT]; /* atomic */
    uint64_t now = kvs__mono_ns() / UINT64_C(60000000000), n;
    const char *who = req->caller == NULL || req->caller[0] == '\0' ? "-" : req->caller;
    uint64_t mark = now << 32 | kvs_crc32c(kvs_crc32c(0, who, strlen(who)), reason, strlen(reason));
    struct kvs_buf b;

    if (__atomic_exchange_n(&recent[mark % RECENT_COUNT], mark, __ATOMIC_RELAXED) == mark) {
        return;
    }
    if (__atomic_exchange_n(&minute, now, __ATOMIC_RELAXED) != now) {
        __atomic_store_n(&count, 0, __ATOMIC_RELAXED);
    }
    n = __atomic_add_fetch(&count, 1, __ATOMIC_RELAXED);
    if (n > REFUSAL_COUNT_MAX) {
        return;
    }
    kvs_buf_init(&b, req->arena.host, &kvs__mem_core);
    put_word(&b, kvs_slice_str(who));
    kvs_buf_append_str(&b, " reason='");
    for (; *reason != '\0'; reason++) { /* a name in it must not forge other pairs */
        kvs_buf_append(&b, *reason == '\'' ? "`" : reason, 1);
    }
    KVS__LOG(KVS_LOG_INFO, "access", "caller_refused", "from=%s request=%s who=%.*s'%s",
             req->peer == NULL || req->peer[0] == '\0' ? "local" : req->peer, req->id, (int)b.len,
             b.len > 0 ? b.ptr : "",
             n == REFUSAL_COUNT_MAX ? " effect='no more are logged in this minute'" : "");
    kvs_buf_fini(&b);
}
