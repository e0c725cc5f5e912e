/* SPDX-License-Identifier: MIT
 *
 * Requests of clients of Spring Cloud Config; see config.h. The meaning of a path's parts depends
 * on their position:
 *
 *   /NAME/PROFILES[/LABEL]              sources
 *   [/LABEL]/NAME-PROFILES.yml          merged, also .yaml .properties .json
 *   /NAME/PROFILES/LABEL/PATH           a plain file
 *   /NAME/PROFILES/PATH?useDefaultLabel
 *
 * In a name, label or path "(_)" represents a slash. */
#include "config.h"

#include <ctype.h>
#include <strings.h>

#define V2_JSON "application/vnd.spring-cloud.config-server.v2+json"

static void refuse(const struct config *self, struct kvs_request *req, uint32_t status,
                   const char *code, const char *detail)
{
    kvs_refuse(req, status, code, "%s", detail);
    kvs_complete(self->host, req);
}

/* ---- names ----------------------------------------------------------------------------------- */

/* Replaces "(_)" with slashes. */
static char *with_slashes(struct kvs_arena *arena, struct kvs_slice text)
{
    char *copy = kvs_arena_xstrdup(arena, text), *at = copy;

    while ((at = strstr(at, "(_)")) != NULL) {
        *at = '/';
        memmove(at + 1, at + 3, strlen(at + 3) + 1);
    }
    return copy;
}

/* Returns whether a name or path stays inside its folder and is not a pattern. */
static int is_safe(const char *text)
{
    return strstr(text, "..") == NULL && text[strcspn(text, "#{}*?[]\\")] == '\0' &&
           strstr(text, "//") == NULL && text[0] != '/';
}

static int is_profile(const char *p)
{
    size_t len = strlen(p);

    for (size_t i = 0; i < len; i++) {
        unsigned char c = (unsigned char)p[i];
        int letter =
            (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c >= 0x80;

        if (!letter && (i == 0 || i + 1 == len || strchr("-_.+@", c) == NULL)) {
            return 0;
        }
    }
    return len > 0 && len <= CONFIG_NAME_MAX;
}

/* Splits "a,b" in place. Returns 0 if there are too many parts, or none. */
static uint32_t split(char *list, const char **parts, uint32_t max)
{
    uint32_t count = 0;
    char *rest;

    for (char *p = strtok_r(list, ",", &rest); p != NULL; p = strtok_r(NULL, ",", &rest)) {
        if (count == max) {
            return 0;
        }
        parts[count++] = p;
    }
    return count;
}

static int names_ok(const struct asked *who)
{
    for (uint32_t i = 0; i < who->name_count; i++) {
        if (!is_safe(who->names[i]) || strlen(who->names[i]) > CONFIG_NAME_MAX) {
            return 0;
        }
    }
    for (uint32_t i = 0; i < who->profile_count; i++) {
        if (!is_profile(who->profiles[i])) {
            return 0;
        }
    }
    return who->name_count > 0 && who->profile_count > 0 && is_safe(who->label);
}

/* A token that is limited to some applications gives access only to those. */
static int is_allowed(const struct kvs_request *req, const struct asked *who)
{
    for (uint32_t i = 0; req->tables != NULL && i < who->name_count; i++) {
        if (!kvs_table_in(req->tables, kvs_slice_str(who->names[i]))) {
            return 0;
        }
    }
    return 1;
}

/* ---- starting a request ---------------------------------------------------------------------- */

/* Starts a request. label.ptr is NULL for the default label. Returns NULL if the request was
 * answered. */
static struct config_ask *begin(struct config *self, struct kvs_request *req, struct kvs_slice name,
                                struct kvs_slice profiles, struct kvs_slice label)
{
    struct kvs_arena *arena = &req->arena;
    char *names = with_slashes(arena, name), *list = kvs_arena_xstrdup(arena, profiles);
    struct config_ask *a =
        ask_new(self, req, label.ptr == NULL ? self->label : with_slashes(arena, label));

    a->application = with_slashes(arena, name);
    a->profile = kvs_arena_xstrdup(arena, profiles);
    a->who.name_count = split(names, a->who.names, CONFIG_APPLICATION_MAX);
    a->who.profile_count = split(list, a->who.profiles, CONFIG_PROFILE_MAX);
    a->is_cached = 1;
    if (!names_ok(&a->who)) {
        refuse(self, req, 400, "malformed",
               "a profile must consist of letters, digits and -_.+@; a name, label or path must "
               "not contain '..', '#' or a pattern");
        return NULL;
    }
    if (!is_allowed(req, &a->who)) {
        refuse(self, req, 403, "forbidden", "this token has no access to this application");
        return NULL;
    }
    return a;
}

static void step(struct config_ask *a)
{
    ask_step_as(a, (const char *const[]){a->content_type, a->application, a->profile, a->who.label,
                                         a->path == NULL ? "" : a->path, NULL});
}

/* Returns whether the client accepts this media type. */
static int accepts(const struct kvs_request *req, uint32_t arg, const char *type)
{
    size_t n = strlen(type);

    for (const struct kvs_arg *h = &req->args[arg]; h != NULL && h->text.ptr != NULL; h = h->next) {
        const char *p = h->text.ptr, *end = p + h->text.len;

        while (p < end) {
            const char *comma = memchr(p, ',', (size_t)(end - p));
            const char *stop = comma == NULL ? end : comma;

            while (p < stop && *p == ' ') {
                p++;
            }
            if ((size_t)(stop - p) >= n && strncasecmp(p, type, n) == 0 &&
                (p + n == stop || p[n] == ';' || p[n] == ' ')) {
                return 1;
            }
            p = stop + 1;
        }
    }
    return 0;
}

/* ---- sources --------------------------------------------------------------------------------- */

/* Positions of the query arguments and headers, which follow the arguments of the path. */
enum { RESOLVE = 0, DEFAULT_LABEL = 1, ACCEPT = 2 };

static void ask_sources(struct config *self, struct kvs_request *req, struct kvs_slice label,
                        uint32_t accept)
{
    static const char *const JSON[] = {"application/json", "application/*+json", "application/*",
                                       "*/*"};
    int wants_origins = accepts(req, accept, V2_JSON), fits = wants_origins;
    struct config_ask *a;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(JSON); i++) {
        fits |= accepts(req, accept, JSON[i]);
    }
    if (!fits && req->args[accept].text.len > 0) {
        refuse(self, req, 406, "not_acceptable",
               "the response is JSON, which Accept does not allow");
        return;
    }
    a = begin(self, req, kvs_arg(req, 0), kvs_arg(req, 1), label);
    if (a != NULL) {
        a->content_type = wants_origins ? V2_JSON : "application/json";
        a->flags = wants_origins ? MAKE_ORIGINS : 0;
        a->make = make_sources;
        step(a);
    }
}

