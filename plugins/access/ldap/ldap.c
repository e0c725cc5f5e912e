/* SPDX-License-Identifier: MIT
 *
 * The options of access-ldap, and the steps of a sign-in; see directory.h.
 *
 * Each sign-in has a connection of its own, always with TLS. It finds the one entry of the name,
 * finds that entry's groups, and binds as it. The caller is named by an attribute of the entry, and
 * not by what was typed, because directories ignore case and spaces. */
#include <sys/time.h>

#include "directory.h"
#include "kvs/batch.h"

#define PASSWORD_SIZE_MAX 1024u
#define GROUP_COUNT_MAX   10000
#define MEMBERS_SIZE_MAX  4096u /* the groups of so many bytes of DNs are found with one search */
#define PAUSE_MS_MIN      4000u
#define PAUSE_MS_MAX      1024000u

struct sign_in {
    struct directory *directory;
    const struct kvs_proof *proof;
    struct kvs_identity *identity;
    char bind_password[PASSWORD_SIZE_MAX];
    size_t bind_password_len;
};

static const struct kvs_mem_tag memory = {"ldap"};

#define AT(field) offsetof(struct ldap_conf, field)

static const char *const TLS_VERSIONS[] = {"auto", "1.0", "1.2", NULL};

static const struct kvs_opt OPTS[] = {
    {"url", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 1, 1000, AT(url), NULL,
     "ldaps://HOST, or ldap://HOST for StartTLS; several are separated by spaces. There are no "
     "connections without TLS."},
    {"ca_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(ca_file), NULL,
     "CA certificate file for the directory. Default: TLS_CACERT of the system's ldap.conf."},
    {"min_version", KVS_OPT_ENUM, 0, "1.2", 0, 0, AT(min_version), TLS_VERSIONS,
     "The oldest version of TLS that the directory may use. auto means 1.2."},
    {"base", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 1, 1000, AT(base), NULL,
     "The DN below which users are searched."},
    {"filter", KVS_OPT_STR, 0, "(uid=%s)", 1, 1000, AT(filter), NULL,
     "Finds the entry of a user; %s stands for the name that was typed."},
    {"name_attribute", KVS_OPT_STR, 0, "uid", 1, 100, AT(name_attribute), NULL,
     "The attribute of that entry that names the caller in grants and in the audit log."},
    {"bind_dn", KVS_OPT_STR, 0, NULL, 0, 1000, AT(bind_dn), NULL,
     "The account that searches. Default: searches are anonymous."},
    {"bind_password_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(bind_password_file), NULL,
     "File with the password of bind_dn; read for each sign-in."},
    {"group_base", KVS_OPT_STR, 0, NULL, 0, 1000, AT(group_base), NULL,
     "The DN below which groups are searched. Default: base."},
    {"group_filter", KVS_OPT_STR, 0, "(|(member=%s)(uniqueMember=%s))", 1, 1000, AT(group_filter),
     NULL,
     "Finds the groups of a user; %s stands for the user's DN, and %u for its name. Grants name "
     "groups by their DN."},
    {"group_depth", KVS_OPT_INT, 0, "1", 1, 16, AT(group_depth), NULL,
     "How many levels of groups count. With 2, a user also has the groups of its groups."},
    KVS_OPTS_END,
};

static int outage(struct kvs_error *err, const char *step, int rc)
{
    return kvs_err(err, KVS_EBUSY, "%s: %s", step, ldap_err2string(rc));
}

/* ---- the account that searches --------------------------------------------------------------- */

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
    if (rc == 0 && kvs_text_check(kvs_slice(to, *ret_len), err) != 0) {
        (void)kvs_err_wrap(err, "'%s'", d->conf->bind_password_file);
        return KVS_EFORMAT;
    }
    *ret_len = rc == 0 ? kvs_text_tidy(to, *ret_len) : 0;
    while (rc == 0 && *ret_len > 0 && (to[*ret_len - 1] == '\n' || to[*ret_len - 1] == '\r')) {
        --*ret_len;
    }
    return rc;
}

