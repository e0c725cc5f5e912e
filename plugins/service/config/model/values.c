/* SPDX-License-Identifier: MIT
 *
 * Replaces the placeholders in values; see model.h.
 *
 *   ${db.host}          the value with that name in the same configuration, from any document
 *   ${db.host:local}    or this default, which may contain placeholders
 *   ${db.host:-local}   the same for clients of our own routes; for Spring the default is "-local"
 *   $${NAME}            a literal ${NAME} for our own clients; \${NAME} for those of Spring
 *
 * Placeholders without a value or default stay unchanged, since the client may have a variable of
 * that name. For our own clients, a value that consists of a single placeholder takes the type of
 * what it refers to, for example a number; every other value with placeholders becomes text.
 * Decrypted values are not searched for placeholders. */
#include "model.h"

#define STEP_MAX     32u         /* maximum nesting of placeholders that refer to placeholders */
#define VALUE_MAX    (64u << 10) /* by how much placeholders may make a value longer */
#define GROWN_MAX    (16u << 20) /* maximum size of all resolved values of a configuration */
#define SEARCHED_MAX (64u << 20) /* each "${" without a "}" is followed to the end of its text */

#define TOO_LONG "makes the values longer than 16 MiB in total once their placeholders are resolved"

enum { STATE_NEW = 0, STATE_RUNNING = 1, STATE_DONE = VALUE_IS_FINAL };

struct place { /* the value whose text is being written */
    struct resolver *r;
    const struct value *v; /* where to report problems */
    struct kvs_buf *out;
    struct value whole; /* the value if the text is a single placeholder */
    size_t size_max;
};

static int expand(struct place *at, struct kvs_slice text, uint32_t steps);
static int resolve(struct resolver *r, struct value *v, uint32_t steps);

static int complain(const struct place *at, const char *what)
{
    size_t len = at->v->text.len < 80 ? at->v->text.len : 80;

    config_problem_add(at->r->problems, at->v->path, at->v->line, at->v->column, "'%.*s' %s",
                       (int)len, at->v->text.ptr, what);
    return KVS_ECONFLICT;
}

/* Returns the "}" that ends the placeholder at p, or NULL. */
static const char *closing(const char *p, const char *end)
{
    uint32_t depth = 0;

    for (; p < end; p++) {
        if (*p == '}' && depth-- == 0) {
            return p;
        }
        depth += *p == '{';
    }
    return NULL;
}

/* Returns the ":" between name and default, or the end. */
static const char *separator(struct kvs_slice inside)
{
    const char *end = inside.ptr + inside.len;
    uint32_t depth = 0;

    for (const char *p = inside.ptr; p < end; p++) {
        if (*p == ':' && depth == 0) {
            return p;
        }
        depth += *p == '{';
        depth -= *p == '}' && depth > 0;
    }
    return end;
}

/* Returns the scalar value with that name. *ret_rc is set if the reference is circular, or the
 * value is too long. */
static const struct value *look_up(struct place *at, struct kvs_slice name, uint32_t steps,
                                   int *ret_rc)
{
    struct value *v = at->r->find(at->r->among, name);

    if (v == NULL || v->kind == VALUE_GAP ||
        ((v->kind == VALUE_MAP || v->kind == VALUE_LIST) && v->count > 0) ||
        (v->kind != VALUE_TEXT && v->kind != VALUE_PLAIN && at->r->door == DOOR_OWN)) {
        return NULL;
    }
    if (v->state == STATE_RUNNING || steps > STEP_MAX) {
        *ret_rc = at->r->strict ? complain(at, "refers back to itself") : 0;
        return NULL;
    }
    if (v->state == STATE_NEW) {
        *ret_rc = resolve(at->r, v, steps + 1);
    }
    return v;
}

/* Appends the replacement of ${inside}. */
static int replace(struct place *at, struct kvs_slice inside, uint32_t steps)
{
    const char *end = inside.ptr + inside.len, *colon = separator(inside);
    struct kvs_slice name = kvs_slice(inside.ptr, (size_t)(colon - inside.ptr));
    size_t before = at->out->len;
    const struct value *v;
    int rc = 0;

    /* The name may contain a placeholder, as in ${db.${kind}}. */
    if (memchr(name.ptr, '$', name.len) != NULL) {
        rc = expand(at, name, steps + 1);
        at->r->grown += at->out->len - before;
        rc = rc == 0 && at->r->grown > GROWN_MAX ? complain(at, TOO_LONG) : rc;
        name = kvs_slice(at->out->len > before ? at->out->ptr + before : "", at->out->len - before);
        name.ptr = kvs_arena_strdup(at->r->arena, name);
        at->out->len = before;
        rc = rc == 0 && name.ptr == NULL ? KVS_ENOMEM : rc;
    }
    v = rc == 0 ? look_up(at, name, steps, &rc) : NULL;
    if (rc != 0) {
        return rc;
    }
    if (v != NULL) {
        at->whole = *v;
        kvs_buf_append(at->out, v->text.ptr, v->text.len);
        return 0;
    }
    at->whole = (struct value){.kind = VALUE_WORD};
    if (colon == end) {
        kvs_buf_append_str(at->out, "${");
        kvs_buf_append(at->out, inside.ptr, inside.len);
        kvs_buf_append_str(at->out, "}");
        return 0;
    }
    colon += at->r->door == DOOR_OWN && colon + 1 < end && colon[1] == '-' ? 2 : 1;
    return expand(at, kvs_slice(colon, (size_t)(end - colon)), steps + 1);
}

