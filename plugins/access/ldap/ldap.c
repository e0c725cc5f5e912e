/* SPDX-License-Identifier: MIT
 *
 * access-ldap: checks names and passwords in a directory.
 *
 * Each sign-in has a connection of its own, always with TLS. It finds the one entry of the name,
 * finds that entry's groups, and binds as it. The caller is named by an attribute of the entry, and
 * not by what was typed, because directories ignore case and spaces. */
#include <ldap.h>
#include <sys/time.h>

#include "kvs/access.h"

#define TIMEOUT_S         4 /* for each step */
#define PASSWORD_SIZE_MAX 1024u
#define GROUP_COUNT_MAX   10000

struct ldap_conf {
    const char *url, *ca_file, *base, *filter, *name_attribute, *bind_dn, *bind_password_file;
    const char *group_base, *group_filter;
};

struct directory {
    const struct kvs_host *host;
    const struct ldap_conf *conf;
};

static const struct kvs_mem_tag memory = {"ldap"};

#define AT(field) offsetof(struct ldap_conf, field)

static const struct kvs_opt OPTS[] = {
    {"url", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 1, 1000, AT(url), NULL,
     "ldaps://HOST, or ldap://HOST for StartTLS. There are no connections without TLS."},
    {"ca_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(ca_file), NULL,
     "CA certificate file for the directory. Default: TLS_CACERT of the system's ldap.conf."},
    {"base", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 1, 1000, AT(base), NULL,
     "The DN below which users are searched."},
    {"filter", KVS_OPT_STR, 0, "(uid=%s)", 1, 1000, AT(filter), NULL,
     "Finds the entry of a user; %s stands for the name that was typed."},
    {"name_attribute", KVS_OPT_STR, 0, "uid", 1, 100, AT(name_attribute), NULL,
     "The attribute of that entry that names the caller in grants and in the audit trail."},
    {"bind_dn", KVS_OPT_STR, 0, NULL, 0, 1000, AT(bind_dn), NULL,
     "The account that searches. Default: searches are anonymous."},
    {"bind_password_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(bind_password_file), NULL,
     "File with the password of bind_dn; read for each sign-in."},
    {"group_base", KVS_OPT_STR, 0, NULL, 0, 1000, AT(group_base), NULL,
     "The DN below which groups are searched. Default: base."},
    {"group_filter", KVS_OPT_STR, 0, "(|(member=%s)(uniqueMember=%s))", 1, 1000, AT(group_filter),
     NULL,
     "Finds the groups of a user; %s stands for the user's DN. Grants name groups by their DN."},
    KVS_OPTS_END,
};

static int outage(struct kvs_error *err, const char *step, int rc)
{
    return kvs_err(err, KVS_EBUSY, "the directory: %s: %s", step, ldap_err2string(rc));
}

/* ---- the connection -------------------------------------------------------------------------- */

static int options_set(LDAP *ld, const struct ldap_conf *conf)
{
    const int version = LDAP_VERSION3, demand = LDAP_OPT_X_TLS_HARD, is_server = 0;
    const int oldest = LDAP_OPT_X_TLS_PROTOCOL_TLS1_2;
    const struct timeval timeout = {TIMEOUT_S, 0};
    char *system_ca = NULL;
    int failed;

    /* A context of its own does not inherit this from ldap.conf. */
    (void)ldap_get_option(NULL, LDAP_OPT_X_TLS_CACERTFILE, &system_ca);
    failed = ldap_set_option(ld, LDAP_OPT_PROTOCOL_VERSION, &version) != 0 ||
             ldap_set_option(ld, LDAP_OPT_REFERRALS, LDAP_OPT_OFF) != 0 ||
             ldap_set_option(ld, LDAP_OPT_RESTART, LDAP_OPT_ON) != 0 ||
             /* Only then does the timeout also limit the handshake. */
             ldap_set_option(ld, LDAP_OPT_CONNECT_ASYNC, LDAP_OPT_ON) != 0 ||
             ldap_set_option(ld, LDAP_OPT_NETWORK_TIMEOUT, &timeout) != 0 ||
             ldap_set_option(ld, LDAP_OPT_TIMEOUT, &timeout) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_REQUIRE_CERT, &demand) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_PROTOCOL_MIN, &oldest) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_CACERTFILE,
                             conf->ca_file[0] != '\0' ? conf->ca_file : system_ca) != 0 ||
             ldap_set_option(ld, LDAP_OPT_X_TLS_NEWCTX, &is_server) != 0;
    ldap_memfree(system_ca);
    return failed;
}