static uint32_t password_checksum(const struct sign_in *s)
{
    return kvs_crc32c(0, s->bind_password, s->bind_password_len);
}

/* Each sign-in would repeat a password that was changed, and soon lock the account. So that is
 * tried ever more rarely, until its file changes. */
static int is_pausing(const struct sign_in *s)
{
    struct directory *d = s->directory;
    int is_pausing;

    (void)pthread_mutex_lock(&d->lock);
    is_pausing = d->refused_checksum == password_checksum(s) &&
                 directory_now_ms(d) < d->refused_ms + d->pause_ms;
    if (!is_pausing && d->pause_ms > 0) {
        d->pause_ms = d->refused_checksum != password_checksum(s) ? 0
                      : d->pause_ms < PAUSE_MS_MAX                ? d->pause_ms * 4
                                                                  : PAUSE_MS_MAX;
        d->refused_ms = directory_now_ms(d);
    }
    (void)pthread_mutex_unlock(&d->lock);
    return is_pausing;
}

/* Returns KVS_ESTATE if the password is refused, since another server would do the same. */
static int searcher_bind(const struct sign_in *s, LDAP *ld, struct kvs_error *err)
{
    struct directory *d = s->directory;
    int rc = bind_as(ld, d->conf->bind_dn, kvs_slice(s->bind_password, s->bind_password_len));

    if (rc != LDAP_SUCCESS && rc != LDAP_INVALID_CREDENTIALS) {
        return outage(err, "bind_dn", rc);
    }
    (void)pthread_mutex_lock(&d->lock);
    if (rc == LDAP_SUCCESS || d->pause_ms == 0) {
        d->pause_ms = rc == LDAP_SUCCESS ? 0 : PAUSE_MS_MIN;
        d->refused_checksum = password_checksum(s);
        d->refused_ms = directory_now_ms(d);
    }
    (void)pthread_mutex_unlock(&d->lock);
    finding_tell(
        d, "directory_refuses",
        rc == LDAP_SUCCESS
            ? ""
            : "could not sign anyone in: the directory has refused the password of bind_dn",
        "correct bind_password_file, or unlock the account and reload the server. Then sign in");
    return rc == LDAP_SUCCESS ? 0 : KVS_ESTATE;
}

/* ---- searches -------------------------------------------------------------------------------- */

/* Appends the filter with `value` for each %s, and with `user` for each %u unless that is NULL. */
static void filter_put(struct kvs_buf *b, const char *filter, const char *value, const char *user)
{
    int is_bare = filter[0] != '(';

    kvs_buf_append_str(b, is_bare ? "(" : "");
    for (; *filter != '\0'; filter++) {
        const char *text = filter[1] == 's' ? value : filter[1] == 'u' ? user : NULL;
        struct berval escaped = {0, NULL};

        if (filter[0] != '%' || text == NULL) {
            kvs_buf_append(b, filter, 1);
            continue;
        }
        b->failed |= ldap_bv2escaped_filter_value(
                         &(struct berval){strlen(text), (char *)(uintptr_t)text}, &escaped) != 0;
        kvs_buf_append(b, escaped.bv_val, escaped.bv_len);
        ber_memfree(escaped.bv_val);
        filter++;
    }
    kvs_buf_append_str(b, is_bare ? ")" : "");
}

/* `values` each end with NUL; an entry must match the filter with one of them. The caller frees
 * *ret, also after an error. */
