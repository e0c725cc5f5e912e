/* SPDX-License-Identifier: MIT
 *
 * The restrictions of a token or grant, as the host carries them. They are text, in files as in
 * kvs_request.restrictions: words, of which only deny=LIST and channels=LIST count. What the lists
 * mean is up to a plugin; see struct restriction_rules.
 *
 * In a tokens file, the line of such a token has its hash with all bits inverted. So a reader that
 * ignores these words never finds the token. */
#ifndef KVS_RESTRICTIONS_H
#define KVS_RESTRICTIONS_H

#include "kvs/method.h"
#include "kvs/support.h"

#define RESTRICTION_DENY     "deny="
#define RESTRICTION_CHANNELS "channels="

#define RESTRICTIONS_SIZE_MAX 800u /* of both lists and the tables, for a token of the cluster */

/* ---- the text -------------------------------------------------------------------------------- */

struct restrictions {
    struct kvs_slice deny, channels; /* the lists; ptr is NULL if there is none */
};

/* Reads the words up to a comment. */
struct restrictions restrictions_read(struct kvs_slice text);
/* Those of a token. `end` as for kvs_credential_rate. */
struct restrictions restrictions_of_token(const struct kvs_credential *c, const char *end);
/* Takes the next word that begins with this name, and returns its list; or ptr is NULL. */
struct kvs_slice restrictions_next(struct kvs_slice *text, const char *name);
/* Whether a word occurs twice, as it may only where grants were combined. */
int restrictions_repeat(struct kvs_slice text);

static inline int restrictions_exist(struct restrictions r)
{
    return r.deny.ptr != NULL || r.channels.ptr != NULL;
}

/* Adds them to the line that kvs_credential_add has just written. */
void restrictions_add(struct kvs_buf *text, struct restrictions r);
void restrictions_invert_hash(unsigned char *hash, size_t size);

/* ---- their meaning --------------------------------------------------------------------------- */

struct grant_rights {
    uint32_t role;
    const char *tables;       /* NULL: all */
    const char *restrictions; /* or NULL */
};

/* If table.ptr is NULL: whether it covers all tables. */
static inline int grant_covers(const struct grant_rights *g, struct kvs_slice table)
{
    return g->tables == NULL || (table.ptr != NULL && kvs_table_in(g->tables, table));
}

/* A caller with several grants, and what it asks for. */
struct grant_sum {
    const struct grant_rights *grants; /* [count] */
    uint32_t count;
    uint32_t role;                   /* that they add up to */
    const struct kvs_method *method; /* NULL if the question is about no request */
    uint32_t needs;                  /* the role that the method needs */
    uint32_t replaces_tables;        /* it has or implies that flag */
    struct kvs_slice scope;          /* see KVS_PARAM_SCOPE; or ptr is NULL */
    const char *setting;             /* see `option` */
};

/* The host asks these about every restriction, on any thread. */
struct restriction_rules {
    /* An option of transports. Its value is the `setting`, which is NULL if none here has it. */
    const char *option;
    /* For what users write. Returns 0, or KVS_EINVAL with a message that begins with the word. */
    int (*check)(struct restrictions r, struct kvs_error *err);
    /* Whether the tables of a grant count, whose role is below the caller's but enough for the
     * method. Its restrictions would be lost. */
    int (*widens)(const struct grant_sum *sum, const struct grant_rights *g);
    /* Writes the restrictions that the grants add up to into an empty buffer. */
    void (*combine)(const struct grant_sum *sum, struct kvs_arena *arena, struct kvs_buf *ret);
    /* Returns why req->restrictions forbid the request, or NULL. `table` is the one in its path. */
    const char *(*refusal)(const struct kvs_request *req, struct kvs_slice table,
                           int replaces_tables, const char *setting);
    /* Whether the caller must not see the keys of other callers' requests. */
    int (*hides_keys)(const char *restrictions);
};

/* A plugin defines this, and links it into kvsd. It is not loaded, because `kvsd token new` has no
 * settings, and because servers without that plugin must give a caller the same rights. If none
 * does, the host refuses all restrictions, and every caller who has one. */
extern const struct restriction_rules linked_restriction_rules;

#endif
