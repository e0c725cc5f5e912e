/* SPDX-License-Identifier: MIT
 *
 * Judges the certificate chain of a server; see setup.h.
 *
 * A flaw is what GnuTLS refuses, so that the servers would not trust each other. A doubt is what
 * only other libraries refuse. tests/integration/kvsctl/setup/test_chains.py compares both with
 * real clients. */
#include <gnutls/gnutls.h>
#include <gnutls/x509-ext.h>
#include <time.h>

#include "setup/setup.h"

#define CHAIN_MAX      10u
#define RSA_BITS_MIN   2048u
#define CURVE_BITS_MIN 256u

struct certificates {
    gnutls_x509_crt_t *list;
    unsigned count;
};

struct chain {
    struct certificates trusted, sent;
    gnutls_x509_crt_t path[CHAIN_MAX]; /* from the server's, as far as issuers are found */
    unsigned length;
    int is_rooted; /* it ends at a trusted certificate that has issued itself */
};

static int certificates_read(struct kvs_slice text, struct certificates *ret)
{
    gnutls_datum_t pem = {(unsigned char *)(uintptr_t)(text.ptr == NULL ? "" : text.ptr),
                          (unsigned)text.len};
    struct certificates all = {0};
    int rc = gnutls_x509_crt_list_import2(&all.list, &all.count, &pem, GNUTLS_X509_FMT_PEM, 0);

    if (rc >= 0) {
        *ret = all;
    }
    return rc;
}

static void certificates_fini(struct certificates *all)
{
    for (unsigned i = 0; i < all->count; i++) {
        gnutls_x509_crt_deinit(all->list[i]);
    }
    gnutls_free(all->list);
}

static int has_expired(gnutls_x509_crt_t c)
{
    return gnutls_x509_crt_get_expiration_time(c) < time(NULL);
}

static int is_root(gnutls_x509_crt_t c)
{
    return gnutls_x509_crt_check_issuer(c, c) != 0;
}

/* A CA that was renewed may be there twice. */
static gnutls_x509_crt_t issuer_among(struct certificates all, gnutls_x509_crt_t c)
{
    gnutls_x509_crt_t found = NULL;

    for (unsigned i = 0; i < all.count && (found == NULL || has_expired(found)); i++) {
        if (gnutls_x509_crt_check_issuer(c, all.list[i])) {
            found = all.list[i];
        }
    }
    return found;
}

/* Returns a code of GnuTLS. chain_fini is needed in any case. */
static int chain_init(struct chain *chain, struct kvs_slice ca, struct kvs_slice sent)
{
    int rc;

    *chain = (struct chain){0};
    rc = certificates_read(ca, &chain->trusted);
    if (rc < 0) {
        return rc;
    }
    rc = certificates_read(sent, &chain->sent);
    if (rc < 0) {
        return rc;
    }
    for (gnutls_x509_crt_t c = chain->sent.list[0]; c != NULL && chain->length < CHAIN_MAX;) {
        gnutls_x509_crt_t issuer = issuer_among(chain->trusted, c);

        chain->path[chain->length++] = c;
        if (is_root(c)) {
            chain->is_rooted = issuer != NULL;
            break;
        }
        c = issuer != NULL ? issuer : issuer_among(chain->sent, c);
    }
    return 0;
}

static void chain_fini(struct chain *chain)
{
    certificates_fini(&chain->trusted);
    certificates_fini(&chain->sent);
}

/* Continues "the certificate FILE" with something about a link of its path. */
static const char *about(struct ctl *ctl, const struct chain *chain, unsigned i, const char *what)
{
    char name[256] = "";

    if (i == 0) {
        return what;
    }
    if (gnutls_x509_crt_get_dn(chain->path[i], name, &(size_t){sizeof name}) < 0) {
        return textf(ctl, "depends on a CA that %s", what);
    }
    return textf(ctl, "depends on the CA '%s', which %s", shown(ctl, name), what);
}

/* ---- flaws ----------------------------------------------------------------------------------- */

static const struct cause {
    unsigned status;
    const char *text;
} CAUSES[] = {
    {GNUTLS_CERT_SIGNER_NOT_FOUND,
     "was not issued by a CA in ca.pem. If an intermediate CA has issued it, append the "
     "certificate of that CA to this file"},
    {GNUTLS_CERT_INSECURE_ALGORITHM,
     "or one of its CAs is signed with an insecure algorithm, such as SHA-1"},
    {GNUTLS_CERT_UNKNOWN_CRIT_EXTENSIONS,
     "or one of its CAs has a critical extension that kvs does not support"},
    {GNUTLS_CERT_PURPOSE_MISMATCH, "or one of its CAs has an extendedKeyUsage without serverAuth"},
    {GNUTLS_CERT_SIGNER_NOT_CA | GNUTLS_CERT_SIGNER_CONSTRAINTS_FAILURE,
     "breaks a constraint of one of its CAs. Check their nameConstraints against all names of the "
     "certificate, their basicConstraints with the path length, and their keyUsage"},
    {GNUTLS_CERT_SIGNATURE_FAILURE, "or one of its CAs has a signature that kvs cannot verify"},
};

