/* SPDX-License-Identifier: MIT
 *
 * Recognizes credentials that a caller has sent in the wrong place, such as a token as the user
 * name. Their form decides, so one that has expired or belongs to another cluster is found, too. */
#ifndef KVS_CORE_CREDENTIALS_H
#define KVS_CORE_CREDENTIALS_H

#include "kvs/base.h"

/* The first token, pass or JWT in the text; ptr is NULL if there is none. */
struct kvs_slice kvs__credential_in(struct kvs_slice text);
/* Replaces each by ***. Returns the new length; the text need not end with NUL. */
size_t kvs__credentials_hide(char *text, size_t len);

#endif
