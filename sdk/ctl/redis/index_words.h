/* SPDX-License-Identifier: MIT
 *
 * Turns a reply of FT.INFO back into the words of FT.CREATE. It reads the replies of kvs, of Redis
 * and of valkey-search, in RESP2. */
#ifndef CTL_REDIS_INDEX_WORDS_H
#define CTL_REDIS_INDEX_WORDS_H

#include "redis/side.h"

struct index_words {
    struct commands all; /* the words after the name of the index; `count` counts words */
    /* Only those that decide what a search finds, which servers report in the same way. */
    struct kvs_buf essential;
    struct kvs_slice unsupported; /* something that kvs lacks, or empty; it may be in the reply */
    uint64_t document_count, dimensions; /* the latter of its largest vector */
};

void index_words_init(struct index_words *w, struct reply info);
void index_words_fini(struct index_words *w);

#endif
