/* SPDX-License-Identifier: MIT
 *
 * Reads the text of an option that is a list, such as its default; see kvs/support.h. It takes what
 * one line of settings takes, except nested maps and variables. */
#include <stdio.h>

#include "kvs/method.h"
#include "kvs/option.h"
#include "kvs/support.h"

struct reading {
    struct kvs_arena *arena;
    const char *at;
    const char **items; /* with room for one per byte of the text */
    uint64_t count;
};

static void spaces_skip(struct reading *r)
{
    r->at += strspn(r->at, " \t");
}

static char *single_quoted_take(struct reading *r)
{
    char *word = kvs_arena_xcalloc(r->arena, strlen(r->at)), *to = word;

    for (r->at++; *r->at != '\0'; *to++ = *r->at++) {
        if (*r->at == '\'' && *++r->at != '\'') {
            return word;
        }
    }
    return NULL;
}

static char *double_quoted_take(struct reading *r)
{
    struct kvs_json_reader json;
    struct kvs_json_value v;

    kvs_json_begin(&json, kvs_slice_str(r->at), r->arena);
    if (kvs_json_read(&json, &v) != 0) {
        return NULL;
    }
    r->at = json.at;
    return kvs_arena_xstrdup(r->arena, v.text);
}

/* Returns NULL if there is no word. As in YAML, a colon ends it only before a space. */
static char *word_take(struct reading *r)
{
    size_t n = 0, len = 0;
    char *word;

    spaces_skip(r);
    if (*r->at == '\'' || *r->at == '"') {
        word = *r->at == '"' ? double_quoted_take(r) : single_quoted_take(r);
    } else {
        for (; strchr(",[]{}", r->at[n]) == NULL && strncmp(r->at + n, ": ", 2) != 0; n++) {
            len = r->at[n] == ' ' || r->at[n] == '\t' ? len : n + 1;
        }
        word = len == 0 ? NULL : kvs_arena_xstrdup(r->arena, kvs_slice(r->at, len));
        r->at += n;
    }
    spaces_skip(r);
    return word;
}

static char *pair_take(struct reading *r)
{
    const char *name = word_take(r), *value;

    if (name == NULL || *r->at != ':') {
        return NULL;
    }
    r->at++;
    value = word_take(r);
    return value == NULL ? NULL : kvs_arena_xprintf(r->arena, "%s=%s", name, value);
}

/* Reads from the opening bracket to the end of the text. Returns 0 if that is malformed. */
static int brackets_take(struct reading *r, char closing)
{
    for (r->at++, spaces_skip(r); *r->at != closing; spaces_skip(r)) {
        const char *item = closing == '}' ? pair_take(r) : word_take(r);

        if (item == NULL || (*r->at != ',' && *r->at != closing)) {
            return 0;
        }
        r->items[r->count++] = item;
        r->at += *r->at == ',';
    }
    return r->at[1] == '\0';
}

static void words_take(struct reading *r)
{
    for (struct kvs_slice left = kvs_slice_str(r->at); left.len > 0;) {
        struct kvs_slice word = kvs_list_next(&left, ',');

        if (word.len > 0) {
            r->items[r->count++] = kvs_arena_xstrdup(r->arena, word);
        }
    }
}

const char *kvs_opt_set_list(const struct kvs_opt *opt, const char *text, struct kvs_arena *arena,
                             void *conf, char wrong[KVS_WRONG_SIZE])
{
    size_t len = strlen(text);
    struct reading r = {arena, text, kvs_arena_xcalloc(arena, (len + 1) * sizeof(char *)), 0};
    int is_map = (opt->flags & KVS_OPT_MAP) != 0, is_valid = 1;

    if (len > 0 && is_map) {
        is_valid = text[0] == '{' && brackets_take(&r, '}');
    } else if (text[0] == '[' && text[len - 1] == ']') { /* [::1]:9200 is a word */
        is_valid = brackets_take(&r, ']');
    } else if (strchr(text, ',') == NULL || (opt->flags & KVS_OPT_COMMAS) != 0) {
        words_take(&r);
    } else {
        is_valid = 0;
    }
    if (!is_valid) {
        (void)snprintf(wrong, KVS_WRONG_SIZE, "'%.60s' is not %s", text,
                       is_map ? "a map such as {name: value}" : "a list such as [a, b]");
        return wrong;
    }
    memcpy((char *)conf + opt->offset, &(struct kvs_str_list){r.items, r.count},
           sizeof(struct kvs_str_list));
    return NULL;
}
