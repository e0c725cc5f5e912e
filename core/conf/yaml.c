/* SPDX-License-Identifier: MIT
 *
 * Converts YAML text into our tree, using libfyaml; see conf.h. */
#include <libfyaml.h>
#include <stdlib.h>

#include "base/mem.h"
#include "conf/conf.h"
#include "kvs/method.h"

KVS_STATIC_ASSERT((unsigned)FYNS_SINGLE_QUOTED == KVS_YAML_SINGLE &&
                      (unsigned)FYNS_FOLDED == KVS_YAML_FOLDED,
                  "styles are those of libfyaml");

struct reader {
    struct kvs__conf *conf;
    const struct kvs__source *source;
};

static struct kvs__node *read_node(struct reader *r, struct fy_node *fyn, uint32_t depth);

static void complain(struct reader *r, struct kvs__node *at, const char *message)
{
    at->broken = 1;
    kvs__conf_error_at(r->conf, r->source, at->line, at->col, message);
}

static void unreadable(struct reader *r, int line, int column, const char *message)
{
    kvs__conf_unreadable_at(r->conf, r->source, line < 1 ? 1 : (uint32_t)line,
                            column < 1 ? 1 : (uint32_t)column, message);
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static void locate(struct kvs__node *n, struct fy_node *fyn)
{
    struct fy_token *token = fy_node_get_scalar_token(fyn);
    const struct fy_mark *mark = token == NULL ? NULL : fy_token_start_mark(token);

    if (mark != NULL) {
        n->line = (uint32_t)mark->line + 1;
        n->col = (uint32_t)mark->column + 1;
    }
}

/* YAML reads the star in `--set listen=*:9200` as an alias. A --set option has no anchors that an
 * alias could refer to, so it is taken literally. */
static const char *with_star(struct reader *r, const char *name, size_t *len)
{
    char *text = kvs__conf_alloc(r->conf, *len + 2);

    text[0] = '*';
    memcpy(text + 1, name, *len);
    *len += 1;
    return text;
}

/* The text of a scalar, allocated by the configuration. */
static const char *scalar_text(struct reader *r, struct fy_node *fyn, size_t *ret_len)
{
    struct fy_token *token = fy_node_get_scalar_token(fyn);
    const struct fy_mark *mark = token == NULL ? NULL : fy_token_start_mark(token);
    const char *text = fy_node_get_scalar(fyn, ret_len);
    struct kvs_arena arena;
    struct kvs_slice whole;

    kvs_arena_init(&arena, kvs__mem_host(), NULL, 0);
    if (mark != NULL && kvs_yaml_text(&arena, kvs_slice_str(r->source->text), mark->input_pos,
                                      (uint32_t)fy_node_get_style(fyn), &whole)) {
        if (whole.ptr == NULL) {
            unreadable(r, mark->line + 1, mark->column + 1, "out of memory");
            whole = kvs_slice("", 0);
        }
        text = kvs__conf_strdup(r->conf, whole.ptr, whole.len);
        *ret_len = whole.len;
    }
    kvs_arena_fini(&arena);
    return text;
}

static void read_scalar(struct reader *r, struct kvs__node *n, struct fy_node *fyn)
{
    size_t len = 0;
    const char *text = scalar_text(r, fyn, &len);
    int plain = fy_node_get_style(fyn) == FYNS_PLAIN;

    if (text == NULL || (plain && (len == 0 || (len == 1 && *text == '~') ||
                                   (len == 4 && memcmp(text, "null", 4) == 0)))) {
        n->kind = KVS__NODE_NULL;
        return;
    }
    n->kind = KVS__NODE_SCALAR;
    if (fy_node_is_alias(fyn)) {
        text = with_star(r, text, &len);
    }
    if (memchr(text, '\0', len) != NULL) {
        complain(r, n, "a NUL byte cannot be part of a value");
    }
    n->text = kvs__conf_strdup(r->conf, text, len);
    kvs__variables_replace(r->conf, n);
}

/* Whether to skip a member of the maps `config` and `origins` in a config server's response. They
 * also have sections for other programs, which need not be valid here: for example, they may use
 * variables that are not set. */
static int is_foreign(const struct reader *r, struct kvs_slice name, uint32_t depth)
{
    static const char *const OURS[] = {"node", "plugins", NULL};

    return r->source->is_served && depth == 1 &&
           kvs_word_index(kvs_list_next(&name, '.'), OURS) < 0;
}

static void read_map(struct reader *r, struct kvs__node *n, struct fy_node *fyn, uint32_t depth)
{
    struct kvs__node **tail = &n->child;
    struct fy_node_pair *pair;
    void *at = NULL;

    n->kind = KVS__NODE_MAP;
    while ((pair = fy_node_mapping_iterate(fyn, &at)) != NULL) {
        struct fy_node *key = fy_node_pair_key(pair);
        struct kvs__node *child, where = {.line = n->line, .col = n->col};
        size_t len = 0;
        const char *name = key == NULL ? NULL : scalar_text(r, key, &len);

        if (name != NULL && is_foreign(r, kvs_slice(name, len), depth)) {
            continue;
        }
        if (key != NULL) {
            locate(&where, key);
        }
        if (name == NULL || len == 0 || memchr(name, '\0', len) != NULL) {
            complain(r, &where, "a key must be a scalar");
            continue;
        }
        child = read_node(r, fy_node_pair_value(pair), depth + 1);
        child->key = kvs__conf_strdup(r->conf, name, len);
        child->key_line = where.line;
        child->key_col = where.col;
        if (child->line == 0) {
            child->line = where.line;
            child->col = where.col;
        }
        /* In `origins`, two spellings of a setting have the same key. */
        if (!(r->source->is_served && depth == 1) && kvs__node_get(n, child->key) != NULL) {
            complain(r, &where, "duplicate key");
            continue;
        }
        *tail = child;
        tail = &child->next;
    }
}

static void read_list(struct reader *r, struct kvs__node *n, struct fy_node *fyn, uint32_t depth)
{
    struct kvs__node **tail = &n->child;
    struct fy_node *item;
    void *at = NULL;

    n->kind = KVS__NODE_LIST;
    while ((item = fy_node_sequence_iterate(fyn, &at)) != NULL) {
        *tail = read_node(r, item, depth + 1);
        if (n->line == 0) {
            n->line = (*tail)->line;
            n->col = (*tail)->col;
        }
        tail = &(*tail)->next;
    }
}

/* KVS__CONF_DEPTH_MAX limits the depth, so recursion is safe. */
static struct kvs__node *read_node(struct reader *r, struct fy_node *fyn, uint32_t depth)
{
    struct kvs__node *n = kvs__conf_alloc(r->conf, sizeof *n);

    n->source = r->source;
    if (fyn == NULL) {
        return n;
    }
    locate(n, fyn);
    if (depth > KVS__CONF_DEPTH_MAX) {
        complain(r, n, "nested too deeply");
    } else if (fy_node_is_alias(fyn) && r->source->is_file) {
        complain(r, n, "aliases (*name) are not supported: repeat the value, or use quotes");
    } else if (fy_node_get_tag_token(fyn) != NULL) {
        complain(r, n, "tags (!name) are not supported");
    } else if (fy_node_is_mapping(fyn)) {
        read_map(r, n, fyn, depth);
    } else if (fy_node_is_sequence(fyn)) {
        read_list(r, n, fyn, depth);
    } else {
        read_scalar(r, n, fyn);
    }
    return n;
}

/* ---- documents ------------------------------------------------------------------------------- */

static void report(struct reader *r, struct fy_diag *diag)
{
    struct fy_diag_error *e;
    void *at = NULL;
    uint32_t before = kvs__conf_errors(r->conf), line, column;
    struct kvs_slice text = kvs_slice_str(r->source->text);
    char message[512];

    while ((e = fy_diag_errors_iterate(diag, &at)) != NULL) {
        const char *what =
            kvs_yaml_at_variable(text, e->line, e->column) ? KVS_YAML_VARIABLE : e->msg;

        (void)snprintf(message, sizeof message, "%s%s", what,
                       r->source->is_file ? ""
                                          : ". Put it in quotes to make it text: 'path=\"value\"'");
        unreadable(r, e->line, e->column, message);
    }
    if (kvs_yaml_find_blank(text, &line, &column)) {
        unreadable(r, (int)line, (int)column, KVS_YAML_BLANK);
    }
    if (kvs__conf_errors(r->conf) == before) {
        unreadable(r, 1, 1, "this is not valid YAML");
    }
}

/* Reports a second document, which libfyaml would silently ignore. */
static void refuse_more(struct reader *r, struct fy_parser *parser, struct fy_diag *diag)
{
    struct fy_document *doc = fy_parse_load_document(parser);
    struct kvs__node where = {.line = 0};
    struct fy_node *fyn;

    if (doc == NULL && fy_diag_got_error(diag)) {
        report(r, diag);
    }
    if (doc == NULL) {
        return;
    }
    fyn = fy_document_root(doc);
    for (uint32_t d = 0; fyn != NULL && d < KVS__CONF_DEPTH_MAX && where.line == 0; d++) {
        /* Maps and lists have no position of their own, so use the position of their first word. */
        locate(&where, fyn);
        if (fy_node_is_mapping(fyn)) {
            fyn = fy_node_pair_key(fy_node_mapping_get_by_index(fyn, 0));
        } else if (fy_node_is_sequence(fyn)) {
            fyn = fy_node_sequence_get_by_index(fyn, 0);
        }
    }
    unreadable(
        r, (int)where.line, (int)where.col,
        r->source->is_file
            ? "a second document starts here: a file must have one map"
            : "this is more than one value. Put it in quotes to make it text: 'path=\"value\"'");
    fy_parse_document_destroy(parser, doc);
}

static struct kvs__node *read_text(struct reader *r, struct fy_diag *diag)
{
    /* read_map finds duplicate keys. libfyaml's own search takes quadratic time: minutes for a
     * megabyte of keys. */
    struct fy_parse_cfg cfg = {
        .flags = FYPCF_QUIET | FYPCF_COLLECT_DIAG | FYPCF_ALLOW_DUPLICATE_KEYS, .diag = diag};
    struct fy_parser *parser = fy_parser_create(&cfg);
    struct fy_document *doc = NULL;
    struct kvs__node *root = NULL;

    if (parser != NULL && fy_parser_set_string(parser, r->source->text, FY_NT) == 0) {
        doc = fy_parse_load_document(parser);
    }
    if (doc == NULL && fy_diag_got_error(diag)) {
        report(r, diag);
    } else if (doc != NULL && fy_document_root(doc) != NULL) {
        root = read_node(r, fy_document_root(doc), 0);
        refuse_more(r, parser, diag);
    }
    fy_parse_document_destroy(parser, doc);
    fy_parser_destroy(parser);
    return root;
}

struct kvs__node *kvs__yaml_parse(struct kvs__conf *c, const struct kvs__source *source)
{
    struct reader r = {c, source};
    struct fy_diag_cfg diag_cfg;
    struct fy_diag *diag;
    struct kvs__node *root;

    if (source->text[strspn(source->text, " \t\r\n")] == '\0') {
        return NULL;
    }
    if (!kvs_utf8_valid(kvs_slice_str(source->text))) {
        unreadable(&r, 1, 1, "this is not UTF-8 text");
        return NULL;
    }
    fy_diag_cfg_default(&diag_cfg);
    diag_cfg.fp = NULL;
    diag = fy_diag_create(&diag_cfg);
    if (diag == NULL) {
        unreadable(&r, 1, 1, "out of memory");
        return NULL;
    }
    fy_diag_set_collect_errors(diag, true);
    root = read_text(&r, diag);
    fy_diag_destroy(diag);
    return root;
}
