/* SPDX-License-Identifier: MIT
 *
 * The claims in the state machine (B7); see copy.h. */
#include <string.h>

#include "machine.h"

#define CLAIMS_BYTES_MAX (512u << 10)

static uint64_t until_of(const json_t *claim)
{
    return (uint64_t)json_integer_value(json_object_get(claim, "until"));
}

static int covers(const json_t *claim, const char *table)
{
    return json_object_get(json_object_get(claim, "tables"), table) != NULL;
}

json_t *state_claims(const struct meta_state *s)
{
    return object_read(&s->claims);
}

struct claimant claim_of(json_t *claims, const char *table)
{
    const char *owner;
    json_t *claim;

    json_object_foreach(claims, owner, claim)
    {
        if (covers(claim, table)) {
            const char *by = json_string_value(json_object_get(claim, "by"));

            return (struct claimant){owner, by == NULL ? "" : by, until_of(claim)};
        }
    }
    return (struct claimant){"", "", 0};
}

/* Its copies last, too. */
static void renew(struct meta_work *w, json_t *claim)
{
    (void)json_object_set_new(claim, "until", json_integer((json_int_t)w->now + CLAIM_MS));
    for (uint32_t k = 0; k < w->s->table_count; k++) {
        struct meta_table *t = w->s->tables[k];

        if (state_is_copy(t) && covers(claim, t->restore.name)) {
            t = state_own(w->s, t);
            t->restore.until_ms = w->now + state_copy_lifetime(t);
            t->restore.is_owned = 1;
        }
    }
}

static int take(const struct meta_work *w, json_t *claims, const char *owner, const json_t *cmd)
{
    json_t *tables = json_object_get(cmd, "tables"), *o;
    const char *name;
    void *next;

    (void)json_object_del(claims, owner);
    json_object_foreach_safe(claims, next, name, o)
    {
        if (until_of(o) + COPY_KEPT_MS < w->now) {
            (void)json_object_del(claims, name);
        }
    }
    json_object_foreach(tables, name, o)
    {
        struct claimant other = claim_of(claims, name);

        if (other.until_ms > w->now) {
            return KVS_ECONFLICT;
        }
        (void)json_object_del(claims, other.owner);
    }
    if (json_object_size(tables) > 0) {
        o = json_pack("{s:O, s:O*}", "tables", tables, "by", json_object_get(cmd, "by"));
        (void)json_object_set_new(claims, owner, o);
    }
    return json_dumpb(claims, NULL, 0, JSON_COMPACT) > CLAIMS_BYTES_MAX ? KVS_ETOOMANY : 0;
}

/* {"op":"restore.claim","owner":id,"by":text?,"tables":{name:true,..}?}. Without tables, it renews
 * the claim; with none, it ends it. */
int restore_claim(struct meta_work *w, const json_t *cmd)
{
    const char *owner = command_text(cmd, "owner", OWNER_LEN_MAX);
    json_t *claims = state_claims(w->s);
    int rc = owner == NULL || *owner == '\0'          ? KVS_EINVAL
             : json_object_get(cmd, "tables") != NULL ? take(w, claims, owner, cmd)
             : json_object_get(claims, owner) == NULL ? KVS_ENOTFOUND
                                                      : 0;

    if (rc == 0) {
        renew(w, json_object_get(claims, owner));
        object_write(&w->s->claims, claims);
    }
    json_decref(claims);
    return rc;
}

void claims_note(struct meta_work *w, const struct meta_table *copy)
{
    json_t *claims = state_claims(w->s);
    const char *owner = claim_of(claims, copy->restore.name).owner;

    if (copy->restore.is_owned) {
        renew(w, json_object_get(claims, owner));
    } else {
        (void)json_object_del(claims, owner);
    }
    object_write(&w->s->claims, claims);
    json_decref(claims);
}
