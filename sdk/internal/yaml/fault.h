/* SPDX-License-Identifier: MIT
 *
 * Explains why libyaml has refused a text, in words that say what to do. */
#ifndef KVS_YAML_FAULT_H
#define KVS_YAML_FAULT_H

#include <yaml.h>

#include "kvs/support.h"

#define YAML_FAULT_BLANK "a no-break space (U+00A0): type a normal space"

struct yaml_fault {
    uint32_t line, column; /* counted from 1, in characters */
    char text[160];
};

/* `parser` has failed to read `text`, which is UTF-8 without a byte order mark. */
struct yaml_fault yaml_fault_of(const yaml_parser_t *parser, struct kvs_slice text);
/* Finds a no-break space where it may be the cause of another fault. It is often copied from web
 * pages, and YAML treats it like a letter. Returns 0 if there is none. */
int yaml_fault_find_blank(struct kvs_slice text, struct yaml_fault *ret);
/* Finds what libyaml would accept, but read in another way than YAML 1.2 does. Call it before the
 * text is parsed. Returns 0 if there is nothing. */
int yaml_fault_find_misread(struct kvs_slice text, struct yaml_fault *ret);

#endif
