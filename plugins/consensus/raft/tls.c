/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: TLS with the secret of the cluster; see tls.h. */
#include <errno.h>
#include <gnutls/gnutls.h>
#include <raft.h>
#include <stdio.h>

#include "raft_private.h"
#include "tls.h"

#define PRIORITY "NORMAL:-VERS-ALL:+VERS-TLS1.3:-KX-ALL:+ECDHE-PSK:+DHE-PSK"
#define KEY      "consensus-raft"
/* Label from which the name of the secret is derived. Peers see that name; it reveals nothing about
 * the secret. */
#define KEY_NAME  "consensus-raft name"
#define NAME_SIZE 17u

struct raft_tls {
    const struct kvs_host *host;
    gnutls_session_t session;
    gnutls_psk_client_credentials_t client;
    gnutls_psk_server_credentials_t server;
    const uint8_t *in;
    size_t in_len;
    int is_within_record;
    uint8_t *out;
    size_t out_len, out_cap;
};

/* ---- the key --------------------------------------------------------------------------------- */

static int key_name(const struct kvs_host *host, uint32_t index, char ret_name[NAME_SIZE])
{
    uint8_t bytes[KVS_CLUSTER_KEY_SIZE];
    int rc = host->cluster_key(host->ctx, KEY_NAME, index, bytes);

    for (size_t i = 0; rc == 0 && i < NAME_SIZE / 2; i++) {
        (void)snprintf(ret_name + 2 * i, 3, "%02x", bytes[i]);
    }
    return rc;
}

/* Finds the key for a name that the peer has sent. While the secret is being replaced, members
 * accept the old and the new one. */
static int find_key(gnutls_session_t session, const char *name, gnutls_datum_t *ret_key)
{
    const struct kvs_host *host = ((struct raft_tls *)gnutls_session_get_ptr(session))->host;
    char known[NAME_SIZE];

    for (uint32_t i = 0; key_name(host, i, known) == 0; i++) {
        if (strcmp(known, name) != 0) {
            continue;
        }
        ret_key->size = KVS_CLUSTER_KEY_SIZE;
        ret_key->data = gnutls_malloc(KVS_CLUSTER_KEY_SIZE);
        return ret_key->data == NULL ? -1 : host->cluster_key(host->ctx, KEY, i, ret_key->data);
    }
    return -1;
}

static int show_key(struct raft_tls *t)
{
    uint8_t bytes[KVS_CLUSTER_KEY_SIZE];
    gnutls_datum_t key = {bytes, sizeof bytes};
    char name[NAME_SIZE];

    if (key_name(t->host, 0, name) != 0 || t->host->cluster_key(t->host->ctx, KEY, 0, bytes) != 0 ||
        gnutls_psk_allocate_client_credentials(&t->client) < 0) {
        return -1;
    }
    return gnutls_psk_set_client_credentials(t->client, name, &key, GNUTLS_PSK_KEY_RAW) < 0 ||
           gnutls_credentials_set(t->session, GNUTLS_CRD_PSK, t->client) < 0;
}

static int ask_key(struct raft_tls *t)
{
    if (gnutls_psk_allocate_server_credentials(&t->server) < 0) {
        return -1;
    }
    gnutls_psk_set_server_credentials_function(t->server, find_key);
    return gnutls_credentials_set(t->session, GNUTLS_CRD_PSK, t->server) < 0;
}

/* ---- buffers --------------------------------------------------------------------------------- */

static ssize_t pull(gnutls_transport_ptr_t ptr, void *buf, size_t n)
{
    struct raft_tls *t = ptr;

    if (t->in_len == 0) {
        gnutls_transport_set_errno(t->session, EAGAIN);
        return -1;
    }
    n = n < t->in_len ? n : t->in_len;
    memcpy(buf, t->in, n);
    t->in += n;
    t->in_len -= n;
    return (ssize_t)n;
}

static ssize_t push(gnutls_transport_ptr_t ptr, const void *data, size_t n)
{
    struct raft_tls *t = ptr;

    if (t->out_len + n > t->out_cap) {
        size_t cap = 2 * t->out_cap > t->out_len + n ? 2 * t->out_cap : t->out_len + n;
        uint8_t *out = raft_realloc(t->out, cap);

        if (out == NULL) {
            gnutls_transport_set_errno(t->session, ENOMEM);
            return -1;
        }
        t->out = out;
        t->out_cap = cap;
    }
    memcpy(t->out + t->out_len, data, n);
    t->out_len += n;
    return (ssize_t)n;
}