/* ---- merged ---------------------------------------------------------------------------------- */

/* Finds the dash between name and profiles, and the extension, in a file name such as
 * "shop-prod.yml". */
static int is_merged(struct kvs_slice file, size_t *ret_dash, const char **ret_ending)
{
    static const char *const ENDINGS[] = {"yml", "yaml", "properties", "json"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(ENDINGS); i++) {
        size_t n = strlen(ENDINGS[i]) + 1, at = file.len > n ? file.len - n : 0;

        if (at == 0 || file.ptr[at] != '.' || memcmp(file.ptr + at + 1, ENDINGS[i], n - 1) != 0) {
            continue;
        }
        *ret_ending = ENDINGS[i];
        for (size_t dash = at; dash-- > 1;) {
            if (file.ptr[dash] == '-' && dash + 1 < at) {
                *ret_dash = dash;
                return 1;
            }
        }
    }
    return 0;
}

static int wants_raw(const struct kvs_request *req, uint32_t arg)
{
    return kvs_slice_eq_str(kvs_arg(req, arg), "false");
}

static void ask_merged(struct config *self, struct kvs_request *req, struct kvs_slice label,
                       struct kvs_slice file, uint32_t more)
{
    const char *ending = NULL;
    size_t dash = 0;
    struct config_ask *a;

    if (!is_merged(file, &dash, &ending)) {
        refuse(self, req, 404, "resource_not_found",
               "expected NAME-PROFILES.yml, .yaml, .properties or .json. See /openapi.json");
        return;
    }
    a = begin(self, req, kvs_slice(file.ptr, dash),
              kvs_slice(file.ptr + dash + 1, file.len - dash - strlen(ending) - 2), label);
    if (a != NULL) {
        a->content_type = strcmp(ending, "json") == 0 ? "application/json" : "text/plain";
        a->path = ending;
        a->flags = wants_raw(req, more + RESOLVE) ? MAKE_RAW : 0;
        a->make = make_merged;
        step(a);
    }
}

void on_spring_document(void *self, struct kvs_request *req)
{
    ask_merged(self, req, kvs_slice(NULL, 0), kvs_arg(req, 0), 1);
}

void on_spring_sources(void *self, struct kvs_request *req)
{
    const char *ending;
    size_t dash;

    if (is_merged(kvs_arg(req, 1), &dash, &ending)) {
        ask_merged(self, req, kvs_arg(req, 0), kvs_arg(req, 1), 2);
    } else {
        ask_sources(self, req, kvs_slice(NULL, 0), 2 + ACCEPT);
    }
}

/* ---- plain files ----------------------------------------------------------------------------- */

