/* SPDX-License-Identifier: MIT
 *
 * Reads and writes the text of restrictions; see restrictions.h. */
#include "restrictions.h"

struct kvs_slice restrictions_next(struct kvs_slice *text, const char *name)
{
    while (text->len > 0 && text->ptr[0] != '#') {
        struct kvs_slice word = {text->ptr, 0};
        size_t taken;

        while (word.len < text->len && (unsigned char)word.ptr[word.len] > ' ') {
            word.len++;
        }
        taken = word.len > 0 ? word.len : 1;
        *text = kvs_slice(text->ptr + taken, text->len - taken);
        if (word.len >= strlen(name) && memcmp(word.ptr, name, strlen(name)) == 0) {
            return kvs_slice(word.ptr + strlen(name), word.len - strlen(name));
        }
    }
    return kvs_slice(NULL, 0);
}

struct restrictions restrictions_read(struct kvs_slice text)
{
    struct kvs_slice again = text;

    return (struct restrictions){restrictions_next(&text, RESTRICTION_DENY),
                                 restrictions_next(&again, RESTRICTION_CHANNELS)};
}

struct restrictions restrictions_of_token(const struct kvs_credential *c, const char *end)
{
    const char *rest = c->tables.ptr + c->tables.len;

    return restrictions_read(kvs_slice(rest, (size_t)(end - rest)));
}

static void word_add(struct kvs_buf *text, const char *name, struct kvs_slice value)
{
    if (value.ptr != NULL && !text->failed) {
        text->len--; /* the line feed */
        kvs_buf_printf(text, " %s%.*s\n", name, (int)value.len, value.ptr);
    }
}

void restrictions_add(struct kvs_buf *text, struct restrictions r)
{
    word_add(text, RESTRICTION_DENY, r.deny);
    word_add(text, RESTRICTION_CHANNELS, r.channels);
}

void restrictions_invert_hash(unsigned char *hash, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        hash[i] ^= 0xffu;
    }
}

static int is_repeated(struct kvs_slice text, const char *name)
{
    (void)restrictions_next(&text, name);
    return restrictions_next(&text, name).ptr != NULL;
}

int restrictions_repeat(struct kvs_slice text)
{
    return is_repeated(text, RESTRICTION_DENY) || is_repeated(text, RESTRICTION_CHANNELS);
}