uint8_t *raft_tls_take(struct raft_tls *t, size_t *ret_len)
{
    uint8_t *out = t->out_len == 0 ? NULL : t->out;

    if (out != NULL) {
        *ret_len = t->out_len;
        t->out = NULL;
        t->out_len = t->out_cap = 0;
    }
    return out;
}

/* ---- life cycle ------------------------------------------------------------------------------ */

int raft_tls_new(const struct kvs_host *host, uint32_t inbound, struct raft_tls **ret_tls)
{
    struct raft_tls *t;
    char name[NAME_SIZE];

    *ret_tls = NULL;
    if (key_name(host, 0, name) != 0) {
        return 0;
    }
    t = kvs_calloc(host, &raft_memory, sizeof *t);
    if (t == NULL) {
        return KVS_ENOMEM;
    }
    t->host = host;
    if (gnutls_init(&t->session, (inbound ? GNUTLS_SERVER : GNUTLS_CLIENT) | GNUTLS_NONBLOCK |
                                     GNUTLS_NO_TICKETS) < 0 ||
        gnutls_priority_set_direct(t->session, PRIORITY, NULL) < 0 ||
        (inbound ? ask_key(t) : show_key(t)) != 0) {
        raft_tls_free(t);
        return KVS_ENOMEM;
    }
    gnutls_session_set_ptr(t->session, t);
    gnutls_transport_set_ptr(t->session, t);
    gnutls_transport_set_pull_function(t->session, pull);
    gnutls_transport_set_push_function(t->session, push);
    *ret_tls = t;
    return 0;
}

void raft_tls_free(struct raft_tls *t)
{
    if (t == NULL) {
        return;
    }
    if (t->session != NULL) {
        gnutls_deinit(t->session);
    }
    if (t->client != NULL) {
        gnutls_psk_free_client_credentials(t->client);
    }
    if (t->server != NULL) {
        gnutls_psk_free_server_credentials(t->server);
    }
    raft_free(t->out);
    kvs_free(t->host, &raft_memory, t, sizeof *t);
}

/* ---- bytes ----------------------------------------------------------------------------------- */

void raft_tls_give(struct raft_tls *t, const uint8_t *data, size_t n)
{
    t->in = data;
    t->in_len = n;
}

int raft_tls_shake(struct raft_tls *t, char *ret_text, size_t size)
{
    int rc;

    do {
        rc = gnutls_handshake(t->session);
    } while (rc < 0 && rc != GNUTLS_E_AGAIN && !gnutls_error_is_fatal(rc));
    if (rc == GNUTLS_E_AGAIN) {
        return 0;
    }
    if (rc < 0) {
        (void)gnutls_alert_send_appropriate(t->session, rc);
        (void)snprintf(
            ret_text, size,
            "the two servers have different cluster secrets (node.access.cluster_secret_file): %s",
            gnutls_strerror(rc));
        return KVS_EPEER;
    }
    return 1;
}

int raft_tls_read(struct raft_tls *t, uint8_t *buf, size_t size)
{
    ssize_t n;

    t->is_within_record |= t->in_len > 0;
    do {
        n = gnutls_record_recv(t->session, buf, size);
    } while (n < 0 && n != GNUTLS_E_AGAIN && !gnutls_error_is_fatal((int)n));
    if (n > 0) {
        t->is_within_record = 0;
        return (int)n;
    }
    return n == GNUTLS_E_AGAIN ? 0 : KVS_EPEER;
}

int raft_tls_is_within_record(const struct raft_tls *t)
{
    return t->is_within_record;
}

int raft_tls_write(struct raft_tls *t, const uint8_t *data, size_t n)
{
    while (n > 0) {
        ssize_t sent = gnutls_record_send(t->session, data, n);

        if (sent < 0) {
            return sent == GNUTLS_E_PUSH_ERROR ? KVS_ENOMEM : KVS_EPEER;
        }
        data += sent;
        n -= (size_t)sent;
    }
    return 0;
}
