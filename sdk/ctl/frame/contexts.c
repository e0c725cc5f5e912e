/* SPDX-License-Identifier: MIT
 *
 * Named clusters, from ~/.config/kvs.yaml. The names of files in it are relative to its folder.
 *
 *   default: dev
 *   contexts:
 *     dev: {endpoints: ["http://127.0.0.1:9200"]} */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "frame/ctl.h"
#include "yaml/fault.h"

#define BOOK_MAX (1u << 20)

static const char *const TOP_MEMBERS[] = {"default", "contexts", NULL};
static const char *const MEMBERS[] = {"endpoints", "config_endpoints", "ca_file", "cert_file",
                                      "key_file",  "token_file",       NULL};

/* The file with the contexts. */
struct book {
    char *path, *folder;
    yaml_document_t doc;
    const yaml_node_t *contexts;
    const char *fallback; /* the default context, or NULL */
};

static const yaml_node_t *node_at(const struct book *b, int index)
{
    return &b->doc.nodes.start[index - 1];
}

static int is_missing(const yaml_node_t *node)
{
    return node == NULL || (node->type == YAML_SCALAR_NODE && node->data.scalar.length == 0 &&
                            node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE);
}

static char *scalar(struct ctl *ctl, const yaml_node_t *node)
{
    if (is_missing(node) || node->type != YAML_SCALAR_NODE) {
        return NULL;
    }
    return textf(ctl, "%s", (const char *)node->data.scalar.value);
}

/* Returns 0 for anything but a map. */
static size_t member_count(const yaml_node_t *map)
{
    if (map == NULL || map->type != YAML_MAPPING_NODE) {
        return 0;
    }
    return (size_t)(map->data.mapping.pairs.top - map->data.mapping.pairs.start);
}

static const char *key_at(const struct book *b, const yaml_node_t *map, size_t index)
{
    const yaml_node_t *key = node_at(b, map->data.mapping.pairs.start[index].key);

    return key->type == YAML_SCALAR_NODE ? (const char *)key->data.scalar.value : "";
}

static const yaml_node_t *member_of(const struct book *b, const yaml_node_t *map, const char *name)
{
    for (size_t i = 0; i < member_count(map); i++) {
        if (strcmp(key_at(b, map, i), name) == 0) {
            return node_at(b, map->data.mapping.pairs.start[i].value);
        }
    }
    return NULL;
}

static enum outcome malformed(struct ctl *ctl, const struct book *b, const char *what)
{
    return fail(ctl, MISUSED, "%s: %s", b->path, what);
}

static enum outcome parse(struct ctl *ctl, struct book *b)
{
    enum outcome how = DONE;
    struct yaml_fault f;
    yaml_parser_t parser;
    struct kvs_error err;
    struct kvs_buf text;

    kvs_buf_init(&text, &ctl_heap, &ctl_memory);
    if (kvs_text_read(&text, b->path, BOOK_MAX, &err) != 0) {
        kvs_buf_fini(&text);
        return fail(ctl, MISUSED, "%s", err.msg);
    }
    if (yaml_fault_find_misread(kvs_buf_slice(&text), &f)) {
        kvs_buf_fini(&text);
        return fail(ctl, MISUSED, "%s:%u:%u: %s", b->path, f.line, f.column, f.text);
    }
    if (!yaml_parser_initialize(&parser)) {
        kvs_buf_fini(&text);
        return malformed(ctl, b, "out of memory");
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)text.ptr, text.len);
    if (!yaml_parser_load(&parser, &b->doc)) {
        f = yaml_fault_of(&parser, kvs_buf_slice(&text));
        how = fail(ctl, MISUSED, "%s:%u:%u: %s", b->path, f.line, f.column, f.text);
    }
    yaml_parser_delete(&parser);
    kvs_buf_fini(&text);
    return how;
}

/* `members` is NULL if any name is allowed. */
static enum outcome check_members(struct ctl *ctl, const struct book *b, const char *name,
                                  const yaml_node_t *map, const char *const *members)
{
    for (size_t i = 0; i < member_count(map); i++) {
        const char *key = key_at(b, map, i);
        char guess[KVS_GUESS_SIZE];

        if (members != NULL && kvs_word_index(kvs_slice_str(key), members) < 0) {
            return malformed(ctl, b,
                             textf(ctl, "%s has an unknown member '%s'%s", name, key,
                                   kvs_guess(kvs_slice_str(key), members, guess)));
        }
        if (member_of(b, map, key) != node_at(b, map->data.mapping.pairs.start[i].value)) {
            return malformed(ctl, b, textf(ctl, "%s has '%s' twice: remove one", name, key));
        }
    }
    return DONE;
}

/* Reads the file with the contexts. A missing or empty file is not an error; b->contexts is then
 * NULL. */
static enum outcome book_open(struct ctl *ctl, struct book *b)
{
    const char *xdg = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
    const yaml_node_t *root;
    enum outcome how;

    memset(b, 0, sizeof *b);
    b->folder = xdg != NULL && *xdg == '/' ? textf(ctl, "%s", xdg)
                                           : textf(ctl, "%s/.config", home == NULL ? "" : home);
    b->path = textf(ctl, "%s/kvs.yaml", b->folder);
    if (access(b->path, R_OK) != 0) {
        return errno == ENOENT || errno == ENOTDIR ? DONE : malformed(ctl, b, strerror(errno));
    }
    how = parse(ctl, b);
    root = yaml_document_get_root_node(&b->doc);
    if (how != DONE || is_missing(root)) {
        return how;
    }
    how = check_members(ctl, b, "the file", root, TOP_MEMBERS);
    if (how != DONE) {
        return how;
    }
    b->contexts = member_of(b, root, "contexts");
    b->fallback = scalar(ctl, member_of(b, root, "default"));
    if (b->contexts != NULL && is_missing(b->contexts)) {
        b->contexts = NULL;
    } else if (b->contexts == NULL || b->contexts->type != YAML_MAPPING_NODE) {
        return malformed(ctl, b, "expected 'contexts' to be a map of cluster names");
    }
    return check_members(ctl, b, "'contexts'", b->contexts, NULL);
}

