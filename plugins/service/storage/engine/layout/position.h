/* SPDX-License-Identifier: MIT
 *
 * The values of secondary indexes in a form that memcmp orders. A value is first *encoded*, as
 * items store it. Its *position* is no prefix of any other, so the name of an item can follow it.
 *
 *   string    its bytes with 00 written as 00 ff, then 00 01
 *   number    eight bytes of an IEEE 754 double, with the sign encoded for memcmp; two bytes for
 *             the difference between a 64-bit integer and that double. That is all for a *plain*
 *             number: such an integer, or one with up to 15 digits. Any other has the double of the
 *             next lower plain number, ff ff, and a *tail*: two bytes of its exponent, one for each
 *             pair of digits, and 00. The tail of a negative number is inverted
 *   compound  the position of the first member. For each later one MEMBER_MISSING, or
 *             MEMBER_PRESENT and its position. This is also its encoded form */
#ifndef STORAGE_POSITION_H
#define STORAGE_POSITION_H

#include "kvs/support.h"
#include "table_indexes.h"

#define INDEX_NUMBER_SIZE     10u
#define NUMBER_DIGITS_MAX     100u
#define INDEX_NUMBER_SIZE_MAX (INDEX_NUMBER_SIZE + 3 + NUMBER_DIGITS_MAX / 2)
#define NUMBER_TEXT_SIZE      (NUMBER_DIGITS_MAX + 28)
#define MEMBER_MISSING        '\0'
#define MEMBER_PRESENT        '\1'
/* The strings of a value have at most KVS_INDEX_KEY_SIZE_MAX bytes together. */
#define POSITION_SIZE_MAX                                                                          \
    (2 * KVS_INDEX_KEY_SIZE_MAX + INDEX_MEMBERS_MAX * (1 + INDEX_NUMBER_SIZE_MAX))

enum secondary_type { SECONDARY_STRING = 1, SECONDARY_NUMBER = 2, SECONDARY_COMPOUND = 3 };

/* Encodes a string or a number. buf has KVS_INDEX_KEY_SIZE_MAX bytes. Returns KVS_EINVAL if the
 * text is not a number or too long. */
int secondary_encode(uint32_t type, struct kvs_slice text, char *buf, size_t *ret_len);
/* Encodes the JSON number at the beginning of a text. Returns its length, or 0 if it is outside the
 * range of a double, has too many digits, or has a fraction and lies among the 64-bit integers
 * above 2^53, between which there is no room. */
size_t secondary_encode_number(const char *text, char out[INDEX_NUMBER_SIZE_MAX]);
/* The same for an encoded number that an item has stored. Earlier releases stored the nearest
 * double, which stands for its shortest decimal form. `room` may be used for the result. */
struct kvs_slice secondary_number_renew(struct kvs_slice stored, char room[INDEX_NUMBER_SIZE_MAX]);
/* Changes an encoded number to what those releases can read, and returns the new length. */
size_t secondary_number_round(char *encoded, size_t len);
/* Returns the string, or the shortest decimal form of the number. buf has NUMBER_TEXT_SIZE
 * bytes. */
struct kvs_slice secondary_decode(uint32_t type, struct kvs_slice encoded, char *buf);

/* These write the position of a value, or what the positions of all strings with a prefix begin
 * with, and return its length. That is at most twice the length of their input, plus 2. */
size_t position_of_value(uint32_t type, struct kvs_slice encoded, char *to);
size_t position_of_prefix(struct kvs_slice prefix, char *to);
/* Appends the position of a value. */
void partition_position(struct kvs_buf *b, uint32_t type, struct kvs_slice encoded);
/* Changes a position to the first one after all that begin with it. Returns the new length, or 0 if
 * there is no such position. */
size_t position_behind(char *position, size_t len);

#endif
