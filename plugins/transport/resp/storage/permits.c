/* SPDX-License-Identifier: MIT
 *
 * Whether the members of lines may still listen; see lines.h. To the host, a permit is a request
 * that waits, so asking costs next to nothing and does not count against the rate of the token. */
#include "kvs/batch.h"
#include "lines.h"

static int permit_check(struct permit *p)
{
    const struct kvs_host *host = p->call->hub->host;

    p->is_void = p->is_void || host->revoked(host->ctx, &p->call->req);
    return !p->is_void;
}

int permit_holds(struct permit *p)
{
    if (p->checked_in == p->call->hub->delivery_count) {
        return !p->is_void;
    }
    p->checked_in = p->call->hub->delivery_count;
    return permit_check(p);
}

/* The caller's tables, without the patterns that cannot match a database. NULL means all. */
static const char *databases_of(const struct call *probe, struct kvs_arena *arena)
{
    const char *prefix = probe->hub->resp->conf->table_prefix, *kept = "";

    if (probe->req.tables == NULL) {
        return NULL;
    }
    for (struct kvs_slice rest = kvs_slice_str(probe->req.tables); rest.len > 0;) {
        struct kvs_slice pattern = kvs_list_next(&rest, ',');
        size_t plain_len = strcspn(pattern.ptr, "*?[\\,");

        if (strncmp(pattern.ptr, prefix, strnlen(prefix, plain_len)) == 0) {
            kept = kvs_arena_xprintf(arena, "%s%s%.*s", kept, *kept == '\0' ? "" : ",",
                                     (int)pattern.len, pattern.ptr);
        }
    }
    return kept;
}

static struct permit *permit_new(struct conn *c, uint32_t database)
{
    struct permit *p = kvs_xcalloc(c->hub->host, &resp_memory, sizeof *p);

    p->call = call_for_line(c->hub, NULL, kvs_buf_slice(&c->authorization));
    p->call->database = database;
    p->is_void = call_probe(p->call, &p->remains) != 0;
    if (p->is_void) {
        p->tables = ""; /* its frames are refused, so it must not share the fate of others */
    } else if (database == CHANNELS_DB) {
        p->tables = databases_of(p->call, &p->remains.arena);
    }
    LIST_INSERT_HEAD(&c->hub->permits, p, others);
    return p;
}

static void permit_free(struct permit *p)
{
    const struct kvs_host *host = p->call->hub->host;

    LIST_REMOVE(p, others);
    LIST_REMOVE(p, in_bucket);
    remains_free(&p->remains);
    call_abandon(p->call);
    kvs_free(host, &resp_memory, p, sizeof *p);
}

struct permit *permit_of(struct conn *c, uint32_t database)
{
    struct kvs_slice token = kvs_buf_slice(&c->authorization);
    uint32_t bucket = kvs_crc32c(database, token.ptr, token.len) % PERMIT_BUCKETS;
    struct permit *p = LIST_FIRST(&c->hub->permits_by_token[bucket]);

    while (p != NULL &&
           (p->call->database != database || !kvs_slice_eq(call_authorization(p->call), token))) {
        p = LIST_NEXT(p, in_bucket);
    }
    if (p == NULL || !permit_check(p)) {
        struct permit *fresh = permit_new(c, database);

        LIST_INSERT_HEAD(&c->hub->permits_by_token[bucket], fresh, in_bucket);
        if (p != NULL && fresh->is_void && texts_equal(p->tables, fresh->tables)) {
            permit_free(fresh); /* or a client that is refused could pile them up */
        } else {
            p = fresh;
        }
    }
    p->was_used = 1;
    return p;
}

/* One that no leader has confirmed has nothing to lose. Telling one may end others. */
static void members_expel(struct permit *p)
{
    LIST_HEAD(, member) confirmed = LIST_HEAD_INITIALIZER(confirmed);

    for (struct member *m = LIST_FIRST(&p->members), *next; m != NULL; m = next) {
        next = LIST_NEXT(m, in_permit);
        if (m->is_confirmed && (p->is_void || m->is_misplaced)) {
            LIST_REMOVE(m, in_permit);
            LIST_INSERT_HEAD(&confirmed, m, in_permit);
        }
    }
    while (!LIST_EMPTY(&confirmed)) {
        member_expel(LIST_FIRST(&confirmed));
    }
}

void permits_sweep(struct hub *hub)
{
    for (struct permit *p = LIST_FIRST(&hub->permits), *next; p != NULL; p = next) {
        next = LIST_NEXT(p, others);
        if (!permit_check(p) || p->has_misplaced) {
            members_expel(p);
        }
        if (LIST_EMPTY(&p->members) && (!p->was_used || hub->is_stopped)) {
            permit_free(p);
        } else {
            p->was_used = 0;
        }
    }
}
