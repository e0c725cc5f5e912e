/* SPDX-License-Identifier: MIT
 *
 * A server that may miss changes of the metadata asks the storage servers in turn for newer API
 * tokens, so that a deleted one ends there, too. One question is open at a time. */
#ifndef KVS_SERVICE_TOKEN_QUESTION_H
#define KVS_SERVICE_TOKEN_QUESTION_H

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "kvs/call.h"
#include "kvs/support.h"

#define TOKEN_QUESTION_EVERY_NS UINT64_C(500000000)
#define TOKEN_QUESTION_MS       1000u

struct token_question {
    struct kvs_call call; /* cb is NULL if there is none */
    struct kvs_call_arg arg;
    char after[24], peer[128];
    uint64_t asked_ns;
    uint32_t count; /* of turns; the caller chooses the server by it */
};

static inline uint64_t tokens_version_of(const json_t *root)
{
    return (uint64_t)json_integer_value(json_object_get(root, "tokens_version"));
}

static inline int token_question_is_due(const struct token_question *q, uint64_t now_ns)
{
    return q->call.cb == NULL && now_ns - q->asked_ns >= TOKEN_QUESTION_EVERY_NS;
}

/* `cb` has to call token_answer_read. */
static inline void token_question_send(struct token_question *q, const struct kvs_host *host,
                                       const char *peer, uint64_t known_version,
                                       void (*cb)(struct kvs_call *call, int rc))
{
    (void)snprintf(q->peer, sizeof q->peer, "%s", peer);
    (void)snprintf(q->after, sizeof q->after, "%" PRIu64, known_version);
    q->arg = (struct kvs_call_arg){"after", kvs_slice_str(q->after)};
    q->asked_ns = kvs_mono_ns(host);
    q->call = (struct kvs_call){.peer = q->peer,
                                .method = "storage.tokens",
                                .args = &q->arg,
                                .arg_count = 1,
                                .timeout_ms = TOKEN_QUESTION_MS,
                                .cb = cb};
    if (host->call(host->ctx, &q->call, NULL) != 0) {
        q->call.cb = NULL;
    }
}

/* Returns a new object with tokens and tokens_version, or NULL if the server has no newer ones.
 * The versions of another cluster, which may have the address by now, do not compare. */
static inline json_t *token_answer_read(struct token_question *q, int rc, const char *cluster_id)
{
    const struct kvs_slice text = q->call.reply;
    json_t *root =
        rc != 0 || q->call.status != 200 ? NULL : json_loadb(text.ptr, text.len, 0, NULL);
    const char *theirs = json_string_value(json_object_get(root, "cluster_id"));

    q->call.cb = NULL;
    if (theirs == NULL || strcmp(theirs, cluster_id) != 0 ||
        !json_is_string(json_object_get(root, "tokens"))) {
        json_decref(root);
        return NULL;
    }
    return root;
}

#endif
