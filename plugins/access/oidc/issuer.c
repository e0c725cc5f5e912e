/* SPDX-License-Identifier: MIT
 *
 * Talks to the issuer; see oidc.h. Only addresses from the settings and from its discovery document
 * are used, only over HTTPS, and redirects are not followed. After a failure the former keys stay
 * in use. */
#include <curl/curl.h>

#include "kvs/files.h"
#include "oidc.h"

#define TIMEOUT_MS    4000L
#define TEXT_SIZE_MAX (1u << 20)
#define DISCOVERY     "/.well-known/openid-configuration"

int is_https(const char *url)
{
    return strncmp(url, "https://", strlen("https://")) == 0;
}

/* Returns the text with a NUL, without the white space at its end. */
static int text_read(const struct oidc *o, const char *path, struct kvs_buf *to,
                     struct kvs_error *err)
{
    const struct kvs_fs *fs = o->host->fs;
    char *room = kvs_buf_reserve(to, TEXT_SIZE_MAX + 1);
    struct kvs_file *file;
    size_t len = 0;
    int rc = room == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory")
                          : fs->open(fs->ctx, path, KVS_FS_READ, &file, err);

    if (rc != 0 || room == NULL) {
        return rc;
    }
    rc = fs->read(fs->ctx, file, 0, room, TEXT_SIZE_MAX, &len, err);
    fs->close(fs->ctx, file);
    if (rc == 0 && kvs_text_check(kvs_slice(room, len), err) != 0) {
        (void)kvs_err_wrap(err, "'%s'", path);
        rc = KVS_EFORMAT;
    }
    len = kvs_text_tidy(room, len);
    while (len > 0 && (unsigned char)room[len - 1] <= ' ') {
        len--;
    }
    room[len] = '\0';
    to->len += len;
    return rc;
}

/* ---- requests -------------------------------------------------------------------------------- */

static size_t on_bytes(char *bytes, size_t size, size_t count, void *arg)
{
    struct kvs_buf *b = arg;

    kvs_buf_append(b, bytes, size * count);
    return b->failed || b->len > TEXT_SIZE_MAX ? 0 : size * count;
}

static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    struct oidc *o = arg;

    (void)(a + b + c + d);
    return (int)__atomic_load_n(&o->is_stopping, __ATOMIC_RELAXED);
}

#define SET(option, value) (failed |= curl_easy_setopt(curl, option, value) != CURLE_OK)