static int search(const struct directory *d, LDAP *ld, const char *base, const char *filter,
                  struct kvs_slice values, const char *user, const char *attribute, int limit,
                  LDAPMessage **ret)
{
    char *attributes[] = {(char *)(uintptr_t)attribute, NULL};
    int has_several = values.len > 0 && strlen(values.ptr) + 1 < values.len, rc;
    struct timeval timeout = {TIMEOUT_S, 0};
    struct kvs_buf text;

    kvs_buf_init(&text, d->host, &memory);
    kvs_buf_append_str(&text, has_several ? "(|" : "");
    for (size_t at = 0; at < values.len; at += strlen(values.ptr + at) + 1) {
        filter_put(&text, filter, values.ptr + at, user);
    }
    kvs_buf_append_str(&text, has_several ? ")" : "");
    kvs_buf_append(&text, "", 1);
    rc = text.failed ? LDAP_NO_MEMORY
                     : ldap_search_ext_s(ld, base, LDAP_SCOPE_SUBTREE, text.ptr, attributes, 0,
                                         NULL, NULL, &timeout, limit, ret);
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
    int rc = search(d, ld, conf->base, conf->filter, kvs_slice_str(name), NULL,
                    conf->name_attribute, 2, &found);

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

static int has_group(const struct kvs_buf *groups, size_t len, const char *group)
{
    size_t at = 0;

    while (at < len && strcmp(groups->ptr + at, group) != 0) {
        at += strlen(groups->ptr + at) + 1;
    }
    return at < len;
}

/* A part of the groups is not enough: a later grant could match, and give more. */
static int groups_add(const struct directory *d, LDAP *ld, struct kvs_slice members,
                      struct kvs_identity *id, struct kvs_error *err)
{
    const struct ldap_conf *conf = d->conf;
    LDAPMessage *found = NULL;
    int rc = search(d, ld, conf->group_base[0] != '\0' ? conf->group_base : conf->base,
                    conf->group_filter, members, id->name, LDAP_NO_ATTRS, GROUP_COUNT_MAX, &found);
    size_t known_len = id->groups.len;

    for (LDAPMessage *entry = rc == LDAP_SUCCESS ? ldap_first_entry(ld, found) : NULL;
         entry != NULL; entry = ldap_next_entry(ld, entry)) {
        char *group = ldap_get_dn(ld, entry);

        id->groups.failed |= group == NULL;
        if (group != NULL && !has_group(&id->groups, known_len, group)) {
            kvs_identity_add_group(id, kvs_slice_str(group));
        }
        ldap_memfree(group);
    }
    ldap_msgfree(found);
    return rc == LDAP_SUCCESS ? 0 : outage(err, "the search for groups", rc);
}

/* One level after the other. Each group is added once, so cycles end. */
static int groups_find(const struct directory *d, LDAP *ld, const char *dn, struct kvs_identity *id,
                       struct kvs_error *err)
{
    int rc = groups_add(d, ld, kvs_slice_str(dn), id, err);
    size_t at = 0;

    for (int64_t depth = 1; depth < d->conf->group_depth; depth++) {
        for (size_t end = id->groups.len; rc == 0 && at < end && !id->groups.failed;) {
            size_t begin = at;

            while (at < end && at - begin < MEMBERS_SIZE_MAX) {
                at += strlen(id->groups.ptr + at) + 1;
            }
            rc = groups_add(d, ld, kvs_slice(id->groups.ptr + begin, at - begin), id, err);
        }
    }
    return rc;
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

static int sign_in_at(void *arg, LDAP *ld, struct kvs_error *err)
{
    const struct sign_in *s = arg;
    int rc = searcher_bind(s, ld, err);
    char *dn = NULL;

    kvs_buf_clear(&s->identity->groups); /* those of a server that has failed */
    rc = rc != 0 ? rc : user_find(s->directory, ld, s->proof->name, &dn, s->identity, err);
    if (rc == 0 && dn != NULL) {
        rc = groups_find(s->directory, ld, dn, s->identity, err);
        rc = rc != 0 ? rc : password_check(ld, dn, s->proof->bytes, err);
    }
    ldap_memfree(dn);
    return rc;
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static int directory_login(void *self, const struct kvs_proof *proof, struct kvs_identity *ret,
                           struct kvs_error *err)
{
    struct directory *d = self;
    struct sign_in s = {.directory = d, .proof = proof, .identity = ret};
    int rc;

    /* Many directories accept any name with an empty password (RFC 4513, 5.1.2). */
    if (proof->bytes.len == 0 || !kvs_identity_name_ok(kvs_slice_str(proof->name))) {
        return kvs_err(err, KVS_EACCES, "the name or password is malformed");
    }
    if (d->conf->bind_dn[0] != '\0' &&
        password_read(d, s.bind_password, &s.bind_password_len, err) != 0) {
        (void)kvs_err_wrap(err, "bind_password_file");
        return KVS_EBUSY;
    }
    rc = is_pausing(&s) ? KVS_ESTATE : servers_use(d, sign_in_at, &s, err);
    return rc != KVS_ESTATE
               ? rc
               : kvs_err(err, KVS_EBUSY, "the directory refuses the password of bind_dn");
}

static int directory_offers(void *self, uint32_t kind)
{
    (void)self;
    return kind == KVS_PROOF_PASSWORD;
}

static int directory_check(const void *conf, struct kvs_error *err)
{
    const struct ldap_conf *c = conf;

    if (servers_check(c->url, err) != 0) {
        return KVS_EINVAL;
    }
    if (strstr(c->filter, "%s") == NULL) {
        return kvs_err(err, KVS_EINVAL, "filter: must contain %%s, which stands for the name");
    }
    if (strstr(c->group_filter, "%s") == NULL && strstr(c->group_filter, "%u") == NULL) {
        return kvs_err(err, KVS_EINVAL,
                       "group_filter: must contain %%s for the DN, or %%u for the name");
    }
    if (c->bind_password_file[0] != (c->bind_dn[0] != '\0' ? '/' : '\0')) {
        return kvs_err(
            err, KVS_EINVAL,
            "bind_password_file: must be an absolute path, and set together with bind_dn");
    }
    return 0;
}

static void directory_fini(void *self)
{
    struct directory *d = self;

    if (d->queue != NULL) {
        d->host->queue_free(d->host->ctx, d->queue);
    }
    (void)pthread_mutex_destroy(&d->lock);
    kvs_free(d->host, &memory, d, sizeof *d);
}

static int directory_init(const struct kvs_host *host, const void *conf, void **ret_self,
                          struct kvs_error *err)
{
    struct directory *d = kvs_xcalloc(host, &memory, sizeof *d);
    int version, rc;

    /* The first call initializes the library, which must not happen on two threads at once. */
    (void)ldap_get_option(NULL, LDAP_OPT_PROTOCOL_VERSION, &version);
    d->host = host;
    d->conf = conf;
    (void)pthread_mutex_init(&d->lock, NULL);
    rc = host->queue_new(host->ctx, "ldap", 0, &d->queue, err);
    if (rc != 0) {
        directory_fini(d);
        return rc;
    }
    *ret_self = d;
    return 0;
}

static int directory_reload(void *self, const void *conf, struct kvs_error *err)
{
    struct directory *d = self;

    (void)conf;
    (void)err;
    (void)pthread_mutex_lock(&d->lock);
    d->pause_ms = 0;
    (void)pthread_mutex_unlock(&d->lock);
    return 0;
}

static const struct kvs_access_ops OPS = {
    .size = sizeof OPS, .login = directory_login, .offers = directory_offers};

KVS_PLUGIN(.kind = KVS_KIND_ACCESS, .caps = KVS_CAP_ANY_THREAD, .name = "ldap", .version = "1.0.0",
           .summary = "checks names and passwords in an LDAP directory", .opts = OPTS,
           .conf_size = sizeof(struct ldap_conf), .ops = &OPS, .check = directory_check,
           .init = directory_init, .start = watch_start, .stop = watch_stop, .fini = directory_fini,
           .reload = directory_reload);
