/* SPDX-License-Identifier: MIT
 *
 * Builds nodes from the events of libfyaml; see yaml_private.h. Its own documents are not used:
 * they are built before any limit can be checked, and search all anchors for each alias. */
#include <libfyaml.h>

#include "yaml_private.h"

/* Keys are nodes too. */
#define NODE_MAX (2 * CONFIG_VALUE_MAX + CONFIG_DOCUMENT_MAX)

struct parse {
    struct reader *r;
    struct node **tails[CONFIG_DEPTH_MAX + 3]; /* where the next node of each level goes */
    uint32_t depth, node_count;
    uint32_t line, column; /* of the last scalar */
    struct values all;
    struct value anchors; /* of this document; the `text` of each points to its node */
};

/* ---- nodes ----------------------------------------------------------------------------------- */

static struct kvs_slice token_text(struct fy_token *token)
{
    struct kvs_slice text = {NULL, 0};

    text.ptr = token == NULL ? NULL : fy_token_get_text(token, &text.len);
    return text;
}

/* Copies a text into the arena. */
static int keep(const struct parse *p, struct kvs_slice text, struct kvs_slice *ret)
{
    *ret = kvs_slice(kvs_arena_strdup(p->r->arena, text), text.len);
    return ret->ptr == NULL ? reader_no_memory(p->r) : 0;
}

/* People look for a quoted text or an alias at its first sign, and for a block at its | or >. */
static void locate(struct parse *p, struct node *n, struct fy_token *token, int has_sign)
{
    const struct fy_mark *start = fy_token_start_mark(token), *end = fy_token_end_mark(token);

    if (start == NULL || end == NULL) {
        return;
    }
    n->line = (uint32_t)start->line + 1;
    n->column = (uint32_t)start->column + 1;
    n->end_line = (uint32_t)end->line + 1;
    n->end_column = (uint32_t)end->column + 1;
    if (has_sign) {
        n->column -= n->column > 1;
    } else if (n->kind == NODE_TEXT) {
        uint32_t column = kvs_yaml_block_column(p->r->text, start->input_pos);

        n->line -= column > 0;
        n->column = column > 0 ? column : n->column;
    }
    p->line = n->line;
    p->column = n->column;
}

static int take_scalar(struct parse *p, struct node *n, struct fy_token *token)
{
    enum fy_scalar_style style = token == NULL ? FYSS_PLAIN : fy_token_scalar_style(token);
    const struct fy_mark *mark = token == NULL ? NULL : fy_token_start_mark(token);

    n->kind = style == FYSS_PLAIN ? NODE_WORD : NODE_TEXT;
    /* Since 0.8, libfyaml has an empty token for a missing value. */
    if (mark == NULL || (style == FYSS_PLAIN && fy_token_get_text_length(token) == 0)) {
        return keep(p, token_text(token), &n->text);
    }
    locate(p, n, token, style == FYSS_SINGLE_QUOTED || style == FYSS_DOUBLE_QUOTED);
    if (kvs_yaml_text(p->r->arena, p->r->text, mark->input_pos,
                      (uint32_t)fy_node_style_from_scalar_style(style), &n->text)) {
        return n->text.ptr == NULL ? reader_no_memory(p->r) : 0;
    }
    return keep(p, token_text(token), &n->text);
}

static struct node *anchored(const struct parse *p, struct kvs_slice name)
{
    const struct value *v = value_find(&p->all, &p->anchors, name);

    return v == NULL ? NULL : (struct node *)(uintptr_t)v->text.ptr;
}

static int take_properties(struct parse *p, struct node *n, struct fy_token *anchor,
                           struct fy_token *tag)
{
    static const char CORE[] = "tag:yaml.org,2002:";
    struct kvs_slice name;
    struct value *v;

    if (tag != NULL) {
        name = token_text(tag);
        name.len = name.len < 64 ? name.len : 64; /* %TAG can make a short tag long */
        if (keep(p, name, &name) != 0) {
            return 1;
        }
        n->tag = strncmp(name.ptr, CORE, sizeof CORE - 1) == 0 ? name.ptr + sizeof CORE - 1
                 : name.len > 1                                ? name.ptr
                                                               : NULL;
    }
    if (anchor == NULL) {
        return 0;
    }
    v = keep(p, token_text(anchor), &name) != 0 ? NULL : value_member(&p->all, &p->anchors, name);
    if (v == NULL) {
        return reader_no_memory(p->r);
    }
    v->text.ptr = (const char *)n;
    return 0;
}

