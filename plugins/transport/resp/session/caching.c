/* SPDX-License-Identifier: MIT
 *
 * CLIENT TRACKING and the subcommands that go with it; see session.h. */
#include "session.h"

#define PREFIXES_SIZE_MAX (64u << 10) /* they are sent with every frame */

void tracking_begin(struct conn *c, uint32_t options, struct kvs_slice prefixes,
                    struct conn *take_redirect)
{
    struct tracking *t = c->tracking;

    redirect_set(t, take_redirect);
    t->options = options;
    t->is_excepted = 0;
    kvs_buf_clear(&t->prefixes);
    kvs_buf_append(&t->prefixes, prefixes.ptr, prefixes.len);
    job_track(c);
}

/* Adds a prefix unless it is there. Returns 0 after an error reply. */
static int prefix_add(const struct local *l, struct kvs_buf *all, struct kvs_slice prefix)
{
    for (struct kvs_reader r = kvs_read_begin(kvs_buf_slice(all));
         all->ptr != NULL && r.rest.len > 0;) {
        struct kvs_slice other = kvs_read_sized(&r);
        size_t len = other.len < prefix.len ? other.len : prefix.len;

        if (kvs_slice_eq(other, prefix)) {
            return 1;
        }
        if (kvs_slice_eq(kvs_slice(other.ptr, len), kvs_slice(prefix.ptr, len))) {
            reply_error(l->out,
                        "ERR Prefix '%.*s' overlaps with an existing prefix '%.*s'. Prefixes for a "
                        "single client must not overlap.",
                        (int)prefix.len, prefix.ptr, (int)other.len, other.ptr);
            return 0;
        }
    }
    kvs_buf_sized(all, prefix);
    if (all->failed || all->len > PREFIXES_SIZE_MAX) {
        reply_error(l->out, "ERR the prefixes of a client may have %u KiB",
                    PREFIXES_SIZE_MAX >> 10);
        return 0;
    }
    return 1;
}

struct wish {
    uint32_t options, has_prefix;
    int64_t redirect; /* 0: none */
    struct kvs_buf prefixes;
};

/* Returns 0 after an error reply. */
static int wish_parse(const struct local *l, struct wish *w)
{
    static const char *const WORDS[] = {"bcast", "optin", "optout", "noloop"};

    for (uint32_t i = 3; i < l->argc; i++) {
        size_t k = 0;

        while (k < KVS_ARRAY_COUNT(WORDS) && !local_is(l, i, WORDS[k])) {
            k++;
        }
        if (k < KVS_ARRAY_COUNT(WORDS)) {
            w->options |= (uint32_t)TRACKING_BCAST << k;
        } else if (local_is(l, i, "prefix") && i + 1 < l->argc) {
            w->has_prefix = 1;
            if (!prefix_add(l, &w->prefixes, l->argv[++i])) {
                return 0;
            }
        } else if (!local_is(l, i, "redirect") || ++i == l->argc) {
            reply_error(l->out, "ERR syntax error");
            return 0;
        } else if (w->redirect != 0 || !integer_parse(l->argv[i], &w->redirect)) {
            reply_error(l->out, w->redirect != 0
                                    ? "ERR A client can only redirect to a single other client"
                                    : "ERR value is not an integer or out of range");
            return 0;
        }
    }
    return (w->options & TRACKING_BCAST) == 0 || w->has_prefix ||
           prefix_add(l, &w->prefixes, kvs_slice("", 0));
}

/* Returns NULL, or the error reply. */
static const char *wish_refusal(const struct wish *w, uint32_t former)
{
    const uint32_t opts = TRACKING_OPTIN | TRACKING_OPTOUT;

    if (w->has_prefix && (w->options & TRACKING_BCAST) == 0) {
        return "ERR PREFIX option requires BCAST mode to be enabled";
    }
    if (former != 0 && ((former ^ w->options) & TRACKING_BCAST) != 0) {
        return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, "
               "and then re-enabling it with a different mode.";
    }
    if ((w->options & TRACKING_BCAST) != 0 && (w->options & opts) != 0) {
        return "ERR OPTIN and OPTOUT are not compatible with BCAST";
    }
    if ((w->options & opts) == opts) {
        return "ERR You can't use OPTIN and OPTOUT at the same time";
    }
    return ((w->options | former) & opts) != opts
               ? NULL
               : "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this "
                 "client, and then re-enabling it with a different mode.";
}

