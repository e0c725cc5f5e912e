/* SPDX-License-Identifier: MIT
 *
 * TLS: certificate and key from PEM files, renewed on SIGHUP; client certificates are checked
 * against a configured CA. See rest_private.h.
 *
 * At each handshake, libmicrohttpd asks for the certificate (MHD_OPTION_HTTPS_CERT_CALLBACK), and
 * gets the pair of certificate and key that was loaded last. Old pairs are never freed while the
 * server runs, because handshakes may still use them; renewals are rare, and a pair is small. */
#include <errno.h>
#include <gnutls/abstract.h>
#include <gnutls/gnutls.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "rest_private.h"

#define CHAIN_MAX 8u

struct pair {
    struct pair *older;
    gnutls_pcert_st chain[CHAIN_MAX];
    unsigned chain_len;
    gnutls_privkey_t key;
};

struct tls {
    const struct kvs_host *host;
    const struct rest_conf *conf;
    _Atomic(struct pair *) current;
    char *client_ca; /* PEM text, or NULL */
    struct MHD_OptionItem options[4];
};

/* Explains why a file cannot be loaded. If it cannot be read, GnuTLS does not know the reason, but
 * the system does. */
static const char *why_not(const char *path, int rc)
{
    return rc == GNUTLS_E_FILE_ERROR && access(path, R_OK) != 0 ? strerror(errno)
                                                                : gnutls_strerror(rc);
}

/* Checks that the file contains certificates. Does nothing if no file is configured. */
static int certificates_check(gnutls_certificate_credentials_t creds, const char *option,
                              const char *path, struct kvs_error *err)
{
    int rc = path[0] == '\0'
                 ? 1
                 : gnutls_certificate_set_x509_trust_file(creds, path, GNUTLS_X509_FMT_PEM);

    return rc > 0 ? 0
                  : kvs_err(err, KVS_EINVAL, "%s: '%s': %s", option, path,
                            rc == 0 ? "contains no certificate" : why_not(path, rc));
}

/* Checks that the files contain a certificate, its key, and CAs. The error message names the file
 * that has to be corrected. */
static int files_check(const struct rest_conf *conf, struct kvs_error *err)
{
    gnutls_certificate_credentials_t creds;
    int rc = gnutls_certificate_allocate_credentials(&creds);

    if (rc < 0) {
        return kvs_err(err, KVS_ENOMEM, "tls: %s", gnutls_strerror(rc));
    }
    rc = certificates_check(creds, "tls.certificate", conf->tls_certificate, err);
    if (rc == 0 && conf->tls_certificate[0] != '\0') {
        rc = gnutls_certificate_set_x509_key_file(creds, conf->tls_certificate, conf->tls_key,
                                                  GNUTLS_X509_FMT_PEM);
        rc = rc >= 0 ? 0
                     : kvs_err(err, KVS_EINVAL, "tls.key: '%s', for the certificate '%s': %s",
                               conf->tls_key, conf->tls_certificate, why_not(conf->tls_key, rc));
    }
    rc = rc != 0 ? rc : certificates_check(creds, "tls.client_ca", conf->tls_client_ca, err);
    rc = rc != 0 ? rc : certificates_check(creds, "tls.peer_ca", conf->tls_peer_ca, err);
    gnutls_certificate_free_credentials(creds);
    return rc;
}

int tls_check(const struct rest_conf *conf, struct kvs_error *err)
{
    int rc = tls_options_check(conf->tls_certificate, conf->tls_key, conf->tls_client_ca, err);

    return rc != 0 ? rc : files_check(conf, err);
}

static void pair_free(struct tls *tls, struct pair *p)
{
    while (p != NULL) {
        struct pair *older = p->older;

        for (unsigned i = 0; i < p->chain_len; i++) {
            gnutls_pcert_deinit(&p->chain[i]);
        }
        if (p->key != NULL) {
            gnutls_privkey_deinit(p->key);
        }
        kvs_free(tls->host, &rest_memory, p, sizeof *p);
        p = older;
    }
}