static void ask_plain(struct config *self, struct kvs_request *req, struct kvs_slice label,
                      struct kvs_slice path, uint32_t more)
{
    struct config_ask *a = begin(self, req, kvs_arg(req, 0), kvs_arg(req, 1), label);
    int bytes = accepts(req, more + ACCEPT, "application/octet-stream");

    if (a == NULL) {
        return;
    }
    a->path = with_slashes(&req->arena, path);
    if (strstr(a->path, "..") != NULL || strchr(a->path, '#') != NULL) {
        refuse(self, req, 400, "malformed", "a path must not contain '..' or '#'");
        return;
    }
    a->content_type = bytes ? "application/octet-stream" : "text/plain;charset=UTF-8";
    a->flags = (wants_raw(req, more + RESOLVE) ? MAKE_RAW : 0) | (bytes ? MAKE_BYTES : 0);
    a->make = make_plain;
    step(a);
}

void on_spring_label(void *self, struct kvs_request *req)
{
    if (kvs_arg_given(req, 3 + DEFAULT_LABEL)) {
        ask_plain(self, req, kvs_slice(NULL, 0), kvs_arg(req, 2), 3);
    } else {
        ask_sources(self, req, kvs_arg(req, 2), 3 + ACCEPT);
    }
}

void on_spring_file(void *self, struct kvs_request *req)
{
    struct kvs_slice label = kvs_arg(req, 2), path = kvs_arg(req, 3);

    /* With useDefaultLabel, the path of the request has no label, so the argument `label` is the
     * beginning of the file's path. */
    if (kvs_arg_given(req, 4 + DEFAULT_LABEL)) {
        const char *all = kvs_arena_xprintf(&req->arena, "%.*s/%.*s", (int)label.len, label.ptr,
                                            (int)path.len, path.ptr);

        path = kvs_slice_str(all);
        label = kvs_slice(NULL, 0);
    }
    ask_plain(self, req, label, path, 4);
}

/* ---- health, secrets ------------------------------------------------------------------------- */

static void answer(const struct config *self, struct kvs_request *req, uint32_t status,
                   const char *type, struct kvs_slice body)
{
    kvs_respond(req, status, type, body);
    kvs_complete(self->host, req);
}

void on_spring_health(void *arg, struct kvs_request *req)
{
    const struct config *self = arg;
    const struct config_view *view = self->loops[req->loop].view;
    int is_serving = view != NULL && view->version[0] != '\0', is_damaged = self->is_damaged != 0;
    const char *text = is_serving ? "{\"status\":\"UP\"}" : "{\"status\":\"DOWN\"}";

    if (is_damaged) {
        text = "{\"status\":\"DOWN\",\"description\":\"" CONFIG_DAMAGED "\"}";
    } else if (is_serving && view->is_stale) {
        text = "{\"status\":\"UP\",\"description\":\"new commits do not arrive: see kvsctl config "
               "status\"}";
    }
    answer(self, req, is_serving && !is_damaged ? 200 : 503, "application/json",
           kvs_slice_str(text));
}

static int has_key(const struct config_keys *keys)
{
    return keys->crypt.kind != CRYPT_NONE || keys->has_cipher;
}

void on_spring_encrypt_status(void *arg, struct kvs_request *req)
{
    const struct config *self = arg;

    if (has_key(&self->keys)) {
        answer(self, req, 200, "application/json", kvs_slice_str("{\"status\":\"OK\"}"));
        return;
    }
    answer(self, req, 404, "application/json",
           kvs_slice_str("{\"status\":\"NO_KEY\",\"description\":\"see encrypt_key_file\"}"));
}

static int is_form(const struct kvs_request *req)
{
    static const char FORM[] = "application/x-www-form-urlencoded";

    return req->content_type.len >= sizeof FORM - 1 &&
           strncasecmp(req->content_type.ptr, FORM, sizeof FORM - 1) == 0;
}

/* The rules of a form, which is what `curl -d` declares its text to be. */
#define FORM_PLUS   1u /* "+" is a space */
#define FORM_EQUALS 2u /* "=" at the end is not part of the value */
#define FORM_RULES  (FORM_PLUS | FORM_EQUALS)

/* Returns the value in the body. `rules` apply only to a form. */
static struct kvs_slice value_of(struct kvs_request *req, uint32_t rules)
{
    struct kvs_slice body = req->body;
    char *text;
    size_t len = 0;

    if (!is_form(req)) {
        return body;
    }
    body.len -= (rules & FORM_EQUALS) != 0 && body.len > 0 && body.ptr[body.len - 1] == '=';
    text = kvs_arena_alloc(&req->arena, body.len + 1);
    return text == NULL ||
                   kvs_percent_decode(body, (rules & FORM_PLUS) != 0, text, body.len + 1, &len) != 0
               ? body
               : kvs_slice(text, len);
}