static int bind_as(LDAP *ld, const char *dn, struct kvs_slice password)
{
    struct berval value = {password.len, (char *)(uintptr_t)password.ptr};

    return ldap_sasl_bind_s(ld, dn, LDAP_SASL_SIMPLE, &value, NULL, NULL, NULL);
}

static int password_read(const struct directory *d, char to[PASSWORD_SIZE_MAX], size_t *ret_len,
                         struct kvs_error *err)
{
    const struct kvs_fs *fs = d->host->fs;
    struct kvs_file *file;
    int rc = fs->open(fs->ctx, d->conf->bind_password_file, KVS_FS_READ, &file, err);

    if (rc == 0) {
        rc = fs->read(fs->ctx, file, 0, to, PASSWORD_SIZE_MAX, ret_len, err);
        fs->close(fs->ctx, file);
    }
    while (rc == 0 && *ret_len > 0 && (to[*ret_len - 1] == '\n' || to[*ret_len - 1] == '\r')) {
        --*ret_len;
    }
    return rc;
}

/* The caller closes *ret_ld unless it is NULL, also after an error. */
static int directory_open(const struct directory *d, LDAP **ret_ld, struct kvs_error *err)
{
    const struct ldap_conf *conf = d->conf;
    char password[PASSWORD_SIZE_MAX];
    size_t len = 0;
    int rc;

    if (conf->bind_dn[0] != '\0' && password_read(d, password, &len, err) != 0) {
        (void)kvs_err_wrap(err, "bind_password_file");
        return KVS_EBUSY;
    }
    rc = ldap_initialize(ret_ld, conf->url);
    if (rc != LDAP_SUCCESS) {
        return outage(err, "url", rc);
    }
    if (options_set(*ret_ld, conf)) {
        return kvs_err(err, KVS_EBUSY, "the directory: TLS cannot be set up: check ca_file");
    }
    if (!ldap_is_ldaps_url(conf->url) && (rc = ldap_start_tls_s(*ret_ld, NULL, NULL)) != 0) {
        return outage(err, "StartTLS", rc);
    }
    rc = bind_as(*ret_ld, conf->bind_dn, kvs_slice(password, len));
    return rc == LDAP_SUCCESS ? 0
           : rc == LDAP_SERVER_DOWN
               ? outage(err, "it is down, or its certificate is not trusted", rc)
               : outage(err, "bind_dn", rc);
}

/* ---- searches -------------------------------------------------------------------------------- */

/* Searches with `value` for each %s of the filter. The caller frees *ret, also after an error. */
static int search(const struct directory *d, LDAP *ld, const char *base, const char *filter,
                  const char *value, const char *attribute, int limit, LDAPMessage **ret)
{
    struct berval plain = {strlen(value), (char *)(uintptr_t)value}, escaped = {0, NULL};
    char *attributes[] = {(char *)(uintptr_t)attribute, NULL};
    struct timeval timeout = {TIMEOUT_S, 0};
    struct kvs_buf text;
    int rc = ldap_bv2escaped_filter_value(&plain, &escaped);

    kvs_buf_init(&text, d->host, &memory);
    for (const char *mark; (mark = strstr(filter, "%s")) != NULL; filter = mark + 2) {
        kvs_buf_append(&text, filter, (size_t)(mark - filter));
        kvs_buf_append(&text, escaped.bv_val, escaped.bv_len);
    }
    kvs_buf_append(&text, filter, strlen(filter) + 1);
    rc = rc != 0 || text.failed
             ? LDAP_NO_MEMORY
             : ldap_search_ext_s(ld, base, LDAP_SCOPE_SUBTREE, text.ptr, attributes, 0, NULL, NULL,
                                 &timeout, limit, ret);
    ber_memfree(escaped.bv_val);
    kvs_buf_fini(&text);
    return rc;
}