/* With a form, `secret` is "ID:SECRET" of this client; without, a bearer token or NULL. */
static int options_set(struct oidc *o, CURL *curl, const char *form, const char *secret)
{
    char agent[64];
    int failed = 0;

    (void)snprintf(agent, sizeof agent, "kvs/%s", o->host->version);
    SET(CURLOPT_USERAGENT, agent); /* firewalls refuse requests without one */
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_TIMEOUT_MS, TIMEOUT_MS);
    SET(CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    SET(CURLOPT_WRITEFUNCTION, on_bytes);
    SET(CURLOPT_XFERINFOFUNCTION, on_progress);
    SET(CURLOPT_XFERINFODATA, o);
    SET(CURLOPT_NOPROGRESS, 0L);
    if (o->conf->ca_file[0] != '\0') {
        SET(CURLOPT_CAINFO, o->conf->ca_file);
        SET(CURLOPT_CAPATH, (char *)NULL);
    }
    if (form != NULL) {
        SET(CURLOPT_POSTFIELDS, form);
        SET(CURLOPT_USERPWD, secret);
    } else if (secret != NULL) {
        SET(CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
        SET(CURLOPT_XOAUTH2_BEARER, secret);
    }
    return failed;
}

static int exchange(struct oidc *o, const char *url, const char *form, const char *secret,
                    json_t **ret, struct kvs_error *err)
{
    CURL *curl = is_https(url) ? curl_easy_init() : NULL;
    CURLcode rc = CURLE_UNSUPPORTED_PROTOCOL;
    struct kvs_buf body;
    long status = 0;
    json_t *json;
    int failed = curl == NULL;

    kvs_buf_init(&body, o->host, &oidc_memory);
    if (!failed) {
        failed = options_set(o, curl, form, secret);
        SET(CURLOPT_URL, url);
        SET(CURLOPT_WRITEDATA, &body);
        rc = failed ? CURLE_FAILED_INIT : curl_easy_perform(curl);
        (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    }
    curl_easy_cleanup(curl);
    json = rc == CURLE_OK && body.len > 0 ? json_loadb(body.ptr, body.len, 0, NULL) : NULL;
    kvs_buf_fini(&body);
    if (status == 200 && json_is_object(json)) {
        *ret = json;
        return 0;
    }
    if (rc != CURLE_OK) {
        (void)kvs_err(err, KVS_EBUSY, "'%.120s': %s", url, curl_easy_strerror(rc));
    } else {
        const char *description = text_of(json, "error_description");

        (void)kvs_err(err, KVS_EBUSY, "'%.120s' returned status %ld %.40s%s%.100s", url, status,
                      status == 200 ? "without JSON" : text_of(json, "error"),
                      description[0] == '\0' ? "" : ": ", description);
    }
    json_decref(json);
    return status == 400 ? KVS_EACCES : KVS_EBUSY;
}

int issuer_post(struct oidc *o, const char *url, const char *form, json_t **ret,
                struct kvs_error *err)
{
    struct kvs_buf secret, both;
    int rc = 0;

    kvs_buf_init(&secret, o->host, &oidc_memory);
    kvs_buf_init(&both, o->host, &oidc_memory);
    if (o->conf->client_secret_file[0] != '\0') {
        rc = text_read(o, o->conf->client_secret_file, &secret, err);
        kvs_percent_encode(&both, kvs_slice_str(o->conf->client_id)); /* RFC 6749, 2.3.1 */
        kvs_buf_append_str(&both, ":");
        kvs_percent_encode(&both, kvs_buf_slice(&secret));
        kvs_buf_append(&both, "", 1);
    }
    rc = rc != 0 ? KVS_EBUSY : exchange(o, url, form, both.failed ? NULL : both.ptr, ret, err);
    kvs_buf_fini(&secret);
    kvs_buf_fini(&both);
    return rc;
}

/* ---- facts ----------------------------------------------------------------------------------- */

static int discover(struct oidc *o, json_t **ret, struct kvs_error *err)
{
    const char *issuer = o->conf->issuer;
    char url[1100];
    int rc;

    (void)snprintf(url, sizeof url, "%.*s" DISCOVERY,
                   (int)strlen(issuer) - (issuer[strlen(issuer) - 1] == '/'), issuer);
    rc = exchange(o, url, NULL, NULL, ret, err);
    if (rc == 0 && strcmp(text_of(*ret, "issuer"), issuer) != 0) {
        return kvs_err(err, KVS_EINVAL, "the issuer calls itself '%.150s': set `issuer` to that",
                       text_of(*ret, "issuer"));
    }
    return rc;
}

/* Returns NULL after an error. The token goes only to jwks_url. */
static json_t *facts_fetch(struct oidc *o, struct kvs_error *err)
{
    const struct oidc_conf *conf = o->conf;
    json_t *found = NULL, *set = NULL, *facts = NULL;
    struct kvs_buf token;
    int rc = conf->jwks_url[0] == '\0' || conf->client_id[0] != '\0' ? discover(o, &found, err) : 0;
    const char *url = conf->jwks_url[0] != '\0' ? conf->jwks_url : text_of(found, "jwks_uri");

    kvs_buf_init(&token, o->host, &oidc_memory);
    if (rc == 0 && conf->token_file[0] != '\0') {
        rc = text_read(o, conf->token_file, &token, err);
    }
    rc = rc != 0 ? rc : exchange(o, url, NULL, token.ptr, &set, err);
    if (rc == 0 && !json_is_array(json_object_get(set, "keys"))) {
        (void)kvs_err(err, KVS_EINVAL, "'%.150s' did not return a set of keys", url);
    } else if (rc == 0) {
        facts = json_pack("{s:s,s:O,s:s,s:s}", "issuer", conf->issuer, "keys",
                          json_object_get(set, "keys"), "authorization_endpoint",
                          text_of(found, "authorization_endpoint"), "token_endpoint",
                          text_of(found, "token_endpoint"));
    }
    kvs_buf_fini(&token);
    json_decref(found);
    json_decref(set);
    return facts;
}

static int on_dumped(const char *bytes, size_t len, void *arg)
{
    kvs_buf_append(arg, bytes, len);
    return 0;
}

static void facts_store(struct oidc *o, const json_t *facts)
{
    struct kvs_error err = {.msg = "out of memory"};
    char draft[sizeof o->file + 8];
    struct kvs_slice text;
    struct kvs_buf b;

    kvs_buf_init(&b, o->host, &oidc_memory);
    (void)json_dump_callback(facts, on_dumped, &b, JSON_COMPACT);
    (void)snprintf(draft, sizeof draft, "%s.part", o->file);
    text = kvs_buf_slice(&b);
    if (b.failed || kvs_fs_replace(o->host->fs, o->file, draft, &text, 1, NULL, &err) != 0) {
        KVS_LOG(o->host, KVS_LOG_WARN, "keys_not_stored",
                "error='%s' effect='after a restart, tokens need the issuer to be up'", err.msg);
    }
    kvs_buf_fini(&b);
}

void issuer_load(struct oidc *o)
{
    struct kvs_buf text;
    json_t *facts;

    kvs_buf_init(&text, o->host, &oidc_memory);
    facts =
        text_read(o, o->file, &text, NULL) != 0 ? NULL : json_loadb(text.ptr, text.len, 0, NULL);
    if (strcmp(text_of(facts, "issuer"), o->conf->issuer) == 0) {
        o->facts = json_incref(facts);
    }
    json_decref(facts);
    kvs_buf_fini(&text);
}

json_t *issuer_facts(struct oidc *o, uint64_t *ret_facts_ms)
{
    json_t *facts;

    (void)pthread_mutex_lock(&o->lock);
    facts = json_incref(o->facts);
    *ret_facts_ms = o->facts_ms;
    (void)pthread_mutex_unlock(&o->lock);
    return facts;
}

/* jansson's counts do not order the reads of one thread before the free of another. */
void issuer_release(struct oidc *o, json_t *take_facts)
{
    (void)pthread_mutex_lock(&o->lock);
    json_decref(take_facts);
    (void)pthread_mutex_unlock(&o->lock);
}

/* `error` is NULL if the issuer works. */
static void status_tell(const struct oidc *o, const char *error)
{
    char text[512] = "";

    if (error != NULL) {
        (void)snprintf(text, sizeof text, "cannot fetch the keys of the issuer %.200s: %s",
                       o->conf->issuer, error);
    }
    o->host->finding(o->host->ctx,
                     &(struct kvs_finding){.name = "issuer_unreachable",
                                           .text = text,
                                           .advice = "check the issuer and ca_file. Meanwhile the "
                                                     "keys that were fetched before stay in use"});
}

static void on_fetch(struct kvs_work *work)
{
    struct oidc *o = KVS_CONTAINER_OF(work, struct oidc, work);
    uint64_t began_ms = o->host->now_ms(o->host->ctx), former_ms;
    struct kvs_error err = {0};
    json_t *facts = facts_fetch(o, &err), *former = issuer_facts(o, &former_ms);
    int has_changed = facts != NULL && !json_equal(facts, former);

    if (has_changed) {
        KVS_LOG(o->host, KVS_LOG_INFO, "keys_changed", "count=%zu",
                json_array_size(json_object_get(facts, "keys")));
        facts_store(o, facts);
    }
    (void)pthread_mutex_lock(&o->lock);
    o->is_wanted |= facts == NULL;
    o->facts_ms = facts == NULL ? o->facts_ms : began_ms;
    if (has_changed) {
        json_decref(o->facts); /* `former` still holds them */
        o->facts = json_incref(facts);
        (void)__atomic_fetch_add(&o->generation, 1, __ATOMIC_RELEASE);
    }
    (void)pthread_mutex_unlock(&o->lock);
    if (facts != NULL) {
        o->host->metric_set(o->host->ctx, o->fetched_seconds, (int64_t)(began_ms / 1000));
        status_tell(o, NULL);
    } else if (!__atomic_load_n(&o->is_stopping, __ATOMIC_RELAXED)) {
        KVS_LOG(o->host, KVS_LOG_WARN, "fetch_failed", "error='%s' effect='retrying'", err.msg);
        status_tell(o, err.msg);
    }
    issuer_release(o, facts);
    issuer_release(o, former);
}

static void on_fetched(struct kvs_work *work)
{
    struct oidc *o = KVS_CONTAINER_OF(work, struct oidc, work);

    (void)pthread_mutex_lock(&o->lock);
    o->is_fetching = 0;
    (void)pthread_mutex_unlock(&o->lock);
}

void issuer_poll(struct oidc *o, int is_wanted)
{
    uint64_t now_ms = kvs_mono_ns(o->host) / 1000000u + 1, pause_ms = o->conf->refresh_ms;
    int is_due;

    (void)pthread_mutex_lock(&o->lock);
    o->is_wanted |= (uint32_t)is_wanted;
    pause_ms = o->is_wanted && FETCH_PAUSE_MS < pause_ms ? FETCH_PAUSE_MS : pause_ms;
    is_due = !o->is_fetching && (o->tried_ms == 0 || now_ms >= o->tried_ms + pause_ms);
    if (is_due) {
        o->is_fetching = 1;
        o->is_wanted = 0;
        o->tried_ms = now_ms;
    }
    (void)pthread_mutex_unlock(&o->lock);
    if (is_due) {
        o->work =
            (struct kvs_work){.reply_loop = KVS_LOOP_NONE, .run = on_fetch, .done = on_fetched};
        o->host->queue_submit(o->host->ctx, o->queue, &o->work);
    }
}
