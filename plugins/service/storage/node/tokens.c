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
#include "params.h"

struct tokens {
    struct token_question question;
    struct storage *svc;
    json_t *known;       /* the members cluster_id, tokens_version and tokens of a map; or NULL */
    struct kvs_buf held; /* the tokens of the first map */
    uint64_t held_version;
};

void tokens_init(struct storage *s)
{
    s->tokens = kvs_arena_xcalloc(&s->states, sizeof *s->tokens);
    s->tokens->svc = s;
    kvs_buf_init(&s->tokens->held, s->host, &storage_service);
}

void tokens_fini(struct storage *s)
{
    json_decref(s->tokens->known);
    kvs_buf_fini(&s->tokens->held);
}

static const char *text_of(const json_t *root)
{
    const char *text = json_string_value(json_object_get(root, "tokens"));

    return text == NULL ? "" : text;
}

static void tokens_set(struct storage *s, uint64_t version, const char *text)
{
    int rc = kvs_tokens_set(s->host, version, kvs_slice_str(text));
    json_t *newer = rc != 0 || version <= tokens_version_of(s->tokens->known)
                        ? NULL
                        : json_pack("{s:s, s:I, s:s}", "tokens", text, "tokens_version",
                                    (json_int_t)version, "cluster_id", s->cluster_id);

    if (newer != NULL) {
        json_decref(s->tokens->known);
        s->tokens->known = newer;
    }
}

void tokens_take(struct storage *s, const json_t *root)
{
    tokens_set(s, tokens_version_of(root), text_of(root));
}

int tokens_hold(struct storage *s, const json_t *root)
{
    struct tokens *t = s->tokens;

    kvs_buf_fini(&t->held);
    kvs_buf_append(&t->held, text_of(root), strlen(text_of(root)) + 1);
    t->held_version = tokens_version_of(root);
    return t->held.failed ? KVS_ENOMEM : 0;
}

void tokens_admit(struct storage *s)
{
    tokens_set(s, s->tokens->held_version, s->tokens->held.ptr);
    kvs_buf_fini(&s->tokens->held);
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
    char *text = tokens_version_of(s->tokens->known) > req->args[TOKENS_AFTER].u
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