static int name_take(const struct directory *d, LDAP *ld, LDAPMessage *entry,
                     struct kvs_identity *id, struct kvs_error *err)
{
    struct berval **values = ldap_get_values_len(ld, entry, d->conf->name_attribute);
    int rc = values == NULL || values[0] == NULL
                 ? kvs_err(err, KVS_EBUSY, "the user's entry has no `%s`: check name_attribute",
                           d->conf->name_attribute)
                 : kvs_identity_set_name(id, kvs_slice(values[0]->bv_val, values[0]->bv_len), err);

    ldap_value_free_len(values);
    return rc;
}

/* The caller frees *ret_dn with ldap_memfree, also after an error. */
static int user_find(const struct directory *d, LDAP *ld, const char *name, char **ret_dn,
                     struct kvs_identity *id, struct kvs_error *err)
{
    const struct ldap_conf *conf = d->conf;
    LDAPMessage *found = NULL;
    int rc = search(d, ld, conf->base, conf->filter, name, conf->name_attribute, 2, &found);

    if (rc != LDAP_SUCCESS && rc != LDAP_SIZELIMIT_EXCEEDED) {
        rc = outage(err, "the search for the user", rc);
    } else if (rc == LDAP_SIZELIMIT_EXCEEDED || ldap_count_entries(ld, found) > 1) {
        KVS_LOG(d->host, KVS_LOG_WARN, "name_ambiguous",
                "reason='a name matches several entries, and is refused: check `filter`'");
        rc = kvs_err(err, KVS_EACCES, "several entries have this name");
    } else if (ldap_first_entry(ld, found) == NULL) {
        rc = KVS_ENOTFOUND;
    } else {
        *ret_dn = ldap_get_dn(ld, ldap_first_entry(ld, found));
        rc = *ret_dn == NULL || (*ret_dn)[0] == '\0'
                 ? kvs_err(err, KVS_EBUSY, "the user's entry has no DN")
                 : name_take(d, ld, ldap_first_entry(ld, found), id, err);
    }
    ldap_msgfree(found);
    return rc;
}

/* A part of the groups is not enough: a later grant could match, and give more. */
static int groups_find(const struct directory *d, LDAP *ld, const char *dn, struct kvs_identity *id,
                       struct kvs_error *err)
{
    const struct ldap_conf *conf = d->conf;
    LDAPMessage *found = NULL;
    int rc = search(d, ld, conf->group_base[0] != '\0' ? conf->group_base : conf->base,
                    conf->group_filter, dn, LDAP_NO_ATTRS, GROUP_COUNT_MAX, &found);

    for (LDAPMessage *entry = rc == LDAP_SUCCESS ? ldap_first_entry(ld, found) : NULL;
         entry != NULL; entry = ldap_next_entry(ld, entry)) {
        char *group = ldap_get_dn(ld, entry);

        id->groups.failed |= group == NULL;
        kvs_identity_add_group(id, kvs_slice_str(group == NULL ? "" : group));
        ldap_memfree(group);
    }
    ldap_msgfree(found);
    return rc == LDAP_SUCCESS ? 0 : outage(err, "the search for groups", rc);
}

static int password_check(LDAP *ld, const char *dn, struct kvs_slice password,
                          struct kvs_error *err)
{
    int rc = bind_as(ld, dn, password);

