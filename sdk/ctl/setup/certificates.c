/* SPDX-License-Identifier: MIT
 *
 * The CA of a folder, and the certificates of its machines; see setup.h. Keys are ECDSA P-256,
 * which every client supports. Static functions return the codes of GnuTLS. */
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <time.h>

#include "setup/setup.h"

#define PEM           GNUTLS_X509_FMT_PEM
#define BACKDATED_S   3600 /* for clocks that are behind */
#define CA_LIFETIME_S (UINT64_C(7305) * 86400)
#define KEY_ID_SIZE   64u

struct identity {
    gnutls_x509_privkey_t key;
    gnutls_x509_crt_t certificate;
};

static gnutls_datum_t datum_of(struct kvs_slice text)
{
    return (gnutls_datum_t){(unsigned char *)(uintptr_t)(text.ptr == NULL ? "" : text.ptr),
                            (unsigned)text.len};
}

static struct kvs_slice datum_keep(struct ctl *ctl, gnutls_datum_t take_text)
{
    const char *text =
        take_text.data == NULL ? "" : textf(ctl, "%.*s", (int)take_text.size, take_text.data);

    gnutls_free(take_text.data);
    return kvs_slice_str(text);
}

const char *random_hex(struct ctl *ctl, size_t byte_count)
{
    char bytes[32];

    need_memory(gnutls_rnd(GNUTLS_RND_KEY, bytes, sizeof bytes) == 0);
    return textf(ctl, "%.*s", (int)(2 * byte_count),
                 sha256_text(ctl, kvs_slice(bytes, sizeof bytes)));
}

static void identity_fini(struct identity *id)
{
    gnutls_x509_privkey_deinit(id->key);
    gnutls_x509_crt_deinit(id->certificate);
}

static void list_free(gnutls_x509_crt_t *list, unsigned count)
{
    for (unsigned i = 0; list != NULL && i < count; i++) {
        gnutls_x509_crt_deinit(list[i]);
    }
    gnutls_free(list);
}

static int is_key_of(gnutls_x509_privkey_t key, gnutls_x509_crt_t certificate)
{
    unsigned char one[KEY_ID_SIZE] = {0}, other[KEY_ID_SIZE] = {0};

    return gnutls_x509_privkey_get_key_id(key, 0, one, &(size_t){sizeof one}) == 0 &&
           gnutls_x509_crt_get_key_id(certificate, 0, other, &(size_t){sizeof other}) == 0 &&
           memcmp(one, other, sizeof one) == 0;
}

static int key_read(struct kvs_slice text, struct identity *id)
{
    gnutls_datum_t pem = datum_of(text);
    int rc = gnutls_x509_privkey_init(&id->key);

    return rc < 0 ? rc : gnutls_x509_privkey_import2(id->key, &pem, PEM, NULL, 0);
}

static int key_make(struct identity *id)
{
    int rc = gnutls_x509_privkey_init(&id->key);

    return rc < 0
               ? rc
               : gnutls_x509_privkey_generate(id->key, GNUTLS_PK_ECDSA,
                                              GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0);
}

static int identity_read(const struct key_pair *pair, struct identity *id)
{
    gnutls_datum_t pem = datum_of(pair->certificate);
    gnutls_x509_crt_t *list = NULL;
    unsigned count = 0;
    int rc = key_read(pair->key, id);

    rc = rc < 0 ? rc : gnutls_x509_crt_list_import2(&list, &count, &pem, PEM, 0);
    for (unsigned i = 0; rc >= 0 && i < count && id->certificate == NULL; i++) {
        if (is_key_of(id->key, list[i])) {
            id->certificate = list[i];
            list[i] = NULL;
        }
    }
    list_free(list, count);
    return rc >= 0 && id->certificate == NULL ? GNUTLS_E_CERTIFICATE_KEY_MISMATCH : rc;
}

/* Fills what the certificates of a CA and of a server have in common. */
static int certificate_begin(struct identity *id, const char *name, uint64_t lifetime_s,
                             unsigned usage)
{
    unsigned char serial[16] = {1}, key_id[KEY_ID_SIZE];
    size_t size = sizeof key_id;
    time_t now = time(NULL);
    int rc = gnutls_x509_crt_init(&id->certificate);
    gnutls_x509_crt_t c = id->certificate;
    unsigned is_ca = (usage & GNUTLS_KEY_KEY_CERT_SIGN) != 0;

    rc = rc < 0 ? rc : gnutls_rnd(GNUTLS_RND_RANDOM, serial + 1, sizeof serial - 1);
    rc = rc < 0 ? rc : gnutls_x509_crt_set_version(c, 3);
    rc = rc < 0 ? rc : gnutls_x509_crt_set_serial(c, serial, sizeof serial);
    rc = rc < 0 ? rc
                : gnutls_x509_crt_set_dn_by_oid(c, GNUTLS_OID_X520_COMMON_NAME, 0, name,
                                                (unsigned)strlen(name));
    rc = rc < 0 ? rc : gnutls_x509_crt_set_key(c, id->key);
    rc = rc < 0 ? rc : gnutls_x509_crt_set_activation_time(c, now - BACKDATED_S);
    rc = rc < 0 ? rc : gnutls_x509_crt_set_expiration_time(c, now + (time_t)lifetime_s);
    rc = rc < 0 ? rc : gnutls_x509_crt_set_basic_constraints(c, is_ca, is_ca ? 0 : -1);
    rc = rc < 0 ? rc : gnutls_x509_crt_set_key_usage(c, usage);
    rc = rc < 0 ? rc : gnutls_x509_crt_get_key_id(c, 0, key_id, &size);
    return rc < 0 ? rc : gnutls_x509_crt_set_subject_key_id(c, key_id, size);
}