/* Appends a text with its placeholders replaced. Recursion is limited to STEP_MAX. */
static int expand(struct place *at, struct kvs_slice text, uint32_t steps)
{
    const char *p = text.ptr, *end = p + text.len,
               *escape = at->r->door == DOOR_OWN ? "$${" : "\\${";
    int rc = steps > STEP_MAX ? complain(at, "has more than 32 nested placeholders") : 0;

    while (rc == 0 && p < end) {
        int opens = end - p > 2 && p[0] == '$' && p[1] == '{';
        const char *close = opens ? closing(p + 2, end) : NULL;

        at->r->searched += opens && close == NULL ? (size_t)(end - p) : 0;
        if (at->r->searched > SEARCHED_MAX) {
            rc = complain(at, "has too many ${ without a closing }");
        } else if (at->out->len > at->size_max) {
            rc = complain(at, "becomes too long once its placeholders are resolved");
        } else if (end - p > 2 && memcmp(p, escape, 3) == 0) {
            kvs_buf_append_str(at->out, "${");
            p += 3;
        } else if (close != NULL) {
            rc = replace(at, kvs_slice(p + 2, (size_t)(close - p - 2)), steps);
            p = close + 1;
        } else {
            const char *next = p + 1;

            while (next < end && *next != '$' && *next != '\\') {
                next++;
            }
            kvs_buf_append(at->out, p, (size_t)(next - p));
            p = next;
        }
    }
    return rc != 0 ? rc : at->out->failed ? KVS_ENOMEM : 0;
}

int text_resolve(struct resolver *r, const struct value *blame, struct kvs_slice text,
                 size_t size_max, struct kvs_buf *out)
{
    struct place at = {.r = r, .v = blame, .out = out, .size_max = size_max};

    return expand(&at, text, 0);
}

/* Whether the text consists of a single placeholder. */
static int is_whole(struct kvs_slice s)
{
    return s.len > 3 && s.ptr[0] == '$' && s.ptr[1] == '{' &&
           closing(s.ptr + 2, s.ptr + s.len) == s.ptr + s.len - 1;
}

/* Replaces the placeholders in a value. Recursion is limited to STEP_MAX. */
static int resolve(struct resolver *r, struct value *v, uint32_t steps)
{
    struct place at = {.r = r, .v = v, .size_max = v->text.len + VALUE_MAX};
    struct kvs_arena *arena = r->arena;
    struct kvs_buf b;
    int rc;

    if (v->kind != VALUE_TEXT || v->state != STATE_NEW ||
        memchr(v->text.ptr, '$', v->text.len) == NULL) {
        return 0;
    }
    kvs_buf_init(&b, arena->host, &config_memory);
    at.out = &b;
    v->state = STATE_RUNNING;
    rc = expand(&at, v->text, steps);
    v->state = STATE_DONE;
    r->grown += b.len;
    if (rc == 0 && r->grown > GROWN_MAX) {
        rc = complain(&at, TOO_LONG);
    }
    if (rc == 0) {
        int keeps_type = r->door == DOOR_OWN && is_whole(v->text);

        v->text = kvs_slice(kvs_arena_strdup(arena, kvs_buf_slice(&b)), b.len);
        v->kind = !keeps_type ? VALUE_TEXT
                  : at.whole.kind != VALUE_WORD && kvs_slice_eq(at.whole.text, v->text)
                      ? at.whole.kind
                      : VALUE_WORD;
        rc = v->text.ptr == NULL ? KVS_ENOMEM : 0;
        value_settle(v, DOOR_OWN, arena);
    }
    kvs_buf_fini(&b);
    return rc;
}

/* Recursion is limited to CONFIG_DEPTH_MAX. */
int values_resolve(struct resolver *r, struct value *root)
{
    int rc = resolve(r, root, 0);

    for (struct value *c = root->child; rc == 0 && c != NULL; c = c->next) {
        rc = values_resolve(r, c);
    }
    return rc;
}

static struct value *find_in_tree(const void *among, struct kvs_slice name)
{
    return tree_find(among, name);
}

struct resolver tree_resolver(const struct tree *t, struct config_problems *problems)
{
    return (struct resolver){.arena = t->all.arena,
                             .problems = problems,
                             .door = t->door,
                             .find = find_in_tree,
                             .among = t};
}
