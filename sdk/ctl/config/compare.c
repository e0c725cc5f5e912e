/* SPDX-License-Identifier: MIT
 *
 * kvsctl config compare URL: checks whether another Spring Cloud Config server gives its clients
 * the same values as the kvs config server. Asks both servers for each application and profile that
 * the kvs server knows. If several sources in a response have a value for a key, the first one
 * counts, as it does for clients. */
#include <stdlib.h>

#include "config/config.h"
#include "kvs/url.h"

struct comparison {
    struct ctl *ctl;
    struct kvs_client *other;
    const char *prefix;     /* of the other server's paths: "" or "/config" */
    const char *headers[2]; /* Authorization, if the URL contains a user name */
    const char *label;      /* or NULL */
    struct table table;
    uint64_t asked, differing;
};

/* ---- the other server ------------------------------------------------------------------------ */

/* Creates a client for a URL such as "http://user:password@host:8888/prefix". */
static enum outcome open_other(struct comparison *c, const char *url)
{
    struct ctl *ctl = c->ctl;
    struct kvs_url parts = kvs_url_split(url);
    struct kvs_slice user = parts.user;
    size_t path_len = strlen(parts.path);
    char *plain = kvs_arena_alloc(&ctl->arena, user.len + 1);
    size_t plain_len;
    struct kvs_error err;
    struct kvs_buf b;

    if (user.ptr != NULL) {
        if (kvs_percent_decode(user, 0, plain, user.len + 1, &plain_len) == 0) {
            user = kvs_slice(plain, plain_len);
        }
        kvs_buf_init(&b, &ctl_heap, &ctl_memory);
        kvs_base64(&b, user);
        c->headers[0] = textf(ctl, "Authorization: Basic %.*s", (int)b.len, b.ptr);
        kvs_buf_fini(&b);
    }
    path_len -= path_len > 0 && parts.path[path_len - 1] == '/';
    c->prefix = textf(ctl, "%.*s", (int)path_len, parts.path);
    url = textf(ctl, "%.*s%.*s", (int)(parts.rest - url), url, (int)parts.address.len,
                parts.address.ptr);
    return kvs_client_new(KVS_CLIENT_CONF(.endpoints = url, .ca_file = ctl->ca_file,
                                          .timeout_ms = 30000, .fail_fast = 1),
                          &c->other, &err) == 0
               ? DONE
               : fail(ctl, MISUSED, "%s", err.msg);
}

/* ---- answers --------------------------------------------------------------------------------- */

/* Returns keys and values as a client sees them, or NULL with the reason in *ret_why. */
static json_t *values_of(struct ctl *ctl, struct kvs_client *client, const char *path,
                         const char *const *headers, const char **ret_why)
{
    const struct kvs_ask ask = {.path = path, .headers = headers[0] == NULL ? NULL : headers};
    struct kvs_result *r;
    json_t *answer = NULL, *values = NULL;
    const json_t *sources;

    (void)kvs_ask_run(client, &ask, &r);
    answer = r->code == 0 ? exact_parse(r->body) : NULL;
    sources = json_object_get(answer, "propertySources");
    if (json_is_array(sources)) {
        values = json_object();
        for (size_t i = json_array_size(sources); i-- > 0;) {
            (void)json_object_update(values, json_object_get(json_array_get(sources, i), "source"));
        }
    } else if (r->status > 0) {
        *ret_why = textf(ctl, "answers %d", (int)r->status);
    } else {
        *ret_why = "does not respond";
    }
    json_decref(answer);
    kvs_result_free(r);
    return values;
}

static int agree(const json_t *a, const json_t *b)
{
    const char *x = exact_text(a), *y = exact_text(b);

    return json_equal(a, b) || (x != NULL && y != NULL && strtod(x, NULL) == strtod(y, NULL));
}

/* Prints a key whose values differ. `here` and `there` are the values on the two servers, or NULL
 * if the key does not exist there. */
