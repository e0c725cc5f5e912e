/* SPDX-License-Identifier: MIT
 *
 * Asks the host what the credential of a connection may do; see storage.h. */
#include <stdio.h>

#include "storage.h"
#include "table_names.h"

static int covers_all_databases(struct call *call)
{
    for (call->database = 0;
         call->req.tables != NULL && call->database < call->hub->resp->conf->database_count;
         call->database++) {
        params_name_table(call);
        if (!kvs_table_in(call->req.tables, kvs_slice_str(call->table))) {
            return 0;
        }
    }
    return 1;
}

/* A guest may have several grants, and so another role in each database. */
static int is_admin_of_all(struct conn *c)
{
    uint32_t access = KVS_ACCESS_ADMIN;

    for (uint32_t i = 0; i < c->hub->resp->conf->database_count && access == KVS_ACCESS_ADMIN;
         i++) {
        struct call call = {.hub = c->hub, .conn = c, .database = i};
        struct remains remains;

        (void)call_probe(&call, &remains);
        access = call.req.access;
        remains_free(&remains);
    }
    return access == KVS_ACCESS_ADMIN;
}

const char *token_refusal(struct conn *c, struct identity *ret)
{
    struct call call = {.hub = c->hub, .conn = c, .database = c->database};
    struct remains remains;
    int is_known;

    /* A valid token may be for other databases than the selected one. */
    is_known = call_probe(&call, &remains) == 0 ||
               (call.req.response.status == 403 && call.req.access != KVS_ACCESS_NONE &&
                call.req.caller != NULL);
    if (ret != NULL) {
        ret->has_token = call.req.caller != NULL;
        (void)snprintf(ret->name, sizeof ret->name, "%s", ret->has_token ? call.req.caller : "");
        (void)snprintf(ret->reason, sizeof ret->reason, "%s",
                       is_known || call.req.reason == NULL ? "" : call.req.reason);
        ret->is_limited = call.req.tables != NULL;
        ret->has_all = (uint32_t)covers_all_databases(&call);
        ret->is_admin = call.req.access == KVS_ACCESS_ADMIN && ret->has_all;
        if (ret->is_admin && call.req.caller != NULL) {
            ret->is_admin = (uint32_t)is_admin_of_all(c);
        }
    }
    remains_free(&remains);
    if (is_known) {
        return NULL;
    }
    if (call.req.response.status == 503) {
        return "LOADING this server does not know the tokens of its cluster, or the keys of an "
               "issuer, yet";
    }
    if (call.req.response.status == 403 && call.req.caller != NULL) {
        return "NOPERM no grant matches this caller: see node.access.grants";
    }
    return call.req.method == NULL
               ? "ERR this server has no storage service: connect to a storage server"
               : NOT_AUTHORIZED;
}

void token_tables(struct conn *c, struct kvs_buf *b)
{
    struct call call = {.hub = c->hub, .conn = c, .database = c->database};
    struct remains remains;
    int is_admitted;

    is_admitted = call_probe(&call, &remains) == 0;
    kvs_buf_append_str(b, call.req.tables != NULL ? call.req.tables : is_admitted ? "*" : "");
    remains_free(&remains);
}

int lacks_databases(struct conn *c)
{
    struct call home = {.hub = c->hub, .conn = c, .database = 0};
    struct kvs_buf tables;
    int lacks;

    params_name_table(&home);
    conn_buf_init(c, &tables);
    token_tables(c, &tables);
    kvs_buf_u8(&tables, 0);
    lacks = tables.failed || table_is_shared_beyond(kvs_slice_str(home.table), tables.ptr);
    kvs_buf_fini(&tables);
    return lacks;
}

int token_may_read(struct conn *c, uint32_t database)
{
    struct call call = {.hub = c->hub, .conn = c, .database = database};
    struct remains remains;
    int rc;

    rc = call_probe(&call, &remains);
    remains_free(&remains);
    return rc == 0;
}

enum denial token_denial(struct conn *c, uint32_t database, const struct command *command,
                         const struct kvs_slice *argv, uint32_t argc)
{
    struct call call = {.hub = c->hub, .conn = c, .database = database};
    enum denial denial = DENIAL_NONE;
    struct remains remains;

    (void)call_probe(&call, &remains); /* they hold even if it does not cover this database */
    if (call.req.restrictions != NULL) {
        denial = command_denial(call.req.restrictions, command, argv, argc);
    }
    remains_free(&remains);
    return denial;
}