static void book_close(struct book *b)
{
    yaml_document_delete(&b->doc);
}

/* Returns a list such as ["a", "b"] as "a,b", and a single word as it is. */
static char *words_of(struct ctl *ctl, const struct book *b, const yaml_node_t *context,
                      const char *member)
{
    const yaml_node_t *list = member_of(b, context, member);
    char *out = NULL;

    if (list == NULL || list->type != YAML_SEQUENCE_NODE) {
        return scalar(ctl, list);
    }
    for (const yaml_node_item_t *item = list->data.sequence.items.start;
         item < list->data.sequence.items.top; item++) {
        const char *s = scalar(ctl, node_at(b, *item));

        out = textf(ctl, "%s%s%s", out == NULL ? "" : out, out == NULL ? "" : ",",
                    s == NULL ? "" : s);
    }
    return out;
}

static char *beside(struct ctl *ctl, const struct book *b, const yaml_node_t *context,
                    const char *member)
{
    char *s = scalar(ctl, member_of(b, context, member));

    return s == NULL || *s == '/' ? s : textf(ctl, "%s/%s", b->folder, s);
}

static const char *const *names_of(struct ctl *ctl, const struct book *b)
{
    size_t count = member_count(b->contexts);
    const char **names = kvs_arena_alloc(&ctl->arena, (count + 1) * sizeof *names);

    for (size_t i = 0; i < count; i++) {
        names[i] = textf(ctl, "%s", key_at(b, b->contexts, i));
    }
    names[count] = NULL;
    return names;
}

static enum outcome no_context(struct ctl *ctl, const struct book *b, const char *name)
{
    const char *near = kvs_nearest(kvs_slice_str(name), names_of(ctl, b));

    return near == NULL
               ? fail(ctl, MISUSED, "there is no context '%s' in %s", name, b->path)
               : fail(ctl, MISUSED, "there is no context '%s'. Did you mean '%s'?", name, near);
}

enum outcome context_read(struct ctl *ctl, const char *name, int *ret_found)
{
    struct book b;
    const yaml_node_t *context;
    int config = (ctl->line.command->flags & COMMAND_CONFIG) != 0;
    enum outcome how = book_open(ctl, &b);
    char *endpoints;

    *ret_found = 0;
    name = name == NULL ? b.fallback : name;
    if (how == DONE && name != NULL) {
        context = member_of(&b, b.contexts, name);
        how = context == NULL ? no_context(ctl, &b, name)
                              : check_members(ctl, &b, name, context, MEMBERS);
        endpoints = how != DONE
                        ? NULL
                        : words_of(ctl, &b, context, config ? "config_endpoints" : "endpoints");
        if (endpoints != NULL) {
            ctl->context = textf(ctl, "%s", name);
            ctl->endpoints = endpoints;
            ctl->ca_file = beside(ctl, &b, context, "ca_file");
            ctl->cert_file = beside(ctl, &b, context, "cert_file");
            ctl->key_file = beside(ctl, &b, context, "key_file");
            ctl->token_file = beside(ctl, &b, context, "token_file");
            *ret_found = 1;
        } else if (how == DONE && !config) {
            how = malformed(ctl, &b, textf(ctl, "%s has no 'endpoints'", name));
        }
    }
    book_close(&b);
    return how;
}

/* ---- kvsctl contexts ------------------------------------------------------------------------- */

const char *const *contexts_names(struct ctl *ctl)
{
    struct book b;
    const char *const *names;

    b.contexts = book_open(ctl, &b) == DONE ? b.contexts : NULL;
    names = names_of(ctl, &b);
    book_close(&b);
    return names;
}

enum outcome contexts_run(struct ctl *ctl)
{
    struct book b;
    struct table t;
    enum outcome how = book_open(ctl, &b);

    table_begin(&t, ctl, "CONTEXT|ENDPOINTS|");
    for (size_t i = 0; how == DONE && i < member_count(b.contexts); i++) {
        const char *name = textf(ctl, "%s", key_at(&b, b.contexts, i));
        const char *endpoints = words_of(ctl, &b, member_of(&b, b.contexts, name), "endpoints");
        int is_default = b.fallback != NULL && strcmp(name, b.fallback) == 0;

        if (for_people(ctl)) {
            TABLE_ROW(&t, ' ', name, endpoints, is_default ? "default" : NULL);
        } else {
            put_new(ctl,
                    json_pack("{s:s, s:s?, s:b}", "name", name, "endpoints", endpoints, "default",
                              is_default),
                    "name");
        }
    }
    if (how == DONE && for_people(ctl)) {
        if (t.row_count == 0) {
            (void)printf("%s contains no clusters yet. Add one like this:\n", b.path);
            suggest(ctl, "contexts: {north-1: {endpoints: [\"http://HOST:9200\"]}}");
        } else {
            (void)printf("%s in %s.\n", plural(ctl, t.row_count, "cluster", "clusters"), b.path);
            table_print_below(&t);
        }
    }
    book_close(&b);
    return how;
}
