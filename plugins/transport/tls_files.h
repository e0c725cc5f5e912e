/* SPDX-License-Identifier: MIT
 *
 * The certificates of a transport: loads their PEM files for GnuTLS, and again on SIGHUP. Error
 * messages name the option and the file that has to be corrected. */
#ifndef TRANSPORT_TLS_FILES_H
#define TRANSPORT_TLS_FILES_H

#include <gnutls/gnutls.h>

#include "kvs/host.h"

/* The options tls.*; "" means that one is not set. */
struct tls_files {
    const char *certificate, *key, *client_ca, *peer_ca;
};

/* What was loaded together. Both present the certificate. `server` trusts client_ca, and `client`
 * trusts peer_ca or, without one, client_ca. */
struct tls_credentials {
    struct tls_credentials *older;
    gnutls_certificate_credentials_t server, client;
};

/* Old credentials are kept until the end, because sessions may use them; renewals are rare. */
struct tls_store {
    const struct kvs_host *host;
    const char *transport; /* for metrics */
    const struct tls_files *files;
    _Atomic(struct tls_credentials *) current;
};

/* Checks that the options are set together, and that the files can be loaded. */
int tls_files_check(const struct tls_files *files, struct kvs_error *err);

/* Loads the files, and shows in a metric when they expire. After an error, the previous credentials
 * stay in use. On the main thread. */
int tls_store_load(struct tls_store *store, struct kvs_error *err);
const struct tls_credentials *tls_store_current(struct tls_store *store); /* on any thread */
void tls_store_fini(struct tls_store *store);

#endif
