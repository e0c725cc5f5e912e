/* SPDX-License-Identifier: MIT
 *
 * Finds what is probably a mistake, but not an error; see config.h:
 *
 *   ${db.hots} if there is a db.host. The client may know the name. Names are looked up in the
 *   configurations that the file belongs to according to its name.
 *   Placeholders that refer to each other.
 *   UTF-8 in a .properties file, which only our own clients get unchanged.
 *   Quotes around a value in a .properties file.
 *   A no-break space where YAML needs a normal one.
 *   Keys that cannot be nested, which only Spring's clients get. */
#include "config.h"
#include "yaml/fault.h"

#define TYPO_MAX     12u      /* maximum length of the part in which two similar names differ */
#define COMPARED_MAX 2000000u /* maximum number of keys compared for a file */
#define SIMILAR_MAX  20000u   /* of these, how many are compared closely */
#define NO_BREAK     "\xc2\xa0"
#define PART_MAX     8u /* maximum number of dashes considered in a file name */

struct search {
    const struct config *self;
    git_repository *repo;
    const char *commit, *path;
    struct kvs_arena *arena;
    struct composed found[PART_MAX];
    struct tree trees[PART_MAX];
    uint32_t count;
    uint32_t compared, similar;
};

/* Selects the documents of all configurations to which a file such as shop-prod.yml belongs:
 * shop-prod, and profile prod of shop. */
static int compose_all(struct search *s)
{
    const char *name = strrchr(s->path, '/');
    int len, rc = 0;

    name = name == NULL ? s->path : name + 1;
    len = (int)(strrchr(name, '.') - name);
    for (int cut = len; rc != KVS_ENOMEM && cut > 0 && s->count < PART_MAX; cut--) {
        struct asked who = {.name_count = 1, .profile_count = cut < len, .label = s->self->label};
        struct config_problems ignored = {0};

        if (cut < len && name[cut] != '-') {
            continue;
        }
        who.names[0] = kvs_arena_printf(s->arena, "%.*s", cut, name);
        who.profiles[0] = kvs_arena_printf(s->arena, "%.*s", cut < len ? len - cut - 1 : 0,
                                           name + cut + (cut < len));
        rc = who.names[0] == NULL || who.profiles[0] == NULL
                 ? KVS_ENOMEM
                 : compose(s->self, s->repo, s->commit, &who, DOOR_OWN, s->arena,
                           &s->found[s->count], &ignored, NULL);
        rc = rc != 0 ? rc
                     : compose_tree(&s->found[s->count], DOOR_OWN, s->arena, &s->trees[s->count],
                                    &ignored);
        s->count += rc == 0;
    }
    return rc == KVS_ENOMEM ? rc : 0;
}

/* Returns whether a value has this name, or a name that begins with it. */
static int is_known(const struct search *s, struct kvs_slice name)
{
    for (uint32_t i = 0; i < s->count; i++) {
        if (tree_find(&s->trees[i], name) != NULL) {
            return 1;
        }
    }
    return 0;
}

/* Whether two names are the same except for a short part, ignoring case. */
static int is_similar(struct kvs_slice a, struct kvs_slice b)
{
    size_t len = a.len < b.len ? a.len : b.len, longer = a.len + b.len - len, head = 0, tail = 0;

    if (longer - len > TYPO_MAX) {
        return 0;
    }
    while (head < len && (a.ptr[head] | 0x20) == (b.ptr[head] | 0x20)) {
        head++;
    }
    while (head + tail < len &&
           (a.ptr[a.len - 1 - tail] | 0x20) == (b.ptr[b.len - 1 - tail] | 0x20)) {
        tail++;
    }
    return longer - head - tail <= TYPO_MAX;
}

/* Returns the key that was probably meant, or NULL. */
static const char *nearest(struct search *s, struct kvs_slice name)
{
    const char *best = NULL;

    for (uint32_t i = 0; i < s->count; i++) {
        for (uint32_t k = 0; k < s->found[i].count; k++) {
            for (const struct value *v = s->found[i].list[k]->root.child; v != NULL; v = v->next) {
                const char *key = v->key.ptr;

                if (s->compared++ >= COMPARED_MAX || s->similar >= SIMILAR_MAX) {
                    return best;
                }
                if (is_similar(name, v->key)) {
                    s->similar++;
                    best =
                        kvs_nearest(name, (const char *const[]){best == NULL ? key : best,
                                                                best == NULL ? NULL : key, NULL});
                }
            }
        }
    }
    return best;
}

static int has_lower(struct kvs_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] >= 'a' && name.ptr[i] <= 'z') {
            return 1;
        }
    }
    return 0; /* it looks like an environment variable of the client */
}

