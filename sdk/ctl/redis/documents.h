/* SPDX-License-Identifier: MIT
 *
 * What kvsctl redis needs to know about the text of a JSON document. */
#ifndef CTL_DOCUMENTS_H
#define CTL_DOCUMENTS_H

#include "frame/ctl.h"

struct document {
    /* The same for texts that differ only in white space, escapes, the order of members and the
     * spelling of numbers. Integers count with all their digits, other numbers as doubles. Of
     * members with the same name, only the last counts. */
    uint64_t digest;
    size_t depth;        /* of arrays and objects */
    int has_huge_number; /* it is written with more than the range of a double */
};

/* Returns 0 if the text is not JSON, or is deeper than DOCUMENT_DEPTH_MAX. */
int document_inspect(struct kvs_slice text, struct document *ret);

#endif