static int chain_verify(const struct chain *chain, unsigned *ret_status)
{
    gnutls_typed_vdata_st purpose = {GNUTLS_DT_KEY_PURPOSE_OID,
                                     (unsigned char *)(uintptr_t)GNUTLS_KP_TLS_WWW_SERVER, 0};
    gnutls_x509_trust_list_t trusted = NULL;
    int rc;

    need_memory(gnutls_x509_trust_list_init(&trusted, 0) == 0);
    rc = gnutls_x509_trust_list_add_cas(trusted, chain->trusted.list, chain->trusted.count, 0);
    if (rc >= 0) {
        rc = gnutls_x509_trust_list_verify_crt2(trusted, chain->sent.list, chain->sent.count,
                                                &purpose, 1, 0, ret_status, NULL);
    }
    gnutls_x509_trust_list_deinit(trusted, 0);
    return rc;
}

static const char *time_flaw(struct ctl *ctl, const struct chain *chain)
{
    for (unsigned i = 0; i < chain->length; i++) {
        if (has_expired(chain->path[i])) {
            return about(ctl, chain, i, "has expired. Renew it, or correct the clock");
        }
        if (gnutls_x509_crt_get_activation_time(chain->path[i]) > time(NULL)) {
            return about(ctl, chain, i, "is not valid yet. Check the clock of this machine");
        }
    }
    return "or one of its CAs has expired, or is not valid yet";
}

static const char *status_flaw(struct ctl *ctl, const struct chain *chain, unsigned status)
{
    if ((status & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED)) != 0) {
        return time_flaw(ctl, chain);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CAUSES); i++) {
        if ((status & CAUSES[i].status) != 0) {
            return CAUSES[i].text;
        }
    }
    return "was not issued for a server by a CA in ca.pem";
}

const char *certificate_flaw(struct ctl *ctl, struct kvs_slice ca, struct kvs_slice sent,
                             const char *name)
{
    const char *flaw = NULL;
    unsigned status = 0;
    struct chain chain;
    int rc = chain_init(&chain, ca, sent);

    if (rc >= 0) {
        rc = chain_verify(&chain, &status);
    }
    if (rc < 0) {
        flaw = textf(ctl, "or ca.pem cannot be read: %s", gnutls_strerror(rc));
    } else if (!gnutls_x509_crt_check_hostname(chain.path[0], name)) {
        flaw = textf(ctl, "is not valid for the name %s", name);
    } else if (status != 0) {
        flaw = status_flaw(ctl, &chain, status);
    }
    chain_fini(&chain);
    return flaw;
}

/* ---- doubts ---------------------------------------------------------------------------------- */

static int lacks_extension(gnutls_x509_crt_t c, const char *oid)
{
    return gnutls_x509_crt_get_extension_by_oid(c, oid, 0, NULL, &(size_t){0}, NULL) ==
           GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE;
}

static int has_short_key(gnutls_x509_crt_t c)
{
    unsigned bits = 0;

    return gnutls_x509_crt_get_pk_algorithm(c, &bits) == GNUTLS_PK_RSA && bits < RSA_BITS_MIN;
}

static int is_not_for_servers(gnutls_x509_crt_t c)
{
    char oid[128];

    if (lacks_extension(c, GNUTLS_X509EXT_OID_EXTENDED_KEY_USAGE)) {
        return 0;
    }
    for (unsigned i = 0;
         gnutls_x509_crt_get_key_purpose_oid(c, i, oid, &(size_t){sizeof oid}, NULL) >= 0; i++) {
        if (strcmp(oid, GNUTLS_KP_TLS_WWW_SERVER) == 0) {
            return 0;
        }
    }
    return 1;
}

static int is_for_others(gnutls_x509_crt_t c)
{
    return is_not_for_servers(c) && !gnutls_x509_crt_check_key_purpose(c, GNUTLS_KP_ANY, 0);
}

static int is_for_anything(gnutls_x509_crt_t c)
{
    return is_not_for_servers(c) && !is_for_others(c);
}

static int lacks_host_names(gnutls_x509_crt_t c)
{
    for (unsigned i = 0;; i++) {
        unsigned type = 0;
        int rc = gnutls_x509_crt_get_subject_alt_name2(c, i, NULL, &(size_t){0}, &type, NULL);

        if (rc < 0 && rc != GNUTLS_E_SHORT_MEMORY_BUFFER) {
            return 1;
        }
        if (type == GNUTLS_SAN_DNSNAME || type == GNUTLS_SAN_IPADDRESS) {
            return 0;
        }
    }
}

