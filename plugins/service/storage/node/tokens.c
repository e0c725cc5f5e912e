/* SPDX-License-Identifier: MIT
 *
 * The API tokens of the cluster on a storage server; see node.h. Runs on loop 0.
 *
 * They come with the map. A server that has lost the metadata service still forwards requests, and
 * the leaders trust it. So while it has no lease, it asks the other servers in turn for newer
 * tokens. If none of them has any, as when the quorum is down, it keeps those that it knows.
 *
 * Tokens cannot be taken back. So those of the first map are held until the recovery has shown that
 * it is neither the map of another cluster, nor older than one that this server has seen. */
#include <stdlib.h>

#include "../../token_question.h"
#include "node/session.h"

enum { ARG_AFTER };

struct tokens {
    struct token_question question;
    struct storage *svc;
    json_t *known; /* the members cluster_id, tokens_version and tokens of a map; or NULL */
    json_t *held;  /* the same of the first map */
};

void tokens_init(struct storage *s)
{
    s->tokens = kvs_arena_xcalloc(&s->states, sizeof *s->tokens);
    s->tokens->svc = s;
}

void tokens_fini(struct storage *s)
{
    json_decref(s->tokens->known);
    json_decref(s->tokens->held);
}

static json_t *tokens_of(const json_t *root)
{
    return json_pack("{s:O*, s:O*, s:O*}", "tokens", json_object_get(root, "tokens"),
                     "tokens_version", json_object_get(root, "tokens_version"), "cluster_id",
                     json_object_get(root, "cluster_id"));
}

void tokens_take(struct storage *s, const json_t *root)
{
    const json_t *text = json_object_get(root, "tokens");
    uint64_t version = tokens_version_of(root);
    int rc = kvs_tokens_set(s->host, version,
                            kvs_slice_str(json_is_string(text) ? json_string_value(text) : ""));
    json_t *newer =
        rc != 0 || version <= tokens_version_of(s->tokens->known) ? NULL : tokens_of(root);

    if (newer != NULL) {
        json_decref(s->tokens->known);
        s->tokens->known = newer;
    }
}

int tokens_hold(struct storage *s, const json_t *root)
{
    json_decref(s->tokens->held);
    s->tokens->held = tokens_of(root);
    return s->tokens->held == NULL ? KVS_ENOMEM : 0;
}

void tokens_admit(struct storage *s)
{
    tokens_take(s, s->tokens->held);
}

/* ---- asking ---------------------------------------------------------------------------------- */

static void on_answer(struct kvs_call *call, int rc)
{
    struct tokens *t = KVS_CONTAINER_OF(call, struct tokens, question.call);
    json_t *root = token_answer_read(&t->question, rc, t->svc->cluster_id);

    if (root != NULL && !t->svc->stopped) {
        tokens_take(t->svc, root);
    }
    json_decref(root);
}

void tokens_look(struct storage *s, uint64_t now_ns)
{
    const struct map *m = s->newest;
    struct token_question *q = &s->tokens->question;
    const char *peer;
    uint32_t place;

    if (s->tokens->known == NULL || s->stopped || m->node_count == 0 ||
        now_ns < atomic_load_explicit(&s->lease_until_ns, memory_order_relaxed) ||
        !token_question_is_due(q, now_ns)) {
        return;
    }
    place = q->count % m->node_count;
    peer = node_way(&m->nodes[place], q->count++ / m->node_count);
    if ((int)place != m->me && peer[0] != '\0') {
        token_question_send(q, s->host, peer, tokens_version_of(s->tokens->known), on_answer);
    }
}

/* ---- answering ------------------------------------------------------------------------------- */

static void answer(struct kvs_task *task)
{
    struct kvs_request *req = KVS_CONTAINER_OF(task, struct kvs_request, task);
    struct storage *s = req->service;
    char *text = tokens_version_of(s->tokens->known) > req->args[ARG_AFTER].u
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
