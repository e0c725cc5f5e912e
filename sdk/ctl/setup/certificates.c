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

const char *certificate_flaw(struct ctl *ctl, struct kvs_slice ca, struct kvs_slice chain,
                             const char *name)
{
    gnutls_datum_t ca_pem = datum_of(ca), chain_pem = datum_of(chain);
    gnutls_typed_vdata_st purpose = {GNUTLS_DT_KEY_PURPOSE_OID,
                                     datum_of(kvs_slice_str(GNUTLS_KP_TLS_WWW_SERVER)).data, 0};
    gnutls_x509_trust_list_t trusted = NULL;
    gnutls_x509_crt_t *list = NULL;
    unsigned count = 0, status = 0;
    const char *flaw = NULL;
    int rc = gnutls_x509_trust_list_init(&trusted, 0);

    rc = rc < 0 ? rc : gnutls_x509_trust_list_add_trust_mem(trusted, &ca_pem, NULL, PEM, 0, 0);
    rc = rc < 0 ? rc : gnutls_x509_crt_list_import2(&list, &count, &chain_pem, PEM, 0);
    rc = rc < 0 ? rc
                : gnutls_x509_trust_list_verify_crt2(trusted, list, count, &purpose, 1, 0, &status,
                                                     NULL);
    if (rc < 0) {
        flaw = textf(ctl, "or ca.pem cannot be read: %s", gnutls_strerror(rc));
    } else if (!gnutls_x509_crt_check_hostname(list[0], name)) {
        flaw = textf(ctl, "is not valid for the name %s", name);
    } else if ((status & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0) {
        flaw = "or its CA has expired, or is not valid yet: check the clocks, or renew it";
    } else if (status != 0) {
        flaw = "was not issued for a server by a CA in ca.pem";
    }
    list_free(list, count);
    gnutls_x509_trust_list_deinit(trusted, 1);
    return flaw;
}

/* ---- what GnuTLS accepts, and other libraries do not ----------------------------------------- */

#define CHAIN_MAX    10u
#define RSA_BITS_MIN 2048u

struct certificates {
    gnutls_x509_crt_t *list;
    unsigned count;
};

static struct certificates certificates_read(struct kvs_slice text)
{
    gnutls_datum_t pem = datum_of(text);
    struct certificates all = {0};

    if (gnutls_x509_crt_list_import2(&all.list, &all.count, &pem, PEM, 0) < 0) {
        return (struct certificates){0};
    }
    return all;
}

static gnutls_x509_crt_t issuer_among(struct certificates all, gnutls_x509_crt_t c)
{
    for (unsigned i = 0; i < all.count; i++) {
        if (gnutls_x509_crt_check_issuer(c, all.list[i])) {
            return all.list[i];
        }
    }
    return NULL;
}

static int has_extension(gnutls_x509_crt_t c, const char *oid)
{
    return gnutls_x509_crt_get_extension_by_oid(c, oid, 0, NULL, &(size_t){0}, NULL) !=
           GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE;
}

static const char *link_doubt(gnutls_x509_crt_t c, int is_root, int is_ca)
{
    unsigned bits = 0, is_critical = 0;

    if (gnutls_x509_crt_get_pk_algorithm(c, &bits) == GNUTLS_PK_RSA && bits < RSA_BITS_MIN) {
        return "or one of its CAs has an RSA key of less than 2048 bits, which OpenSSL refuses";
    }
    if (!is_ca && !has_extension(c, GNUTLS_X509EXT_OID_SAN)) {
        return "has its name only as the subject, so Go and browsers refuse it. Have it issued "
               "with a subjectAltName";
    }
    if (!is_root && !has_extension(c, GNUTLS_X509EXT_OID_AUTHORITY_KEY_ID)) {
        return "or one of its CAs lacks an authorityKeyIdentifier, so Python 3.13 and later "
               "refuse it";
    }
    (void)gnutls_x509_crt_get_basic_constraints(c, &is_critical, NULL, NULL);
    if (is_ca && (!is_critical || !has_extension(c, GNUTLS_X509EXT_OID_KEY_USAGE))) {
        return "has a CA without keyUsage, or without critical basicConstraints, so Python 3.13 "
               "and later refuse it";
    }
    return NULL;
}

static const char *chain_doubt(struct certificates trusted, struct certificates sent)
{
    gnutls_x509_crt_t c = sent.count == 0 ? NULL : sent.list[0];
    const char *doubt = NULL;

    for (unsigned depth = 0; c != NULL && depth < CHAIN_MAX; depth++) {
        int is_root = gnutls_x509_crt_check_issuer(c, c) != 0;
        gnutls_x509_crt_t issuer = issuer_among(trusted, c);

        doubt = doubt != NULL ? doubt : link_doubt(c, is_root, depth > 0);
        if (is_root && issuer != NULL) {
            return doubt;
        }
        c = issuer != NULL ? issuer : issuer_among(sent, c);
    }
    return "does not lead to a root in ca.pem, so HAProxy, Node.js, redis-cli and other clients "
           "with OpenSSL refuse it. Add the root that has issued your intermediate CA to ca.pem";
}

const char *certificate_doubt(struct kvs_slice ca, struct kvs_slice chain)
{
    struct certificates trusted = certificates_read(ca), sent = certificates_read(chain);
    const char *doubt = chain_doubt(trusted, sent);

    list_free(trusted.list, trusted.count);
    list_free(sent.list, sent.count);
    return doubt;
}