/* Returns the next ${name} without a default after *p. ptr is NULL if there is none. */
static struct kvs_slice next_name(const char **p, const char *end)
{
    for (const char *at = *p; end - at > 3; at++) {
        const char *from = at + 2, *to = from;

        if (at[0] != '$' || at[1] != '{' || (at > *p && (at[-1] == '$' || at[-1] == '\\'))) {
            continue;
        }
        while (to < end && strchr("}:$ {", *to) == NULL) {
            to++;
        }
        if (to < end && *to == '}' && to > from) {
            *p = to;
            return kvs_slice(from, (size_t)(to - from));
        }
    }
    return kvs_slice(NULL, 0);
}

static void look_at(struct search *s, const struct value *v, struct config_problems *hints)
{
    const char *p = v->text.ptr, *end = p + v->text.len, *near;
    struct kvs_slice name;

    while (p != NULL && hints->count < CONFIG_PROBLEM_MAX &&
           (name = next_name(&p, end)).ptr != NULL) {
        if (!has_lower(name) || is_known(s, name) || (near = nearest(s, name)) == NULL) {
            continue;
        }
        config_problem_add(hints, v->path, v->line, v->column,
                           "there is no value named '%.*s', so clients get the placeholder "
                           "unchanged. Did you mean '%s'?",
                           (int)(name.len < 60 ? name.len : 60), name.ptr, near);
    }
}

/* Comes last, because it replaces the placeholders in the trees. */
static int find_cycle(struct search *s, struct config_problems *hints)
{
    for (uint32_t i = 0; i < s->count; i++) {
        struct config_problems found = {0};
        struct resolver r = tree_resolver(&s->trees[i], &found);

        r.strict = 1;
        if (values_resolve(&r, &s->trees[i].root) == KVS_ENOMEM) {
            return KVS_ENOMEM;
        }
        config_problems_merge(hints, &found);
    }
    return 0;
}

static int try_nesting(const struct document *d, struct kvs_arena *arena,
                       struct config_problems *hints)
{
    uint32_t rank = 1;
    struct tree tree;
    int rc = 0;

    tree_init(&tree, DOOR_OWN, arena);
    for (; rc == 0 && d != NULL; d = d->next, rank++) {
        for (const struct value *v = d->root.child; rc == 0 && v != NULL; v = v->next) {
            rc = tree_put(&tree, v, rank, hints);
        }
    }
    return rc == KVS_ENOMEM ? rc : 0;
}

static void look_at_quotes(const struct value *v, struct config_problems *hints)
{
    struct kvs_slice s = v->text;

    if (s.len >= 2 && (*s.ptr == '"' || *s.ptr == '\'') &&
        memchr(s.ptr + 1, *s.ptr, s.len - 1) == s.ptr + s.len - 1) {
        config_problem_add(hints, v->path, v->line, v->column,
                           "in a .properties file, these quotes are a part of the value");
    }
}

static int has_blank_after(struct kvs_slice s, char sign)
{
    for (size_t i = 0; i + 2 < s.len; i++) {
        if (s.ptr[i] == sign && memcmp(s.ptr + i + 1, NO_BREAK, 2) == 0) {
            return 1;
        }
    }
    return 0;
}

/* After a colon or a dash it makes a text of a map or a list, and before a key it indents
 * nothing. */
static void look_at_blanks(const struct value *v, struct config_problems *hints)
{
    int is_in_word =
        v->kind == VALUE_WORD && (has_blank_after(v->text, ':') ||
                                  (v->text.len > 2 && memcmp(v->text.ptr, "-" NO_BREAK, 3) == 0));

    if (is_in_word || has_blank_after(v->key, '.') || strncmp(v->key.ptr, NO_BREAK, 2) == 0) {
        config_problem_add(hints, v->path, v->line, v->column, "there is " YAML_FAULT_BLANK);
    }
}

int hints_find(const struct config *self, git_repository *repo, const char *commit,
               const char *path, const struct document *d, struct kvs_arena *arena,
               struct config_problems *hints)
{
    struct search s = {.self = self, .repo = repo, .commit = commit, .path = path, .arena = arena};
    int rc = try_nesting(d, arena, hints), is_composed = 0;

    if (d != NULL && d->garbled_line != 0) {
        config_problem_add(hints, path, d->garbled_line, 1,
                           "this file is UTF-8, but Spring's clients get it as ISO 8859-1, with "
                           "garbled characters. For them, write \\u00e9 for an accented e, save it "
                           "without a byte order mark, or use YAML");
    }
    for (; rc == 0 && d != NULL; d = d->next) {
        for (const struct value *v = d->root.child; rc == 0 && v != NULL; v = v->next) {
            if (strcmp(strrchr(path, '.'), ".properties") == 0) {
                look_at_quotes(v, hints);
            } else {
                look_at_blanks(v, hints);
            }
            if ((v->kind != VALUE_TEXT && v->kind != VALUE_WORD) ||
                memchr(v->text.ptr, '$', v->text.len) == NULL) {
                continue;
            }
            rc = is_composed ? 0 : compose_all(&s);
            is_composed = 1;
            if (rc == 0) {
                look_at(&s, v, hints);
            }
        }
    }
    return rc != 0 ? rc : find_cycle(&s, hints);
}