static int begins_with(struct kvs_slice text, const char *start)
{
    return text.len >= strlen(start) && memcmp(text.ptr, start, strlen(start)) == 0;
}

/* Returns the length of the {name:value} at the start of a text, or 0. JSON has none. */
static size_t pair_len(struct kvs_slice text)
{
    const char *close = begins_with(text, "{") ? memchr(text.ptr, '}', text.len) : NULL;
    const char *p = close == NULL ? NULL : text.ptr + 1;

    while (p != close && (isalnum((unsigned char)*p) || *p == '_' || *p == '-' || *p == '.')) {
        p++;
    }
    return p != close && *p == ':' ? (size_t)(close + 1 - text.ptr) : 0;
}

/* Removes the pairs such as {key:shop} with which Spring chooses a key, and {plain}, which ends
 * them. Pairs without any of Spring's names are left, because a password may begin like that. */
static struct kvs_slice without_prefixes(struct kvs_slice text)
{
    static const char *const KNOWN[] = {"{key:", "{secret:", "{name:", "{profiles:"};
    static const char PLAIN[] = "{plain}";
    struct kvs_slice rest = text;
    int is_prefix = 0;

    for (size_t len = pair_len(rest); len > 0; len = pair_len(rest)) {
        for (size_t i = 0; i < KVS_ARRAY_COUNT(KNOWN); i++) {
            is_prefix |= begins_with(rest, KNOWN[i]);
        }
        rest = kvs_slice(rest.ptr + len, rest.len - len);
    }
    if (begins_with(rest, PLAIN)) {
        return kvs_slice(rest.ptr + strlen(PLAIN), rest.len - strlen(PLAIN));
    }
    return is_prefix ? rest : text;
}

void on_spring_encrypt(void *arg, struct kvs_request *req)
{
    const struct config *self = arg;
    static const char CIPHER[] = "{cipher}";
    struct kvs_slice secret = without_prefixes(value_of(req, FORM_RULES)), text = {NULL, 0};
    struct kvs_buf b;
    int rc;

    if (!has_key(&self->keys)) {
        on_spring_encrypt_status(arg, req);
        return;
    }
    if (!kvs_utf8_valid(secret)) {
        refuse(self, req, 400, "malformed",
               is_form(req) ? KEYS_NOT_TEXT ". If it contains %, send it as text/plain"
                            : KEYS_NOT_TEXT);
        return;
    }
    kvs_buf_init(&b, self->host, &config_memory);
    if (self->keys.crypt.kind != CRYPT_NONE) {
        rc = crypt_seal(&self->keys.crypt, secret, &b);
        text = kvs_buf_slice(&b);
    } else {
        rc = keys_seal(&self->keys, secret, &b);
        text = kvs_slice(b.ptr + sizeof CIPHER - 1, b.len - (sizeof CIPHER - 1));
    }
    if (rc == 0) {
        text.ptr = kvs_arena_strdup(&req->arena, text);
    }
    kvs_buf_fini(&b);
    if (rc != 0 || text.ptr == NULL) {
        refuse(self, req, 507, "no_memory", "out of memory");
    } else {
        answer(self, req, 200, "text/plain", text);
    }
}

/* Some clients encode a form. Others, such as `curl -d`, send the "+" and "=" of base64 as they
 * are. So a form is tried with each choice of its rules. */
static int open_body(const struct config_keys *keys, struct kvs_request *req, struct kvs_slice *ret)
{
    int rc = KVS_EINVAL;

    for (uint32_t rules = 0; rc == KVS_EINVAL && rules <= (is_form(req) ? FORM_RULES : 0);
         rules++) {
        struct kvs_slice sealed = value_of(req, rules);

        while (sealed.len > 0 && (unsigned char)sealed.ptr[sealed.len - 1] <= ' ') {
            sealed.len--;
        }
        rc = keys_open(keys, sealed, &req->arena, ret);
    }
    return rc;
}

void on_spring_decrypt(void *arg, struct kvs_request *req)
{
    const struct config *self = arg;
    struct kvs_slice secret = {NULL, 0};
    int rc = open_body(&self->keys, req, &secret);

    if (!has_key(&self->keys)) {
        on_spring_encrypt_status(arg, req);
    } else if (rc == 0) {
        answer(self, req, 200, "text/plain", secret);
    } else if (rc == KVS_ENOMEM) {
        refuse(self, req, 507, "no_memory", "out of memory");
    } else {
        answer(self, req, 400, "application/json",
               kvs_slice_str("{\"status\":\"INVALID\",\"description\":\"this value was not "
                             "encrypted with a key of this server\"}"));
    }
}
