/* SPDX-License-Identifier: MIT
 *
 * Escapes of JSON strings and base64, for 16 bytes at a time and without a branch for each byte.
 *
 * Each function converts as many blocks from the start of its input as it can, advances *to,
 * and returns the number of bytes that it has read. Its caller converts the rest byte by byte. On a
 * processor without SSSE3, that rest is everything. */
#ifndef KVS_SUPPORT_BLOCKS_H
#define KVS_SUPPORT_BLOCKS_H

#include "kvs/base.h"

#define BLOCK_SIZE 16

/* Stops at a block that needs \u. *to must have room for twice the text and another block. */
size_t kvs__blocks_escape(struct kvs_slice text, char **to);
/* Returns how many bytes are ASCII text whose only escape is \", as in a document within a string.
 * It stops before a control character or any other quote. */
size_t kvs__blocks_skip_quotes(struct kvs_slice text);
/* Stops at a block that has another escape than \", or that may not fit. */
size_t kvs__blocks_unescape(struct kvs_slice text, char **to, const char *to_end);
size_t kvs__blocks_to_base64(struct kvs_slice bytes, char **to);
/* Stops at a block that has padding or an invalid character, or that may not fit. */
size_t kvs__blocks_from_base64(struct kvs_slice text, char **to, const char *to_end);

#endif
