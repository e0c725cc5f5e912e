/* SPDX-License-Identifier: MIT
 *
 * The API tokens of the cluster on a storage server; see node.h. Runs on loop 0.
 *
 * They come with the map. A server that has lost the metadata service still forwards requests, and
 * the leaders trust it. So while it has no lease, it asks the other servers in turn for newer
 * tokens. If none of them has any, as when the quorum is down, it keeps those that it knows. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/session.h"

#define ASK_EVERY_NS UINT64_C(500000000)
#define ASK_MS       1000u

enum { ARG_AFTER };

struct tokens {
    struct kvs_call call; /* must be first; cb is NULL if there is none */
    struct storage *svc;
    struct kvs_call_arg arg;
    char after[24], peer[128];
    uint64_t asked_ns;
    uint32_t ask_count;
    json_t *known; /* the members cluster_id, tokens_version and tokens of a map; or NULL */
};

void tokens_init(struct storage *s)
{
    s->tokens = kvs_arena_xcalloc(&s->states, sizeof *s->tokens);
    s->tokens->svc = s;
}

void tokens_fini(struct storage *s)
{
    json_decref(s->tokens->known);
}

static uint64_t version_of(const json_t *root)
{
    return (uint64_t)json_integer_value(json_object_get(root, "tokens_version"));
}

void tokens_take(struct storage *s, const json_t *root)
{
    json_t *text = json_object_get(root, "tokens");
    int rc = kvs_tokens_set(s->host, version_of(root),
                            kvs_slice_str(json_is_string(text) ? json_string_value(text) : ""));
    json_t *newer = rc != 0 || version_of(root) <= version_of(s->tokens->known)
                        ? NULL
                        : json_pack("{s:O, s:O, s:O}", "tokens", text, "tokens_version",
                                    json_object_get(root, "tokens_version"), "cluster_id",
                                    json_object_get(root, "cluster_id"));

    if (newer != NULL) {
        json_decref(s->tokens->known);
        s->tokens->known = newer;
    }
}

/* ---- asking ---------------------------------------------------------------------------------- */

static void on_answer(struct kvs_call *call, int rc)
{
    struct tokens *t = (struct tokens *)call;
    json_t *root = rc != 0 || call->status != 200 || t->svc->stopped
                       ? NULL
                       : json_loadb(call->reply.ptr, call->reply.len, 0, NULL);

    call->cb = NULL;
    /* The versions of another cluster, which may have the address by now, do not compare. */
    if (json_is_string(json_object_get(root, "tokens")) &&
        json_equal(json_object_get(root, "cluster_id"), json_object_get(t->known, "cluster_id"))) {
        tokens_take(t->svc, root);
    }
    json_decref(root);
}

void tokens_look(struct storage *s, uint64_t now_ns)
{
    const struct map *m = s->newest;
    struct tokens *t = s->tokens;
    uint32_t place;

    if (t->known == NULL || t->call.cb != NULL || s->stopped || m->node_count == 0 ||
        now_ns < atomic_load_explicit(&s->lease_until_ns, memory_order_relaxed) ||
        now_ns - t->asked_ns < ASK_EVERY_NS) {
        return;
    }
    place = t->ask_count % m->node_count;
    (void)snprintf(t->peer, sizeof t->peer, "%s",
                   node_way(&m->nodes[place], t->ask_count++ / m->node_count));
    if ((int)place == m->me || t->peer[0] == '\0') {
        return;
    }
    (void)snprintf(t->after, sizeof t->after, "%" PRIu64, version_of(t->known));
    t->arg = (struct kvs_call_arg){"after", kvs_slice_str(t->after)};
    t->asked_ns = now_ns;
    t->call = (struct kvs_call){.peer = t->peer,
                                .method = "storage.tokens",
                                .args = &t->arg,
                                .arg_count = 1,
                                .timeout_ms = ASK_MS,
                                .cb = on_answer};
    if (s->host->call(s->host->ctx, &t->call, NULL) != 0) {
        t->call.cb = NULL;
    }
}

/* ---- answering ------------------------------------------------------------------------------- */

static void answer(struct kvs_task *task)
{
    struct kvs_request *req = KVS_CONTAINER_OF(task, struct kvs_request, task);
    struct storage *s = req->service;
    char *text = version_of(s->tokens->known) > req->args[ARG_AFTER].u
                     ? json_dumps(s->tokens->known, JSON_COMPACT)
                     : NULL;

    kvs_respond(
        req, 200, "application/json",
        kvs_slice_str(text == NULL ? "{}" : kvs_arena_xstrdup(&req->arena, kvs_slice_str(text))));
    free(text);
    kvs_complete(s->host, req);
}

void storage_tokens(void *self, struct kvs_request *req)
{
    run_there(self, 0, &req->task, answer);
}