static int lacks_subject(gnutls_x509_crt_t c)
{
    unsigned is_critical = 0;
    char oid[128];

    if (gnutls_x509_crt_get_dn_oid(c, 0, oid, &(size_t){sizeof oid}) >= 0) {
        return 0;
    }
    (void)gnutls_x509_crt_get_extension_by_oid(c, GNUTLS_X509EXT_OID_SAN, 0, NULL, &(size_t){0},
                                               &is_critical);
    return !is_critical;
}

static int cannot_sign(gnutls_x509_crt_t c)
{
    unsigned usage = 0;

    return gnutls_x509_crt_get_key_usage(c, &usage, NULL) >= 0 &&
           (usage & GNUTLS_KEY_DIGITAL_SIGNATURE) == 0;
}

static int has_rare_signature(gnutls_x509_crt_t c)
{
    switch (gnutls_x509_crt_get_signature_algorithm(c)) {
    case GNUTLS_SIGN_RSA_SHA256:
    case GNUTLS_SIGN_RSA_SHA384:
    case GNUTLS_SIGN_RSA_SHA512:
    case GNUTLS_SIGN_RSA_PSS_SHA256:
    case GNUTLS_SIGN_RSA_PSS_SHA384:
    case GNUTLS_SIGN_RSA_PSS_SHA512:
    case GNUTLS_SIGN_ECDSA_SHA256:
    case GNUTLS_SIGN_ECDSA_SHA384:
    case GNUTLS_SIGN_ECDSA_SHA512:
    case GNUTLS_SIGN_EDDSA_ED25519:
        return 0;
    default:
        return !is_root(c); /* nobody checks the signature of a root */
    }
}

static int lacks_issuer_id(gnutls_x509_crt_t c)
{
    char id[256];

    return !is_root(c) &&
           gnutls_x509_crt_get_authority_key_id(c, id, &(size_t){sizeof id}, NULL) < 0;
}

static int is_no_ca(gnutls_x509_crt_t c)
{
    return gnutls_x509_crt_get_version(c) >= 3 && gnutls_x509_crt_get_ca_status(c, NULL) <= 0;
}

static int is_informal_ca(gnutls_x509_crt_t c)
{
    unsigned is_critical = 0;

    if (gnutls_x509_crt_get_ca_status(c, &is_critical) <= 0) {
        return 0;
    }
    return !is_critical || lacks_extension(c, GNUTLS_X509EXT_OID_KEY_USAGE) ||
           lacks_extension(c, GNUTLS_X509EXT_OID_SUBJECT_KEY_ID);
}

static int is_usual_name_type(unsigned type)
{
    return type == GNUTLS_SAN_DNSNAME || type == GNUTLS_SAN_IPADDRESS ||
           type == GNUTLS_SAN_RFC822NAME || type == GNUTLS_SAN_URI;
}

static int constrains_rare_names(gnutls_x509_crt_t c)
{
    gnutls_x509_name_constraints_t all = NULL;
    unsigned is_critical = 0, type = 0;
    gnutls_datum_t name;
    int is_rare = 0;

    need_memory(gnutls_x509_name_constraints_init(&all) == 0);
    if (gnutls_x509_crt_get_name_constraints(c, all, 0, &is_critical) == 0) {
        for (unsigned i = 0; gnutls_x509_name_constraints_get_permitted(all, i, &type, &name) == 0;
             i++) {
            is_rare |= !is_usual_name_type(type);
        }
        for (unsigned i = 0; gnutls_x509_name_constraints_get_excluded(all, i, &type, &name) == 0;
             i++) {
            is_rare |= !is_usual_name_type(type);
        }
    }
    gnutls_x509_name_constraints_deinit(all);
    return is_rare && is_critical;
}

static int has_pss_key(gnutls_x509_crt_t c)
{
    return gnutls_x509_crt_get_pk_algorithm(c, NULL) == GNUTLS_PK_RSA_PSS;
}

static int has_ed448_key(gnutls_x509_crt_t c)
{
    return gnutls_x509_crt_get_pk_algorithm(c, NULL) == GNUTLS_PK_EDDSA_ED448;
}

static int has_small_curve(gnutls_x509_crt_t c)
{
    unsigned bits = 0;

    return gnutls_x509_crt_get_pk_algorithm(c, &bits) == GNUTLS_PK_ECDSA && bits < CURVE_BITS_MIN;
}

