/* SPDX-License-Identifier: MIT
 *
 * Builds our tree from the events of libyaml; see conf.h. */
#include "base/mem.h"
#include "conf/conf.h"
#include "yaml/fault.h"

/* YAML reads the star in `--set listen=*:9200` as an alias, but a --set option has no anchors. So
 * libyaml gets U+FDD0 in place of each star. Unicode reserves it for such internal use. */
#define STAR "\xef\xb7\x90"

struct reader {
    struct kvs__conf *conf;
    const struct kvs__source *source;
    struct kvs_slice text; /* as libyaml gets it */
    yaml_parser_t parser;
    yaml_event_t event; /* the current one */
    int has_failed;     /* that was reported, and no further event follows */
};

static void fail(struct reader *r, uint32_t line, uint32_t col, const char *message)
{
    kvs__conf_unreadable_at(r->conf, r->source, line, col, message);
    r->has_failed = 1;
}

static void report(struct reader *r)
{
    struct yaml_fault f = yaml_fault_of(&r->parser, r->text);
    char message[256];

    (void)snprintf(message, sizeof message, "%s%s", f.text,
                   r->source->is_file ? ""
                                      : ". Put it in quotes to make it text: 'path=\"value\"'");
    fail(r, f.line, f.column, message);
    if (yaml_fault_find_blank(r->text, &f)) {
        fail(r, f.line, f.column, f.text);
    }
}

