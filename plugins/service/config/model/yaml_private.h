/* SPDX-License-Identifier: MIT
 *
 * The steps of reading YAML. Each takes time and memory in proportion to the file.
 *
 *   yaml_parse.c    the events of libyaml  ->  nodes
 *   yaml.c          nodes  ->  flat values, with aliases and merges expanded */
#ifndef SERVICE_CONFIG_YAML_PRIVATE_H
#define SERVICE_CONFIG_YAML_PRIVATE_H

#include "model.h"

enum node_kind { NODE_WORD, NODE_TEXT, NODE_MAP, NODE_LIST, NODE_ALIAS };

struct node {
    struct node *next;
    struct node *child;    /* a map: key, value, key, ..; an alias: its anchor's node, or NULL */
    struct kvs_slice text; /* of a scalar; the name of an alias */
    const char *tag;       /* "str" for !!str; "!name" for others; or NULL */
    uint32_t line, column; /* counted from 1 */
    uint32_t kind;         /* enum node_kind */
};

/* Parses r->text, which a NUL follows. *ret_first is the root of the first document; the others are its siblings.
 * Returns nonzero after adding a problem, or if out of memory. */
int yaml_parse(struct reader *r, struct node **ret_first);

#endif
