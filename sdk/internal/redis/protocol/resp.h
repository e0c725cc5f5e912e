/* SPDX-License-Identifier: MIT
 *
 * RESP, the protocol of Redis: reads commands and writes replies, in version 2 or 3. Both
 * transport-resp and procedure-redis use this folder. */
#ifndef REDIS_RESP_H
#define REDIS_RESP_H

#include "kvs/support.h"

#define COMMAND_SIZE_MAX    (32u << 20) /* unless it has a long value; see LONG_UNIT_SIZE_MAX */
#define ARGUMENTS_MAX       (1u << 21)
#define LONG_VALUE_SIZE_MAX (128u << 20) /* a command can write or read a value of this size */
#define INLINE_SIZE_MAX     (64u << 10)  /* of a command that is sent as a line of words */
#define NUMBER_TEXT_SIZE    32u
#define MOVED_SIZE_MAX      96u

/* ---- reading --------------------------------------------------------------------------------- */

/* Finds the end of a command, an array of strings, which may arrive in pieces. Zero it before each
 * command. */
struct scanner {
    size_t len;       /* of the part that was scanned */
    uint32_t awaited; /* after SCAN_MORE: the command has at least this size, as far as known */
    uint32_t count, seen;
    uint32_t name_at, name_len;
    const char *wrong; /* after SCAN_WRONG: a static text */
};

/* SCAN_NOT_BULK: the byte at `len` should begin a string, but is something else. */
enum scan_result { SCAN_DONE, SCAN_MORE, SCAN_WRONG, SCAN_NOT_BULK };

/* `bytes` begins with the command, and has at least the bytes of the previous call. The count of an
 * empty array is 0. Of the first `room` arguments, it stores those that it passes. */
enum scan_result command_parse(struct scanner *s, struct kvs_slice bytes, struct kvs_slice *argv,
                               uint32_t room);

static inline enum scan_result command_scan(struct scanner *s, struct kvs_slice bytes)
{
    return command_parse(s, bytes, NULL, 0);
}

/* Fills argv[count] from a command that command_scan has accepted. */
void command_split(const char *command, uint32_t count, struct kvs_slice *argv);
/* Appends the words of a line as an array; they may be in quotes, with escapes. Returns 0, or
 * KVS_EINVAL if a quote is not closed. */
int command_of_line(struct kvs_buf *b, struct kvs_slice line);

/* Removes the first reply, of either version, and returns it. It is empty if there is no whole
 * one. */
struct kvs_slice reply_take(struct kvs_slice *replies);

/* Whether an argument is this word, which is given in lower case. */
int is_word(struct kvs_slice arg, const char *word);
/* Accepts only the text that integer_text would write. Returns 1 if it is valid. */
int integer_parse(struct kvs_slice text, int64_t *ret);
struct kvs_slice integer_text(int64_t v, char text[NUMBER_TEXT_SIZE]);
/* The shortest text that means exactly this number. */
struct kvs_slice double_text(double v, char text[NUMBER_TEXT_SIZE]);

/* ---- writing --------------------------------------------------------------------------------- */

struct out {
    struct kvs_buf *buf;
    uint32_t protocol; /* 2 or 3 */
    uint32_t is_over;  /* strings were left out, because buf would have exceeded len_max */
    size_t len_max;    /* 0: no limit */
    /* Once buf is longer than this, large strings are only measured: they are left out, and their
     * size is taken from len_max. 0: never. */
    size_t measured_from;
    size_t measured_size; /* of those strings */
};

/* Whether a string of this size is left out, because it is too much or only measured. */
int reply_omits(struct out *o, size_t len);

/* Version 2 writes all of them as arrays. The count of a map is that of its pairs. */
enum aggregate { AS_ARRAY = '*', AS_MAP = '%', AS_SET = '~', AS_PUSH = '>' };

void reply_head(struct out *o, enum aggregate kind, uint64_t count);
/* For a count that is known only afterwards: inserts the head where o->buf ended before. */
void reply_head_at(struct out *o, size_t at, enum aggregate kind, uint64_t count);
/* Moves what was written since `end`, at most MOVED_SIZE_MAX bytes, to the offset `at`. */
void reply_move_before(struct out *o, size_t at, size_t end);
/* `kind` is + or -. Line breaks in the text become spaces. */
void reply_line(struct out *o, char kind, struct kvs_slice text);
/* The message begins with a code, such as ERR. */
void reply_error(struct out *o, const char *fmt, ...) KVS_PRINTF(2, 3);
void reply_int(struct out *o, int64_t v);
void reply_bulk(struct out *o, struct kvs_slice bytes);
void reply_double(struct out *o, double v);
void reply_verbatim(struct out *o, struct kvs_slice text);
void reply_null(struct out *o);
void reply_null_array(struct out *o);
void reply_command(struct out *o, const struct kvs_slice *argv, uint32_t argc);

static inline void reply_ok(struct out *o)
{
    kvs_buf_append(o->buf, "+OK\r\n", 5);
}

static inline void reply_status(struct out *o, const char *text)
{
    reply_line(o, '+', kvs_slice_str(text));
}

static inline void reply_count(struct out *o, uint64_t v)
{
    reply_int(o, (int64_t)v);
}

static inline void reply_text(struct out *o, const char *text)
{
    reply_bulk(o, kvs_slice_str(text));
}

static inline void reply_array(struct out *o, uint64_t count)
{
    reply_head(o, AS_ARRAY, count);
}

#endif
