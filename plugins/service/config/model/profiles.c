/* SPDX-License-Identifier: MIT
 *
 * Conditions of documents; see model.h.
 *
 *   spring.config.activate.on-profile: prod & (eu | us)     !prod; a list means "one of"
 *   spring.profiles: prod,!eu                               the older form
 *   spring.config.activate.on-cloud-platform: kubernetes    never true here
 *
 * Profiles can include others, but only in files without a profile, and not if `default` is
 * requested. Included profiles take precedence over the requested ones.
 *
 *   spring.profiles.include: db,mail
 *   spring.profiles.group.prod: [eu, metrics] */
#include "model.h"

struct expression {
    const char *p, *end;
    const char *const *profiles;
    uint32_t count;
    int wrong;
};

static int is_or(struct expression *e, uint32_t depth);

static void skip_blanks(struct expression *e)
{
    while (e->p < e->end && *e->p == ' ') {
        e->p++;
    }
}

static int is_active(const struct expression *e, struct kvs_slice name)
{
    for (uint32_t i = 0; i < e->count; i++) {
        if (kvs_slice_eq_str(name, e->profiles[i])) {
            return 1;
        }
    }
    return 0;
}

/* Evaluates NAME, !NAME or (..). Recursion is limited. */
static int is_one(struct expression *e, uint32_t depth)
{
    const char *from;
    int truth;

    skip_blanks(e);
    if (depth > CONFIG_DEPTH_MAX || e->p == e->end) {
        e->wrong = 1;
        return 0;
    }
    if (*e->p == '!') {
        e->p++;
        return !is_one(e, depth + 1);
    }
    if (*e->p == '(') {
        e->p++;
        truth = is_or(e, depth + 1);
        e->wrong |= e->p == e->end || *e->p != ')';
        e->p += e->p < e->end;
    } else {
        from = e->p;
        while (e->p < e->end && strchr("()&|! ", *e->p) == NULL) {
            e->p++;
        }
        e->wrong |= e->p == from;
        truth = is_active(e, kvs_slice(from, (size_t)(e->p - from)));
    }
    skip_blanks(e);
    return truth;
}

/* Evaluates a & b & c, or a | b | c. Mixing them requires parentheses. */
static int is_or(struct expression *e, uint32_t depth)
{
    int truth = is_one(e, depth);
    char sign = e->p < e->end ? *e->p : ')';

    while (!e->wrong && e->p < e->end && *e->p != ')') {
        int more;

        e->wrong |= *e->p != sign || (sign != '&' && sign != '|');
        e->p++;
        more = is_one(e, depth);
        truth = sign == '&' ? truth && more : truth || more;
    }
    return truth;
}

/* Evaluates a list such as "a & b, c", one element of which must be true. */
static int is_one_of(const struct value *v, const char *const *profiles, uint32_t count,
                     struct config_problems *problems)
{
    const char *p = v->text.ptr, *end = p + v->text.len;
    int truth = 0;

    while (p < end) {
        const char *comma = memchr(p, ',', (size_t)(end - p));
        struct expression e = {p, comma == NULL ? end : comma, profiles, count, 0};

        truth |= is_or(&e, 0);
        if (e.wrong || e.p < e.end) {
            config_problem_add(problems, v->path, v->line, v->column,
                               "'%.*s' is not a profile expression: 'a', '!a', 'a & b', 'a | b'; "
                               "mixing & and | needs parentheses",
                               (int)(v->text.len < 60 ? v->text.len : 60), v->text.ptr);
            return 0;
        }
        p = comma == NULL ? end : comma + 1;
    }
    return truth;
}

/* Returns whether this is the name of v, or of the list that contains it. Ignores case and
 * dashes. */
static int is_called(const struct value *v, const char *name)
{
    const char *p = v->key.ptr, *end = p + v->key.len;

    for (; p < end && *name != '\0'; p++) {
        if (*p == '-') {
            continue;
        }
        if ((*p >= 'A' && *p <= 'Z' ? *p | 0x20 : *p) != *name++) {
            return 0;
        }
    }
    return *name == '\0' && (p == end || *p == '[');
}

int document_applies(const struct document *d, const char *const *profiles, uint32_t count,
                     struct config_problems *problems)
{
    int is_bound = 0, fits = 0;

    for (const struct value *v = d->root.child; v != NULL; v = v->next) {
        if (v->key.len < 15 || memcmp(v->key.ptr, "spring.", 7) != 0) {
            continue;
        }
        if (is_called(v, "spring.config.activate.oncloudplatform")) {
            return 0;
        }
        if ((is_called(v, "spring.config.activate.onprofile") || is_called(v, "spring.profiles")) &&
            v->text.len > 0) {
            is_bound = 1;
            fits |= is_one_of(v, profiles, count, problems);
        }
    }
    return !is_bound || fits;
}

