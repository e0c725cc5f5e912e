/* SPDX-License-Identifier: MIT
 *
 * Builds nodes from the events of libyaml; see yaml_private.h. Its own documents are not used:
 * they are built before any limit can be checked, and search all anchors for each alias. */
#include "yaml/fault.h"
#include "yaml_private.h"

/* Keys are nodes too. */
#define NODE_MAX (2 * CONFIG_VALUE_MAX + CONFIG_DOCUMENT_MAX)
/* libyaml compares each %TAG with all others, and copies its text for each node that uses it. */
#define TAGS_SIZE_MAX 4096u

struct parse {
    struct reader *r;
    struct node **tails[CONFIG_DEPTH_MAX + 3]; /* where the next node of each level goes */
    struct node **root;                        /* of this document */
    uint32_t depth, node_count;
    struct values all;
    struct value anchors; /* of this document; the `text` of each points to its node */
};

/* ---- nodes ----------------------------------------------------------------------------------- */

/* Copies a text into the arena. */
static int keep(const struct parse *p, struct kvs_slice text, struct kvs_slice *ret)
{
    *ret = kvs_slice(kvs_arena_strdup(p->r->arena, text), text.len);
    return ret->ptr == NULL ? reader_no_memory(p->r) : 0;
}

static struct node *anchored(const struct parse *p, struct kvs_slice name)
{
    const struct value *v = value_find(&p->all, &p->anchors, name);

    return v == NULL ? NULL : (struct node *)(uintptr_t)v->text.ptr;
}

static int take_properties(struct parse *p, struct node *n, const yaml_char_t *anchor,
                           const yaml_char_t *tag)
{
    static const char CORE[] = "tag:yaml.org,2002:";
    struct kvs_slice name = kvs_slice_str((const char *)tag);
    struct value *v;

    if (name.len > 1) {                           /* "!" alone is no tag */
        name.len = name.len < 64 ? name.len : 64; /* %TAG can make a short tag long */
        if (keep(p, name, &name) != 0) {
            return 1;
        }
        n->tag = name.ptr + (strncmp(name.ptr, CORE, strlen(CORE)) == 0 ? strlen(CORE) : 0);
    }
    if (anchor == NULL) {
        return 0;
    }
    if (keep(p, kvs_slice_str((const char *)anchor), &name) != 0) {
        return 1;
    }
    v = value_member(&p->all, &p->anchors, name);
    if (v == NULL) {
        return reader_no_memory(p->r);
    }
    v->text.ptr = (const char *)n;
    return 0;
}

static int take_node(struct parse *p, const yaml_event_t *e)
{
    uint32_t line = (uint32_t)e->start_mark.line + 1, column = (uint32_t)e->start_mark.column + 1;
    struct node *n;

    if (++p->node_count > NODE_MAX) {
        return reader_complain(p->r, line, column, CONFIG_TOO_MANY);
    }
    if (p->depth + 1 == KVS_ARRAY_COUNT(p->tails)) {
        return reader_complain(p->r, line, column, CONFIG_TOO_DEEP);
    }
    n = kvs_arena_alloc(p->r->arena, sizeof *n);
    if (n == NULL) {
        return reader_no_memory(p->r);
    }
    *n = (struct node){.line = line, .column = column};
    *p->tails[p->depth] = n;
    p->tails[p->depth] = &n->next;
    switch (e->type) {
    case YAML_SCALAR_EVENT:
        n->kind = e->data.scalar.style == YAML_PLAIN_SCALAR_STYLE ? NODE_WORD : NODE_TEXT;
        return keep(p, kvs_slice(e->data.scalar.value, e->data.scalar.length), &n->text) != 0 ||
               take_properties(p, n, e->data.scalar.anchor, e->data.scalar.tag) != 0;
    case YAML_MAPPING_START_EVENT:
        n->kind = NODE_MAP;
        p->tails[++p->depth] = &n->child;
        return take_properties(p, n, e->data.mapping_start.anchor, e->data.mapping_start.tag);
    case YAML_SEQUENCE_START_EVENT:
        n->kind = NODE_LIST;
        p->tails[++p->depth] = &n->child;
        return take_properties(p, n, e->data.sequence_start.anchor, e->data.sequence_start.tag);
    default:
        n->kind = NODE_ALIAS;
        n->child = anchored(p, kvs_slice_str((const char *)e->data.alias.anchor));
        return keep(p, kvs_slice_str((const char *)e->data.alias.anchor), &n->text);
    }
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

static int take_event(struct parse *p, const yaml_event_t *e)
{
    switch (e->type) {
    case YAML_SCALAR_EVENT:
    case YAML_ALIAS_EVENT:
    case YAML_MAPPING_START_EVENT:
    case YAML_SEQUENCE_START_EVENT:
        return take_node(p, e);
    case YAML_MAPPING_END_EVENT:
    case YAML_SEQUENCE_END_EVENT:
        KVS_ASSERT(p->r->arena->host, p->depth > 0);
        p->depth--;
        return 0;
    case YAML_DOCUMENT_END_EVENT:
        link_later(p, *p->root);
        value_clear(&p->anchors);
        p->root = p->tails[0];
        return 0;
    default:
        return 0;
    }
}

/* ---- the text -------------------------------------------------------------------------------- */

static int report(struct reader *r, const yaml_parser_t *parser)
{
    struct yaml_fault f;

    if (parser->error == YAML_MEMORY_ERROR) {
        return reader_no_memory(r);
    }
    if (!yaml_fault_find_blank(r->text, &f)) {
        f = yaml_fault_of(parser, r->text);
    }
    return reader_complain(r, f.line, f.column, f.text);
}

/* The text ends with a NUL. */
static size_t tags_size(const char *text)
{
    size_t size = 0;

    for (const char *p = strstr(text, "%TAG"); p != NULL; p = strstr(p, "%TAG")) {
        size_t len = strcspn(p, "\n");

        size += p == text || p[-1] == '\n' ? len : 0;
        p += len;
    }
    return size;
}

int yaml_parse(struct reader *r, struct node **ret_first)
{
    struct parse p = {.r = r, .tails = {ret_first}, .root = ret_first, .all = {.arena = r->arena}};
    struct yaml_fault fault;
    yaml_parser_t parser;
    int rc = 0, has_ended = 0;

    *ret_first = NULL;
    if (tags_size(r->text.ptr) > TAGS_SIZE_MAX) {
        return reader_complain(r, 0, 0, "a file can have at most 4 KiB of directives (%TAG)");
    }
    if (yaml_fault_find_misread(r->text, &fault)) {
        return reader_complain(r, fault.line, fault.column, fault.text);
    }
    if (!yaml_parser_initialize(&parser)) {
        return reader_no_memory(r);
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)r->text.ptr, r->text.len);
    while (rc == 0 && !has_ended) {
        yaml_event_t e;

        rc = yaml_parser_parse(&parser, &e) ? take_event(&p, &e) : report(r, &parser);
        has_ended = e.type == YAML_STREAM_END_EVENT;
        yaml_event_delete(&e);
    }
    yaml_parser_delete(&parser);
    return rc;
}