static void put_difference(struct comparison *c, const char *name, const char *profile,
                           const char *key, const json_t *here, const json_t *there)
{
    struct ctl *ctl = c->ctl;

    if (for_people(ctl)) {
        TABLE_ROW(&c->table, ' ', name, profile, key,
                  here == NULL ? "not there" : exact_json(ctl, here),
                  there == NULL ? "not there" : exact_json(ctl, there));
    } else {
        put_new(ctl,
                json_pack("{s:s,s:s,s:s,s:O*,s:O*}", "application", name, "profile", profile, "key",
                          key, "here", here, "there", there),
                "key");
    }
}

/* Returns the number of keys that differ. */
static uint64_t compare_values(struct comparison *c, const char *name, const char *profile,
                               const json_t *ours, const json_t *theirs)
{
    uint64_t count = 0;

    for (int pass = 0; pass < 2;
         pass++) { /* first the keys that exist here, then those that only exist there */
        const char *key;
        json_t *v;

        json_object_foreach((json_t *)(uintptr_t)(pass == 0 ? ours : theirs), key, v)
        {
            const json_t *other = json_object_get(pass == 0 ? theirs : ours, key);

            if (pass == 0 ? !agree(v, other) : other == NULL) {
                put_difference(c, name, profile, textf(c->ctl, "%s", key), pass == 0 ? v : NULL,
                               pass == 0 ? other : v);
                count++;
            }
        }
    }
    return count;
}

/* ---- all applications ------------------------------------------------------------------------ */

static void compare_one(struct comparison *c, const char *name, const char *profile)
{
    struct ctl *ctl = c->ctl;
    const char *const none[] = {NULL}, *here = "", *there = "";
    const char *path = c->label == NULL ? path_of(ctl, "/%s/%s", name, profile)
                                        : path_of(ctl, "/%s/%s/%s", name, profile, c->label);
    json_t *ours, *theirs;

    live(ctl, textf(ctl, "%s %s, number %" PRIu64, name, profile, ++c->asked));
    ours = values_of(ctl, ctl->client, path, none, &here);
    theirs = values_of(ctl, c->other, textf(ctl, "%s%s", c->prefix, path), c->headers, &there);
    if (ours != NULL && theirs != NULL) {
        c->differing += compare_values(c, name, profile, ours, theirs) > 0;
    } else if (ours != theirs || strcmp(here, there) != 0) {
        json_t *a = json_string(ours == NULL ? here : "answers"),
               *b = json_string(theirs == NULL ? there : "answers");

        put_difference(c, name, profile, "", a, b);
        json_decref(a);
        json_decref(b);
        c->differing++;
    }
    json_decref(ours);
    json_decref(theirs);
}

enum outcome compare_run(struct ctl *ctl)
{
    struct comparison c = {.ctl = ctl, .label = option_text(ctl, "label")};
    enum outcome how = open_other(&c, ctl->line.words[0]);
    const char *path = c.label == NULL ? "/v1/config/applications"
                                       : path_of(ctl, "/v1/config/applications?label=%s", c.label);
    const json_t *list, *one, *profile;
    size_t i, k;

    if (how != DONE) {
        return how;
    }
    list = json_object_get(ctl_get(ctl, path), "applications");
    table_begin(&c.table, ctl, "APPLICATION|PROFILE|KEY|HERE|THERE");
    json_array_foreach(list, i, one)
    {
        json_array_foreach(json_object_get(one, "profiles"), k, profile)
        {
            compare_one(&c, s_of(one, "name"), json_string_value(profile));
        }
    }
    live(ctl, "");
    kvs_client_free(c.other);
    if (list == NULL) {
        return ctl->outcome;
    }
    table_print(&c.table);
    if (c.differing == 0) {
        tell(ctl, "all %" PRIu64 " responses match", c.asked);
    } else {
        tell(ctl, "%s", "");
        tell(ctl, "%" PRIu64 " responses were compared, %" PRIu64 " differ", c.asked, c.differing);
    }
    return c.differing == 0 ? DONE : TROUBLE;
}