/* ---- lists ----------------------------------------------------------------------------------- */

/* Returns whether a value is named `key`, or is an element of a list with that name. */
static int is_of(const struct value *v, const char *key)
{
    size_t n = strlen(key);

    return v->key.len >= n && memcmp(v->key.ptr, key, n) == 0 &&
           (v->key.len == n || v->key.ptr[n] == '[');
}

/* Returns the comma or semicolon after an element. Semicolons only separate files: in locations
 * such as aws-secretsmanager:a;b they mean something to the client. */
static const char *element_end(const char *p, const char *end)
{
    int is_file = 1;

    for (const char *word = p; p < end && *p != ',' && (*p != ';' || !is_file); p++) {
        if (*p == ':') {
            struct kvs_slice prefix = kvs_slice(word, (size_t)(p - word));

            is_file &= kvs_word_index(kvs_list_next(&prefix, ','),
                                      (const char *const[]){"optional", "file", NULL}) >= 0;
            word = p + 1;
        }
    }
    return p;
}

uint32_t document_list(const struct document *d, const char *key, struct listed *list, uint32_t max)
{
    uint32_t count = 0;

    for (const struct value *v = d->root.child; v != NULL; v = v->next) {
        const char *p = v->text.ptr, *end = p + v->text.len, *from, *to;

        for (; is_of(v, key) && p < end; p = to + 1) {
            from = p;
            to = element_end(p, end);
            while (from < to && *from == ' ') {
                from++;
            }
            for (p = to; p > from && p[-1] == ' ';) {
                p--;
            }
            if (p > from && count++ < max) {
                list[count - 1] = (struct listed){v, kvs_slice(from, (size_t)(p - from))};
            }
        }
    }
    return count;
}

/* ---- included profiles ----------------------------------------------------------------------- */

struct expansion {
    struct document *const *list; /* highest precedence first */
    uint32_t list_count;
    struct kvs_arena *arena;
    const char **profiles; /* [CONFIG_PROFILE_MAX] */
    uint32_t count;
};

static int has_profile(const struct expansion *e, struct kvs_slice name)
{
    for (uint32_t i = 0; i < e->count; i++) {
        if (kvs_slice_eq_str(name, e->profiles[i])) {
            return 1;
        }
    }
    return 0;
}

static int add_with_group(struct expansion *e, struct kvs_slice name);

/* Adds the profiles from the first document that has any. */
static int add_values(struct expansion *e, const char *key)
{
    struct listed words[CONFIG_PROFILE_MAX];
    uint32_t count = 0;
    int rc = 0;

    for (uint32_t i = 0; count == 0 && i < e->list_count; i++) {
        /* `problems` may be NULL, because the condition was checked when the file was parsed. */
        if (document_applies(e->list[i], NULL, 0, NULL)) {
            count = document_list(e->list[i], key, words, CONFIG_PROFILE_MAX);
        }
    }
    for (uint32_t i = 0; rc == 0 && i < count; i++) {
        rc = i == CONFIG_PROFILE_MAX ? KVS_ETOOMANY : add_with_group(e, words[i].text);
    }
    return rc;
}

/* Adds a profile and those in its group. Recursion is limited by the number of profiles. */
static int add_with_group(struct expansion *e, struct kvs_slice name)
{
    const char *key;

    if (has_profile(e, name)) {
        return 0;
    }
    if (e->count == CONFIG_PROFILE_MAX) {
        return KVS_ETOOMANY;
    }
    e->profiles[e->count] = kvs_arena_strdup(e->arena, name);
    key = kvs_arena_printf(e->arena, "spring.profiles.group.%.*s", (int)name.len, name.ptr);
    return e->profiles[e->count++] == NULL || key == NULL ? KVS_ENOMEM : add_values(e, key);
}

int profiles_expand(struct document *const *list, uint32_t list_count, struct kvs_arena *arena,
                    const char **profiles, uint32_t *count)
{
    struct expansion e = {list, list_count, arena, profiles, *count};
    const char *asked[CONFIG_PROFILE_MAX];
    int rc = 0;

    if (has_profile(&e, kvs_slice_str("default"))) {
        return 0;
    }
    memcpy(asked, profiles, *count * sizeof *asked);
    e.count = 0;
    for (uint32_t i = 0; rc == 0 && i < *count; i++) {
        rc = add_with_group(&e, kvs_slice_str(asked[i]));
    }
    rc = rc != 0 ? rc : add_values(&e, "spring.profiles.include");
    *count = e.count;
    return rc;
}