    /* The others are what directories say about accounts that are locked or have no password. */
    if (rc == LDAP_INVALID_CREDENTIALS || rc == LDAP_INAPPROPRIATE_AUTH ||
        rc == LDAP_UNWILLING_TO_PERFORM || rc == LDAP_CONSTRAINT_VIOLATION) {
        return kvs_err(err, KVS_EACCES, "the directory refuses the password");
    }
    return rc == LDAP_SUCCESS ? 0 : outage(err, "the user's bind", rc);
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static int directory_login(void *self, const struct kvs_proof *proof, struct kvs_identity *ret,
                           struct kvs_error *err)
{
    const struct directory *d = self;
    LDAP *ld = NULL;
    char *dn = NULL;
    int rc;

    /* Many directories accept any name with an empty password (RFC 4513, 5.1.2). */
    if (proof->bytes.len == 0 || !kvs_identity_name_ok(kvs_slice_str(proof->name))) {
        return kvs_err(err, KVS_EACCES, "the name or password is malformed");
    }
    rc = directory_open(d, &ld, err);
    rc = rc != 0 ? rc : user_find(d, ld, proof->name, &dn, ret, err);
    if (rc == 0 && dn != NULL) {
        rc = groups_find(d, ld, dn, ret, err);
        rc = rc != 0 ? rc : password_check(ld, dn, proof->bytes, err);
    }
    ldap_memfree(dn);
    if (ld != NULL) {
        (void)ldap_unbind_ext_s(ld, NULL, NULL);
    }
    return rc;
}

static int directory_offers(void *self, uint32_t kind)
{
    (void)self;
    return kind == KVS_PROOF_PASSWORD;
}

static int directory_check(const void *conf, struct kvs_error *err)
{
    const struct ldap_conf *c = conf;

    if ((strncmp(c->url, "ldaps://", 8) != 0 && strncmp(c->url, "ldap://", 7) != 0) ||
        strpbrk(c->url, " ,") != NULL) {
        return kvs_err(err, KVS_EINVAL, "url: expected one URL, such as ldaps://ldap.example.org");
    }
    if (strstr(c->filter, "%s") == NULL) {
        return kvs_err(err, KVS_EINVAL, "filter: must contain %%s, which stands for the name");
    }
    if (strstr(c->group_filter, "%s") == NULL) {
        return kvs_err(err, KVS_EINVAL, "group_filter: must contain %%s, which stands for the DN");
    }
    if (c->bind_password_file[0] != (c->bind_dn[0] != '\0' ? '/' : '\0')) {
        return kvs_err(
            err, KVS_EINVAL,
            "bind_password_file: must be an absolute path, and set together with bind_dn");
    }
    return 0;
}

static int directory_init(const struct kvs_host *host, const void *conf, void **ret_self,
                          struct kvs_error *err)
{
    struct directory *d = kvs_xcalloc(host, &memory, sizeof *d);
    int version;

    (void)err;
    /* The first call initializes the library, which must not happen on two threads at once. */
    (void)ldap_get_option(NULL, LDAP_OPT_PROTOCOL_VERSION, &version);
    *d = (struct directory){host, conf};
    *ret_self = d;
    return 0;
}

static void directory_fini(void *self)
{
    struct directory *d = self;

    kvs_free(d->host, &memory, d, sizeof *d);
}

static const struct kvs_access_ops OPS = {
    .size = sizeof OPS, .login = directory_login, .offers = directory_offers};

KVS_PLUGIN(.kind = KVS_KIND_ACCESS, .caps = KVS_CAP_ANY_THREAD, .name = "ldap", .version = "1.0.0",
           .summary = "checks names and passwords in an LDAP directory", .opts = OPTS,
           .conf_size = sizeof(struct ldap_conf), .ops = &OPS, .check = directory_check,
           .init = directory_init, .fini = directory_fini);