static int is_netscape_client(gnutls_x509_crt_t c)
{
    const unsigned for_servers = 0x40;
    unsigned char bits[16] = {0}; /* tag, length and unused bits come first */

    return gnutls_x509_crt_get_extension_by_oid(c, "2.16.840.1.113730.1.1", 0, bits,
                                                &(size_t){sizeof bits}, NULL) >= 0 &&
           (bits[3] & for_servers) == 0;
}

static int has_rights_of_ca(gnutls_x509_crt_t c)
{
    unsigned usage = 0, is_ca = 0;
    int path_length = -1;

    (void)gnutls_x509_crt_get_basic_constraints(c, NULL, &is_ca, &path_length);
    (void)gnutls_x509_crt_get_key_usage(c, &usage, NULL);
    return !is_ca && (path_length >= 0 || (usage & GNUTLS_KEY_KEY_CERT_SIGN) != 0);
}

enum { OF_SERVER = 1, OF_CA = 2, OF_ALL = OF_SERVER | OF_CA };

static const struct doubt {
    unsigned scope;
    int (*applies)(gnutls_x509_crt_t c);
    const char *text;
} DOUBTS[] = {
    {OF_ALL, has_short_key,
     "has an RSA key of less than 2048 bits, so Python and other clients with OpenSSL refuse it"},
    {OF_ALL, is_for_others,
     "has an extendedKeyUsage without serverAuth, so Go, Python and other clients with OpenSSL "
     "refuse it"},
    {OF_ALL, is_for_anything,
     "has anyExtendedKeyUsage instead of serverAuth, so Python and other clients with OpenSSL "
     "refuse it"},
    {OF_ALL, has_rare_signature,
     "is signed with a rare algorithm, so Go refuses it, and Java may. Have it signed with RSA or "
     "ECDSA, and SHA-256"},
    {OF_ALL, lacks_issuer_id,
     "lacks an authorityKeyIdentifier with a key id, so Python 3.13 and later refuse it"},
    {OF_ALL, has_pss_key, "has a key that is restricted to RSA-PSS, so Go refuses it"},
    {OF_ALL, has_small_curve, "has a key on a curve of less than 256 bits, so Java refuses it"},
    {OF_SERVER, has_ed448_key,
     "has an Ed448 key, with which Go, Python and other clients with OpenSSL cannot connect"},
    {OF_SERVER, is_netscape_client,
     "has an nsCertType without server, so Java, Python and other clients with OpenSSL refuse it"},
    {OF_SERVER, has_rights_of_ca,
     "is no CA, but has keyCertSign or a path length, so Python 3.13 and later refuse it"},
    {OF_CA, has_expired,
     "has expired in ca.pem, so Python and other clients with OpenSSL refuse it, although the "
     "server sends a newer one. Delete the expired certificate from ca.pem"},
    {OF_SERVER, lacks_host_names,
     "has its name only as the subject, so Go and browsers refuse it. Have it issued with the name "
     "in its subjectAltName"},
    {OF_SERVER, lacks_subject,
     "has neither a subject nor a critical subjectAltName, so Java, and Python 3.13 and later, "
     "refuse it"},
    {OF_SERVER, cannot_sign,
     "has a keyUsage without digitalSignature, so Go 1.22 and later, and all clients that require "
     "TLS 1.3, cannot connect"},
    {OF_CA, is_no_ca,
     "is not marked as a CA in its basicConstraints, so Go, Java, and Python 3.13 and later refuse "
     "it"},
    {OF_CA, is_informal_ca,
     "lacks a keyUsage, a subjectKeyIdentifier or critical basicConstraints, so Python 3.13 and "
     "later refuse it"},
    {OF_CA, constrains_rare_names,
     "has critical nameConstraints for directory names or other rare kinds of names, so Go refuses "
     "it"},
};

json_t *certificate_doubts(struct ctl *ctl, struct kvs_slice ca, struct kvs_slice sent)
{
    json_t *texts = setup_keep(ctl, json_array());
    struct chain chain;

    need_memory(chain_init(&chain, ca, sent) >= 0); /* certificate_flaw has read the same */
    if (!chain.is_rooted) {
        (void)json_array_append_new(
            texts, json_string("does not lead to a root in ca.pem, so HAProxy, Node.js, redis-cli "
                               "and other clients with OpenSSL refuse it. Add the root that has "
                               "issued your intermediate CA to ca.pem"));
    }
    for (unsigned i = 0; i < chain.length; i++) {
        for (const struct doubt *d = DOUBTS; d < DOUBTS + KVS_ARRAY_COUNT(DOUBTS); d++) {
            if ((d->scope & (i == 0 ? OF_SERVER : OF_CA)) != 0 && d->applies(chain.path[i])) {
                (void)json_array_append_new(texts,
                                            json_string_nocheck(about(ctl, &chain, i, d->text)));
            }
        }
    }
    chain_fini(&chain);
    return texts;
}