/* Moves to the next event. Returns 0 if it is of the type `end`, or after a failure. */
static int next(struct reader *r, yaml_event_type_t end)
{
    yaml_event_delete(&r->event);
    if (!r->has_failed && !yaml_parser_parse(&r->parser, &r->event)) {
        report(r);
    }
    return !r->has_failed && r->event.type != end;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static struct kvs__node *read_node(struct reader *r, uint32_t depth);

static uint32_t line_of(const yaml_event_t *e)
{
    return (uint32_t)e->start_mark.line + 1;
}

/* Of a text in quotes, this is the column of its first character. */
static uint32_t column_of(const yaml_event_t *e)
{
    int is_quoted =
        e->type == YAML_SCALAR_EVENT && (e->data.scalar.style == YAML_SINGLE_QUOTED_SCALAR_STYLE ||
                                         e->data.scalar.style == YAML_DOUBLE_QUOTED_SCALAR_STYLE);

    return (uint32_t)e->start_mark.column + (is_quoted ? 2 : 1);
}

/* The text of the current scalar, up to its first NUL. */
static const char *scalar_text(struct reader *r)
{
    const char *from = (const char *)r->event.data.scalar.value;
    char *text = kvs__conf_alloc(r->conf, strlen(from) + 1), *to = text;

    while (*from != '\0') {
        if (!r->source->is_file && strncmp(from, STAR, strlen(STAR)) == 0) {
            *to++ = '*';
            from += strlen(STAR);
        } else {
            *to++ = *from++;
        }
    }
    return text;
}

static int has_nul(const yaml_event_t *scalar)
{
    return strlen((const char *)scalar->data.scalar.value) < scalar->data.scalar.length;
}

static void read_scalar(struct reader *r, struct kvs__node *n)
{
    static const char *const NULLS[] = {"~", "null", NULL};
    const char *text = scalar_text(r);
    int is_plain = r->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;

    if (is_plain && text[0] == '\0') {
        return;
    }
    n->line = line_of(&r->event);
    n->col = column_of(&r->event);
    if (is_plain && kvs_word_index(kvs_slice_str(text), NULLS) >= 0) {
        return;
    }
    n->kind = KVS__NODE_SCALAR;
    n->text = text;
    if (has_nul(&r->event)) {
        kvs__node_refuse(r->conf, n, KVS__CONF_HAS_NUL);
    }
    kvs__variables_replace(r->conf, n);
}

static void read_map(struct reader *r, struct kvs__node *n, uint32_t depth)
{
    struct kvs__node **tail = &n->child;

    n->kind = KVS__NODE_MAP;
    while (next(r, YAML_MAPPING_END_EVENT)) {
        uint32_t line = line_of(&r->event), col = column_of(&r->event);
        struct kvs__node *child;
        const char *key;

        if (r->event.type != YAML_SCALAR_EVENT || r->event.data.scalar.length == 0 ||
            has_nul(&r->event)) {
            fail(r, line, col, KVS__CONF_BAD_KEY);
            return;
        }
        key = scalar_text(r);
        if (!next(r, YAML_NO_EVENT)) {
            return;
        }
        child = read_node(r, depth + 1);
        child->key = key;
        child->key_line = line;
        child->key_col = col;
        if (child->line == 0) {
            child->line = line;
            child->col = col;
        }
        if (kvs__node_get(n, key) != NULL) {
            kvs__conf_error_at(r->conf, r->source, line, col, "duplicate key");
            continue;
        }
        *tail = child;
        tail = &child->next;
    }
}

static void read_list(struct reader *r, struct kvs__node *n, uint32_t depth)
{
    struct kvs__node **tail = &n->child;

    n->kind = KVS__NODE_LIST;
    while (next(r, YAML_SEQUENCE_END_EVENT)) {
        *tail = read_node(r, depth + 1);
        if (n->line == 0) {
            n->line = (*tail)->line;
            n->col = (*tail)->col;
        }
        tail = &(*tail)->next;
    }
}

static int has_tag(const yaml_event_t *e)
{
    return (e->type == YAML_SCALAR_EVENT && e->data.scalar.tag != NULL) ||
           (e->type == YAML_MAPPING_START_EVENT && e->data.mapping_start.tag != NULL) ||
           (e->type == YAML_SEQUENCE_START_EVENT && e->data.sequence_start.tag != NULL);
}

/* Reads the node that begins with the current event. A map and a missing value get no position.
 * KVS__CONF_DEPTH_MAX limits the recursion. */
static struct kvs__node *read_node(struct reader *r, uint32_t depth)
{
    struct kvs__node *n = kvs__conf_alloc(r->conf, sizeof *n);
    uint32_t line = line_of(&r->event), col = (uint32_t)r->event.start_mark.column + 1;
    const char *refusal = has_tag(&r->event) ? "tags (!name) are not supported" : NULL;

    n->source = r->source;
    if (depth > KVS__CONF_DEPTH_MAX) {
        fail(r, line, col, KVS__CONF_TOO_DEEP);
    } else if (r->event.type == YAML_ALIAS_EVENT) {
        refusal = "aliases (*name) are not supported: repeat the value, or use quotes";
    } else if (r->event.type == YAML_MAPPING_START_EVENT) {
        read_map(r, n, depth);
    } else if (r->event.type == YAML_SEQUENCE_START_EVENT) {
        read_list(r, n, depth);
    } else {
        read_scalar(r, n);
    }
    if (refusal != NULL) {
        *n = (struct kvs__node){.source = r->source, .line = line, .col = col};
        kvs__node_refuse(r->conf, n, refusal);
    }
    return n;
}

/* ---- documents ------------------------------------------------------------------------------- */

/* Moves to the first event within the next document. Returns 0 if there is none. */
static int document_begin(struct reader *r)
{
    return next(r, YAML_STREAM_END_EVENT) && next(r, YAML_NO_EVENT);
}

static struct kvs__node *read_stream(struct reader *r)
{
    struct kvs__node *root;

    if (!next(r, YAML_NO_EVENT) || !document_begin(r)) {
        return NULL;
    }
    root = read_node(r, 0);
    if (next(r, YAML_NO_EVENT) && document_begin(r)) {
        fail(r, line_of(&r->event), column_of(&r->event),
             r->source->is_file ? "a second document starts here: a file must have one map"
                                : "this is more than one value. Put it in quotes to make it text: "
                                  "'path=\"value\"'");
    }
    return r->has_failed ? NULL : root;
}

static struct kvs_slice without_stars(struct kvs__conf *c, const char *from)
{
    char *text = kvs__conf_alloc(c, strlen(STAR) * strlen(from) + 1), *to = text;

    for (; *from != '\0'; from++) {
        if (*from == '*') {
            to = stpcpy(to, STAR);
        } else {
            *to++ = *from;
        }
    }
    return kvs_slice_str(text);
}

struct kvs__node *kvs__yaml_parse(struct kvs__conf *c, const struct kvs__source *source)
{
    struct reader r = {.conf = c, .source = source};
    struct yaml_fault fault;
    struct kvs__node *root;

    r.text = source->is_file ? kvs_slice_str(source->text) : without_stars(c, source->text);
    if (!kvs_utf8_valid(r.text)) {
        fail(&r, 1, 1, "this is not UTF-8 text");
        return NULL;
    }
    if (yaml_fault_find_misread(r.text, &fault)) {
        fail(&r, fault.line, fault.column, fault.text);
        return NULL;
    }
    if (!yaml_parser_initialize(&r.parser)) {
        fail(&r, 1, 1, "out of memory");
        return NULL;
    }
    yaml_parser_set_input_string(&r.parser, (const unsigned char *)r.text.ptr, r.text.len);
    root = read_stream(&r);
    yaml_event_delete(&r.event);
    yaml_parser_delete(&r.parser);
    return root;
}