static int take_node(struct parse *p, const struct fy_event *e)
{
    struct node *n = kvs_arena_alloc(p->r->arena, sizeof *n);

    if (n == NULL) {
        return reader_no_memory(p->r);
    }
    if (++p->node_count > NODE_MAX || p->depth + 1 == KVS_ARRAY_COUNT(p->tails)) {
        return reader_complain(p->r, p->line, p->column,
                               p->node_count > NODE_MAX ? CONFIG_TOO_MANY : CONFIG_TOO_DEEP);
    }
    *n = (struct node){.kind = NODE_ALIAS};
    *p->tails[p->depth] = n;
    p->tails[p->depth] = &n->next;
    if (e->type == FYET_SCALAR) {
        return take_scalar(p, n, e->scalar.value) != 0 ||
               take_properties(p, n, e->scalar.anchor, e->scalar.tag) != 0;
    }
    if (e->type == FYET_ALIAS) {
        locate(p, n, e->alias.anchor, 1);
        n->child = anchored(p, token_text(e->alias.anchor));
        return keep(p, token_text(e->alias.anchor), &n->text);
    }
    p->tails[++p->depth] = &n->child;
    n->kind = e->type == FYET_MAPPING_START ? NODE_MAP : NODE_LIST;
    return n->kind == NODE_MAP
               ? take_properties(p, n, e->mapping_start.anchor, e->mapping_start.tag)
               : take_properties(p, n, e->sequence_start.anchor, e->sequence_start.tag);
}

/* An alias may also precede its anchor. Recursion is limited by the depth of the nodes. */
static void link_later(const struct parse *p, struct node *n)
{
    for (; n != NULL; n = n->next) {
        if (n->kind != NODE_ALIAS) {
            link_later(p, n->child);
        } else if (n->child == NULL) {
            n->child = anchored(p, n->text);
        }
    }
}

static int take_events(struct parse *p, struct fy_parser *parser)
{
    struct node **root = p->tails[0];
    struct fy_event *e;
    int rc = 0;

    while (rc == 0 && (e = fy_parser_parse(parser)) != NULL) {
        if (e->type == FYET_MAPPING_END || e->type == FYET_SEQUENCE_END) {
            p->depth -= p->depth > 0;
        } else if (e->type == FYET_DOCUMENT_END) {
            link_later(p, *root);
            value_clear(&p->anchors);
            root = p->tails[0];
        } else if (e->type == FYET_SCALAR || e->type == FYET_ALIAS ||
                   e->type == FYET_MAPPING_START || e->type == FYET_SEQUENCE_START) {
            rc = take_node(p, e);
        }
        fy_parser_event_free(parser, e);
    }
    return rc;
}

/* ---- errors ---------------------------------------------------------------------------------- */

static int report(struct reader *r, struct fy_diag *diag)
{
    uint32_t before = r->problems->count, line, column;
    struct fy_diag_error *e;
    void *at = NULL;

    if (kvs_yaml_find_blank(r->text, &line, &column)) {
        return reader_complain(r, line, column, KVS_YAML_BLANK);
    }
    while ((e = fy_diag_errors_iterate(diag, &at)) != NULL) {
        (void)reader_complain(
            r, e->line < 1 ? 1 : (uint32_t)e->line, e->column < 1 ? 1 : (uint32_t)e->column,
            kvs_yaml_at_variable(r->text, e->line, e->column) ? KVS_YAML_VARIABLE : e->msg);
    }
    return r->problems->count > before ? 1 : reader_complain(r, 1, 1, "this is not valid YAML");
}

/* Returns -1 for invalid YAML if `may_fail` is set, without adding a problem. */
static int parse_text(struct reader *r, int may_fail, struct node **ret_first)
{
    struct parse p = {
        .r = r, .tails = {ret_first}, .line = 1, .column = 1, .all = {.arena = r->arena}};
    struct fy_parse_cfg cfg = {.flags = FYPCF_QUIET | FYPCF_COLLECT_DIAG |
                                        FYPCF_SLOPPY_FLOW_INDENTATION};
    struct fy_parser *parser = NULL;
    struct fy_diag_cfg diag_cfg;
    int rc;

    *ret_first = NULL;
    fy_diag_cfg_default(&diag_cfg);
    diag_cfg.fp = NULL;
    cfg.diag = fy_diag_create(&diag_cfg);
    if (cfg.diag == NULL) {
        return reader_no_memory(r);
    }
    fy_diag_set_collect_errors(cfg.diag, true);
    parser = fy_parser_create(&cfg);
    rc = parser == NULL || fy_parser_set_string(parser, r->text.ptr, r->text.len) != 0
             ? reader_no_memory(r)
             : take_events(&p, parser);
    if (rc == 0 && (fy_diag_got_error(cfg.diag) || fy_parser_get_stream_error(parser))) {
        rc = may_fail ? -1 : report(r, cfg.diag);
    }
    fy_parser_destroy(parser);
    fy_diag_destroy(cfg.diag);
    return rc;
}

int yaml_parse(struct reader *r, struct node **ret_first)
{
    struct kvs_slice original = r->text;
    struct kvs_buf mended;
    int rc;

    kvs_buf_init(&mended, r->arena->host, &config_memory);
    rc = yaml_survey(r, &mended);
    rc = rc != 0         ? rc
         : mended.failed ? reader_no_memory(r)
                         : parse_text(r, mended.len > 0, ret_first);
    if (rc < 0) {
        r->text = kvs_buf_slice(&mended);
        rc = parse_text(r, 0, ret_first);
        r->text = original;
    }
    kvs_buf_fini(&mended);
    return rc;
}
