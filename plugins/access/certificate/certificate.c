/* SPDX-License-Identifier: MIT
 *
 * access-certificate: names a caller after the certificate that a transport has verified. That is
 * its only URI, as in SPIFFE, or else "cn:" and its common name. */
#include <gnutls/x509.h>
#include <strings.h>

#include "kvs/access.h"

#define CN           "cn:"
#define ALT_NAME_MAX 1024u /* so many are looked at */

/* Returns how many URIs it has, and the last in `name`. One that does not fit has the length 0. */
static uint32_t uris_count(gnutls_x509_crt_t crt, char name[KVS_IDENTITY_NAME_SIZE],
                           size_t *ret_len)
{
    uint32_t count = 0;

    for (unsigned i = 0; i < ALT_NAME_MAX; i++) {
        char text[KVS_IDENTITY_NAME_SIZE];
        size_t len = sizeof text;
        unsigned type = 0;
        int rc = gnutls_x509_crt_get_subject_alt_name2(crt, i, text, &len, &type, NULL);

        if (rc == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE) {
            break;
        }
        if (type == GNUTLS_SAN_URI) {
            *ret_len = rc < 0 ? 0 : len;
            memcpy(name, text, *ret_len);
            count++;
        }
    }
    return count;
}

static int name_find(gnutls_x509_crt_t crt, struct kvs_identity *id, struct kvs_error *err)
{
    char name[KVS_IDENTITY_NAME_SIZE];
    size_t len = 0, second = 0;

    if (uris_count(crt, name, &len) == 1) {
        return len >= strlen(CN) && strncasecmp(name, CN, strlen(CN)) == 0
                   ? kvs_err(err, KVS_EACCES, "the URI of the certificate imitates a common name")
                   : kvs_identity_set_name(id, kvs_slice(name, len), err);
    }
    memcpy(name, CN, sizeof CN);
    len = sizeof name - strlen(CN);
    if (gnutls_x509_crt_get_dn_by_oid(crt, GNUTLS_OID_X520_COMMON_NAME, 0, 0, name + strlen(CN),
                                      &len) < 0 ||
        gnutls_x509_crt_get_dn_by_oid(crt, GNUTLS_OID_X520_COMMON_NAME, 1, 0, NULL, &second) !=
            GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE) {
        return kvs_err(err, KVS_EACCES, "the certificate needs one URI or one common name");
    }
    return kvs_identity_set_name(id, kvs_slice(name, strlen(CN) + len), err);
}

static int certificate_verify(void *self, const struct kvs_proof *proof, struct kvs_identity *ret,
                              struct kvs_error *err)
{
    gnutls_datum_t der = {(unsigned char *)(uintptr_t)proof->bytes.ptr, (unsigned)proof->bytes.len};
    gnutls_x509_crt_t crt;
    time_t end;
    int rc;

    (void)self;
    if (proof->kind != KVS_PROOF_CERTIFICATE) {
        return KVS_ENOTFOUND;
    }
    if (gnutls_x509_crt_init(&crt) < 0) {
        return kvs_err(err, KVS_EBUSY, "out of memory");
    }
    if (gnutls_x509_crt_import(crt, &der, GNUTLS_X509_FMT_DER) < 0 ||
        (end = gnutls_x509_crt_get_expiration_time(crt)) <= 0) {
        rc = kvs_err(err, KVS_EACCES, "the certificate is malformed");
    } else {
        ret->expires_ms = (uint64_t)end * 1000u;
        rc = name_find(crt, ret, err);
    }
    gnutls_x509_crt_deinit(crt);
    return rc;
}

static int certificate_init(const struct kvs_host *host, const void *conf, void **ret_self,
                            struct kvs_error *err)
{
    (void)conf;
    (void)err;
    *ret_self = (void *)(uintptr_t)host; /* it has no state */
    return 0;
}

static void certificate_fini(void *self)
{
    (void)self;
}

static const struct kvs_access_ops OPS = {.size = sizeof OPS, .verify = certificate_verify};

KVS_PLUGIN(.kind = KVS_KIND_ACCESS, .caps = KVS_CAP_ANY_THREAD, .name = "certificate",
           .version = "1.0.0", .summary = "identifies callers by their client certificates",
           .ops = &OPS, .init = certificate_init, .fini = certificate_fini);