static void wish_grant(const struct local *l, const struct wish *w)
{
    const char *refusal = wish_refusal(w, l->conn->tracking->options);

    if (local_is(l, 2, "off")) {
        tracking_end(l->conn);
        reply_ok(l->out);
    } else if (!local_is(l, 2, "on") || refusal != NULL) {
        reply_error(l->out, "%s", local_is(l, 2, "on") ? refusal : "ERR syntax error");
    } else if (w->redirect != 0) {
        client_redirect(l, w->redirect, w->options, kvs_buf_slice(&w->prefixes));
    } else {
        tracking_begin(l->conn, w->options, kvs_buf_slice(&w->prefixes), NULL);
    }
}

void client_tracking(const struct local *l)
{
    const struct tracking *t = l->conn->tracking;
    struct wish w = {.options = TRACKING_ON};

    conn_buf_init(l->conn, &w.prefixes);
    kvs_buf_append(&w.prefixes, t->prefixes.ptr, t->prefixes.len);
    if (wish_parse(l, &w)) {
        wish_grant(l, &w);
    }
    kvs_buf_fini(&w.prefixes);
}

void client_caching(const struct local *l)
{
    struct tracking *t = l->conn->tracking;
    int is_yes = local_is(l, 2, "yes");

    if (t->options == 0) {
        reply_error(l->out, "ERR CLIENT CACHING can be called only when the client is in tracking "
                            "mode with OPTIN or OPTOUT mode enabled");
    } else if (!is_yes && !local_is(l, 2, "no")) {
        reply_error(l->out, "ERR syntax error");
    } else if ((t->options & (is_yes ? TRACKING_OPTIN : TRACKING_OPTOUT)) == 0) {
        reply_error(l->out,
                    "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
                    is_yes ? "YES" : "NO", is_yes ? "OPTIN" : "OPTOUT");
    } else {
        t->is_excepted = !l->conn->gaps.is_open; /* that of a transaction has ended with it */
        reply_ok(l->out);
    }
}

int64_t redirect_of(const struct tracking *t)
{
    return t->options == 0 ? -1 : t->redirect == NULL ? 0 : (int64_t)t->redirect->id;
}

void client_getredir(const struct local *l)
{
    reply_int(l->out, redirect_of(l->conn->tracking));
}

void client_trackinginfo(const struct local *l)
{
    static const char *const WORDS[] = {"on", "bcast", "optin", "optout", "noloop"};
    const struct tracking *t = l->conn->tracking;
    struct out *o = l->out;
    uint64_t count = 0;
    size_t at;

    reply_head(o, AS_MAP, 3);
    reply_text(o, "flags");
    reply_head(o, AS_SET,
               t->options == 0 ? 1
                               : (uint64_t)__builtin_popcount(t->options) + t->is_excepted +
                                     (uint64_t)redirect_is_broken(t));
    if (t->options == 0) {
        reply_text(o, "off");
    }
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(WORDS); i++) {
        if ((t->options & 1u << i) != 0) {
            reply_text(o, WORDS[i]);
        }
        if (t->is_excepted && (t->options & 1u << i & (TRACKING_OPTIN | TRACKING_OPTOUT)) != 0) {
            reply_text(o, 1u << i == TRACKING_OPTIN ? "caching-yes" : "caching-no");
        }
    }
    if (redirect_is_broken(t)) {
        reply_text(o, "broken_redirect");
    }
    reply_text(o, "redirect");
    client_getredir(l);
    reply_text(o, "prefixes");
    at = o->buf->len;
    for (struct kvs_reader r = kvs_read_begin(kvs_buf_slice(&t->prefixes)); r.rest.len > 0;
         count++) {
        reply_bulk(o, kvs_read_sized(&r));
    }
    reply_head_at(o, at, AS_ARRAY, count);
}