static int pair_load(struct tls *tls, struct pair **ret_pair, struct kvs_error *err)
{
    struct pair *p = kvs_calloc(tls->host, &rest_memory, sizeof *p);
    gnutls_datum_t data = {NULL, 0};
    int rc;

    if (p == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    rc = gnutls_load_file(tls->conf->tls_certificate, &data);
    if (rc == 0) {
        p->chain_len = CHAIN_MAX;
        rc = gnutls_pcert_list_import_x509_raw(p->chain, &p->chain_len, &data, GNUTLS_X509_FMT_PEM,
                                               0);
        p->chain_len = rc < 0 ? 0 : p->chain_len;
        gnutls_free(data.data);
    }
    if (rc < 0) {
        pair_free(tls, p);
        return kvs_err(err, KVS_EIO, "tls.certificate '%s': %s", tls->conf->tls_certificate,
                       gnutls_strerror(rc));
    }
    rc = gnutls_load_file(tls->conf->tls_key, &data);
    if (rc == 0) {
        rc = gnutls_privkey_init(&p->key);
        rc = rc < 0 ? rc
                    : gnutls_privkey_import_x509_raw(p->key, &data, GNUTLS_X509_FMT_PEM, NULL, 0);
        gnutls_free(data.data);
    }
    if (rc < 0) {
        pair_free(tls, p);
        return kvs_err(err, KVS_EIO, "tls.key '%s': %s", tls->conf->tls_key, gnutls_strerror(rc));
    }
    *ret_pair = p;
    return 0;
}

static int give_pair(gnutls_session_t session, const gnutls_datum_t *ca_names, int ca_count,
                     const gnutls_pk_algorithm_t *algorithms, int algorithm_count,
                     gnutls_pcert_st **ret_chain, unsigned int *ret_len, gnutls_privkey_t *ret_key)
{
    struct tls *tls = gnutls_session_get_ptr(session); /* set by tls_begin */
    struct pair *p = atomic_load_explicit(&tls->current, memory_order_acquire);

    (void)ca_names;
    (void)ca_count;
    (void)algorithms;
    (void)algorithm_count;
    *ret_chain = p->chain;
    *ret_len = p->chain_len;
    *ret_key = p->key;
    return 0;
}

static int client_ca_load(struct tls *tls, struct kvs_error *err)
{
    gnutls_datum_t data = {NULL, 0};
    int rc;

    if (tls->conf->tls_client_ca[0] == '\0') {
        return 0;
    }
    rc = gnutls_load_file(tls->conf->tls_client_ca, &data);
    if (rc < 0) {
        return kvs_err(err, KVS_EIO, "tls.client_ca '%s': %s", tls->conf->tls_client_ca,
                       gnutls_strerror(rc));
    }
    tls->client_ca = (char *)data.data; /* GnuTLS has added a NUL */
    return 0;
}

int tls_new(const struct kvs_host *host, const struct rest_conf *conf, struct tls **ret_tls,
            struct kvs_error *err)
{
    struct tls *tls;
    struct pair *pair = NULL;
    size_t n = 0;
    int rc;

    *ret_tls = NULL;
    if (conf->tls_certificate[0] == '\0') {
        return 0;
    }
    tls = kvs_calloc(host, &rest_memory, sizeof *tls);
    if (tls == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    tls->host = host;
    tls->conf = conf;
    rc = client_ca_load(tls, err);
    rc = rc != 0 ? rc : pair_load(tls, &pair, err);
    if (rc != 0) {
        tls_free(tls);
        return rc;
    }
    atomic_store_explicit(&tls->current, pair, memory_order_release);
    {
        int (*callback)(gnutls_session_t, const gnutls_datum_t *, int,
                        const gnutls_pk_algorithm_t *, int, gnutls_pcert_st **, unsigned int *,
                        gnutls_privkey_t *) = give_pair;
        void *as_data;

        memcpy(&as_data, &callback, sizeof as_data);
        tls->options[n++] = (struct MHD_OptionItem){MHD_OPTION_HTTPS_CERT_CALLBACK, 0, as_data};
    }
    if (tls->client_ca != NULL) {
        tls->options[n++] = (struct MHD_OptionItem){MHD_OPTION_HTTPS_MEM_TRUST, 0, tls->client_ca};
    }
    tls->options[n] = (struct MHD_OptionItem){MHD_OPTION_END, 0, NULL};
    *ret_tls = tls;
    return 0;
}

int tls_reload(struct tls *tls, struct kvs_error *err)
{
    struct pair *fresh = NULL;
    int rc = files_check(tls->conf, err);

    rc = rc != 0 ? rc : pair_load(tls, &fresh, err);
    if (rc == 0) {
        fresh->older = atomic_load_explicit(&tls->current, memory_order_relaxed);
        atomic_store_explicit(&tls->current, fresh, memory_order_release);
    }
    return rc;
}

void tls_free(struct tls *tls)
{
    if (tls == NULL) {
        return;
    }
    pair_free(tls, atomic_load_explicit(&tls->current, memory_order_relaxed));
    gnutls_free(tls->client_ca);
    kvs_free(tls->host, &rest_memory, tls, sizeof *tls);
}

const struct MHD_OptionItem *tls_options(struct tls *tls)
{
    return tls->options;
}

static ssize_t push(gnutls_transport_ptr_t to, const void *data, size_t size)
{
    struct connection *c = to;
    ssize_t n = send(c->fd, data, size, MSG_NOSIGNAL);

    c->server->progress |= n > 0;
    return n;
}

static ssize_t pull(gnutls_transport_ptr_t from, void *data, size_t size)
{
    struct connection *c = from;
    ssize_t n = recv(c->fd, data, size, 0);

    c->server->progress |= n > 0;
    return n;
}

static int pull_timeout(gnutls_transport_ptr_t from, unsigned int ms)
{
    const struct connection *c = from;
    struct pollfd fd = {.fd = c->fd, .events = POLLIN};

    return poll(&fd, 1, ms == GNUTLS_INDEFINITE_TIMEOUT ? -1 : (int)ms);
}

/* Stores `tls` as the user pointer of the session. libmicrohttpd itself uses that pointer only for
 * pre-shared keys, which are not supported here. */
void tls_begin(struct tls *tls, struct MHD_Connection *mhd)
{
    gnutls_session_t session = library_session(mhd);

    KVS_ASSERT(tls->host, session != NULL);
    gnutls_session_set_ptr(session, tls);
}

void tls_note_progress(struct connection *c, struct MHD_Connection *mhd)
{
    gnutls_session_t session = library_session(mhd);

    gnutls_transport_set_ptr(session, c);
    gnutls_transport_set_push_function(session, push);
    gnutls_transport_set_pull_function(session, pull);
    gnutls_transport_set_pull_timeout_function(session, pull_timeout);
}

int tls_client_ok(struct tls *tls, struct MHD_Connection *mhd)
{
    gnutls_session_t session = library_session(mhd);
    unsigned status = 1;

    if (tls->client_ca == NULL) {
        return 1;
    }
    return session != NULL && gnutls_certificate_verify_peers2(session, &status) == 0 &&
           status == 0;
}