static int certificate_end(struct ctl *ctl, const struct identity *id, const struct identity *ca,
                           struct key_pair *ret)
{
    gnutls_datum_t key = {0}, certificate = {0};
    unsigned char key_id[KEY_ID_SIZE];
    size_t size = sizeof key_id;
    int rc = 0;

    if (gnutls_x509_crt_get_subject_key_id(ca->certificate, key_id, &size, NULL) == 0) {
        rc = gnutls_x509_crt_set_authority_key_id(id->certificate, key_id, size);
    }
    rc = rc < 0 ? rc
                : gnutls_x509_crt_sign2(id->certificate, ca->certificate, ca->key,
                                        GNUTLS_DIG_UNKNOWN, 0);
    rc = rc < 0 ? rc : gnutls_x509_crt_export2(id->certificate, PEM, &certificate);
    rc = rc < 0 ? rc
                : gnutls_x509_privkey_export2_pkcs8(id->key, PEM, NULL, GNUTLS_PKCS_PLAIN, &key);
    *ret = (struct key_pair){datum_keep(ctl, key), datum_keep(ctl, certificate)};
    return rc;
}

int authority_make(struct ctl *ctl, const char *name, struct key_pair *ca)
{
    struct identity id = {0};
    int rc = ca->key.ptr == NULL ? key_make(&id) : key_read(ca->key, &id);

    rc = rc < 0 ? rc
                : certificate_begin(&id, name, CA_LIFETIME_S,
                                    GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN);
    rc = rc < 0 ? rc : certificate_end(ctl, &id, &id, ca);
    identity_fini(&id);
    return rc >= 0 || setup_refuse(ctl, "cannot create the CA: %s", gnutls_strerror(rc));
}

static int name_add(gnutls_x509_crt_t c, const char *name)
{
    unsigned char address[16];
    unsigned len = ip_parse(name, address);

    return len > 0 ? gnutls_x509_crt_set_subject_alt_name(c, GNUTLS_SAN_IPADDRESS, address, len,
                                                          GNUTLS_FSAN_APPEND)
                   : gnutls_x509_crt_set_subject_alt_name(
                         c, GNUTLS_SAN_DNSNAME, name, (unsigned)strlen(name), GNUTLS_FSAN_APPEND);
}

static int issue(struct ctl *ctl, const struct identity *ca, const json_t *names,
                 uint64_t lifetime_s, struct key_pair *ret)
{
    struct identity id = {0};
    int rc = key_make(&id);

    rc = rc < 0
             ? rc
             : certificate_begin(&id, text_at(names, 0), lifetime_s, GNUTLS_KEY_DIGITAL_SIGNATURE);
    for (size_t i = 0; rc >= 0 && i < json_array_size(names); i++) {
        rc = name_add(id.certificate, text_at(names, i));
    }
    /* A server also presents it to peers that ask for a client certificate. */
    rc = rc < 0 ? rc
                : gnutls_x509_crt_set_key_purpose_oid(id.certificate, GNUTLS_KP_TLS_WWW_SERVER, 0);
    rc = rc < 0 ? rc
                : gnutls_x509_crt_set_key_purpose_oid(id.certificate, GNUTLS_KP_TLS_WWW_CLIENT, 0);
    rc = rc < 0 ? rc : certificate_end(ctl, &id, ca, ret);
    identity_fini(&id);
    return rc;
}

static int is_current(gnutls_x509_crt_t c, gnutls_x509_crt_t ca, const json_t *names,
                      uint64_t lifetime_s)
{
    time_t issued = gnutls_x509_crt_get_activation_time(c) + BACKDATED_S;
    unsigned count = (unsigned)json_array_size(names), status = 0;
    char further[256];

    for (unsigned i = 0; i < count; i++) {
        if (!gnutls_x509_crt_check_hostname(c, text_at(names, i))) {
            return 0;
        }
    }
    return gnutls_x509_crt_get_subject_alt_name(c, count, further, &(size_t){sizeof further},
                                                NULL) < 0 &&
           gnutls_x509_crt_verify(c, &ca, 1, 0, &status) == 0 && status == 0 &&
           gnutls_x509_crt_get_expiration_time(c) == issued + (time_t)lifetime_s &&
           time(NULL) < issued + (time_t)(lifetime_s / 2);
}

int certificate_renew(struct ctl *ctl, const struct key_pair *ca, const json_t *names,
                      uint64_t lifetime_s, struct key_pair *server)
{
    struct identity issuer = {0}, present = {0};
    int rc = identity_read(ca, &issuer);

    if (rc >= 0 && (identity_read(server, &present) < 0 ||
                    !is_current(present.certificate, issuer.certificate, names, lifetime_s))) {
        rc = issue(ctl, &issuer, names, lifetime_s, server);
    }
    identity_fini(&issuer);
    identity_fini(&present);
    return rc >= 0 || setup_refuse(ctl, "cannot issue a certificate with ca.key and ca.pem: %s",
                                   gnutls_strerror(rc));
}
