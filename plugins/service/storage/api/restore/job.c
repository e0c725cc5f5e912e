/* SPDX-License-Identifier: MIT
 *
 * This server as the caller of a restore; see restore.h. It knows the size of the backup in advance
 * only if that comes in one piece, and in a dry run, which asks last. */
#include "api/restore/restore.h"

#define ALIVE_NS    UINT64_C(15000000000) /* B5 */
#define NOT_SCANNED "it is not known yet whether its unique indexes have duplicates"

/* A lack of room has the status of a write, whenever it is noticed. */
static void refusal_copy(struct load *l)
{
    struct kvs_problem_seen p;

    l->req->response.header_count = 0;
    if (retried_refused_as(&l->e, "memory_limit") || retried_refused_as(&l->e, "no_space")) {
        kvs_problem_read(l->e.call.reply, &p);
        kvs_problem(l->req, &(struct kvs_problem){.status = 507, .code = p.code},
                    "%s. Nothing was restored", p.detail);
    } else {
        retried_refuse(&l->e, l->req);
    }
}

/* All calls here may be repeated. Returns whether this one is. */
static int is_repeated(struct retried_call *e)
{
    return (e->call.status == 0 || e->call.status == 504) && e->in_doubt && retried_again(e);
}

/* ---- the beginning --------------------------------------------------------------------------- */

static void on_begun(struct retried_call *e)
{
    struct load *l = (struct load *)e;
    json_t *o, *warnings;

    if (e->call.status != 200 && e->call.status != 201) {
        if (!is_repeated(e)) {
            refusal_copy(l);
            load_complete(l);
        }
        return;
    }
    o = json_loadb(e->call.reply.ptr, e->call.reply.len, 0, NULL);
    warnings = json_object_get(o, "warnings");
    l->told = json_pack("{s:O*, s:O*, s:O*}", "keep_as", json_object_get(o, "keep_as"),
                        "memory_bytes", l->is_dry ? json_object_get(o, "memory_bytes") : NULL,
                        "warnings", json_array_size(warnings) > 0 ? warnings : NULL);
    l->copy = json_incref(json_object_get(o, "table"));
    load_made(l, o);
    json_decref(o);
    l->only_checks = e->call.status == 200; /* B6 */
    l->heard_ns = kvs_mono_ns(e->svc->host);
    if (l->is_dry) {
        load_succeed(l);
    } else {
        load_run(l);
    }
}

static json_t *text_given(const struct load *l, uint32_t arg)
{
    struct kvs_slice text = kvs_arg(l->req, arg);

    return kvs_arg_given(l->req, arg) ? json_stringn(text.ptr, text.len) : NULL;
}

static void ask_to_begin(struct load *l)
{
    const struct kvs_request *req = l->req;

    load_send(l, "restores.begin",
              json_pack("{s:b, s:O, s:O*, s:o*, s:s, s:I, s:I, s:o*, s:o*}", "once", 1, "table",
                        json_object_get(l->head, "table"), "leader_epoch",
                        json_object_get(l->head, "leader_epoch"), "content",
                        req->body_more ? NULL : inventory_json(&l->content), "existing",
                        req->args[RESTORE_REPLACE].u != 0 ? "replace" : "refuse", "partitions",
                        (json_int_t)req->args[RESTORE_PARTITIONS].u, "replication_factor",
                        (json_int_t)req->args[RESTORE_REPLICAS].u, "seed",
                        text_given(l, RESTORE_SEED), "source", text_given(l, RESTORE_SOURCE)),
              on_begun);
}

void job_begin(struct load *l)
{
    if (l->is_dry) {
        load_run(l);
        return;
    }
    inventory_add(&l->content, kvs_slice(l->in.ptr + l->seen, l->in.len - l->seen),
                  kvs_now_ms(l->e.svc->host));
    ask_to_begin(l);
}

/* If the restore has ended, the next batch fails. */
static void on_heard(struct retried_call *e)
{
    load_run((struct load *)e);
}

void job_go_on(struct load *l)
{
    if (l->made && kvs_mono_ns(l->e.svc->host) - l->heard_ns > ALIVE_NS) {
        l->heard_ns = kvs_mono_ns(l->e.svc->host);
        load_call(l, "restores.get", kvs_slice(NULL, 0), on_heard);
    } else {
        load_run(l);
    }
}

/* ---- the end --------------------------------------------------------------------------------- */

/* If the cluster has ended the restore, it tells why. A copy that is left times out. */
static void on_canceled(struct retried_call *e)
{
    struct load *l = (struct load *)e;

    if (e->call.status == 409 && l->req->response.status == 404) {
        refusal_copy(l);
    }
    load_complete(l);
}

void job_cancel(struct load *l)
{
    if (l->only_checks) {
        load_complete(l);
    } else {
        load_call(l, "restores.cancel", kvs_slice(NULL, 0), on_canceled);
    }
}

static void restored_refuse(struct load *l, const char *code, const char *why)
{
    l->req->response.header_count = 0;
    kvs_problem(l->req,
                &(struct kvs_problem){.status = 409, .code = code, .outcome = KVS_OUTCOME_APPLIED},
                "the table '%s' was restored with all its items, but %s. See `duplicates` in GET "
                "/v1/tables/%s",
                l->name, why, l->name);
    load_complete(l);
}

static void on_scanning(struct retried_call *e);

/* U19: responds once the unique indexes of the restored table have been scanned. */
static void scan_await(struct load *l)
{
    json_t *o = json_loadb(l->e.call.reply.ptr, l->e.call.reply.len, 0, NULL);
    json_t *table = json_object_get(o, "table");
    const char *index, *reason;

    if (json_object_get(table, "scan") != NULL) {
        if (l->e.done != on_scanning) {
            load_call(l, "restores.get", kvs_slice(NULL, 0), on_scanning);
        } else if (!retried_again(&l->e)) {
            restored_refuse(l, "conflict", NOT_SCANNED);
        }
    } else if (json_unpack(table, "{s:[{s:s, s:s}]}", "duplicates", "index", &index, "reason",
                           &reason) == 0) {
        restored_refuse(
            l, "duplicate",
            kvs_arena_xprintf(&l->req->arena, "in the unique index '%s', %s", index, reason));
    } else {
        load_succeed(l);
    }
    json_decref(o);
}

static void on_scanning(struct retried_call *e)
{
    struct load *l = (struct load *)e;

    if (e->call.status == 200) {
        scan_await(l);
    } else {
        restored_refuse(l, "conflict", NOT_SCANNED);
    }
}

static void on_finished(struct retried_call *e)
{
    struct load *l = (struct load *)e;
    json_t *o;

    if (e->call.status == 200) {
        o = json_loadb(e->call.reply.ptr, e->call.reply.len, 0, NULL);
        (void)json_object_del(l->told, "keep_as");
        (void)json_object_set(l->told, "keep_as", json_object_get(o, "keep_as"));
        json_decref(o);
        scan_await(l);
    } else if (!is_repeated(e)) {
        if (e->call.status == 409 || retried_had_no_effect(e)) {
            kvs_effect_none(l->req);
        }
        refusal_copy(l);
        load_complete(l); /* a verified copy is kept */
    }
}

void job_finish(struct load *l)
{
    if (l->is_dry) {
        ask_to_begin(l);
        return;
    }
    kvs_effect_possible(l->req);
    load_send(l, "restores.finish",
              json_pack("{s:O*, s:b}", "keep_as", json_object_get(l->told, "keep_as"), "more",
                        kvs_arg_given(l->req, RESTORE_SOURCE)),
              on_finished);
}
