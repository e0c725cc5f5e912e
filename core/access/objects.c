/* SPDX-License-Identifier: MIT
 *
 * What a request concerns, by the flags of its parameters; see access.h. */
#include "access/access.h"

#define SCOPES (KVS_PARAM_SCOPE | KVS_PARAM_TABLE)

/* The first parameter of the path with one of these flags, or NULL. */
static const struct kvs_arg *path_find(const struct kvs_request *req, uint32_t flags)
{
    for (uint32_t i = 0; i < req->method->param_count; i++) {
        const struct kvs_param *p = &req->method->params[i];

        if (p->place == KVS_IN_PATH &&
            ((p->flags & flags) != 0 || (kvs__param_flags(p) & flags) != 0)) {
            return kvs_arg_at(req, i);
        }
    }
    return NULL;
}

const struct kvs_arg *kvs__request_scope(const struct kvs_request *req)
{
    return path_find(req, SCOPES);
}

struct kvs_slice kvs__request_table(const struct kvs_request *req)
{
    const struct kvs_arg *table = path_find(req, KVS_PARAM_TABLE);

    return table == NULL ? kvs_slice(NULL, 0) : table->text;
}

/* A handler may move the other key to the path's place, but a refused request does not reach it. */
struct kvs_slice kvs__request_key(const struct kvs_request *req)
{
    const struct kvs_arg *key = path_find(req, KVS_PARAM_KEY);

    for (uint32_t i = 0; key != NULL && i < req->method->param_count; i++) {
        const struct kvs_param *p = &req->method->params[i];

        if (p->place != KVS_IN_PATH && kvs_arg_given(req, i) &&
            (kvs__param_flags(p) & KVS_PARAM_KEY) != 0) {
            return kvs_arg(req, i);
        }
    }
    return key == NULL ? kvs_slice(NULL, 0) : key->text;
}

int kvs__scope_check(const struct kvs_method *m, struct kvs_error *err)
{
    uint32_t count = 0, is_declared = 0, is_outside = 0;

    for (uint32_t i = 0; i < m->param_count; i++) {
        const struct kvs_param *p = &m->params[i];

        count += p->place == KVS_IN_PATH && (kvs__param_flags(p) & SCOPES) != 0;
        is_declared |= p->flags & SCOPES;
        is_outside |= p->place != KVS_IN_PATH && (p->flags & SCOPES) != 0;
    }
    if (is_outside || (is_declared && count > 1)) {
        return kvs_err(err, KVS_EINVAL,
                       "method '%s': only one parameter can be its table or scope, and it must be "
                       "in the path",
                       m->name);
    }
    return 0;
}
