/* SPDX-License-Identifier: MIT
 *
 * Recognizes credentials by their form; see credentials.h. */
#include "base/credentials.h"

#include <string.h>

#define TOKEN_LEN_MIN  44u /* anything shorter is a name, however it begins */
#define SIGNED_LEN_MIN (KVS_TABLE_NAME_SIZE_MAX + 1) /* of a pass or JWT; no name is so long */
#define HIDDEN         "***"
#define CAPITALS       "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define BASE64URL      CAPITALS "abcdefghijklmnopqrstuvwxyz0123456789-_"

struct form {
    const char *prefix, *alphabet;
    size_t len_min;
    const char *marks; /* one of these tells it from the name of a table; NULL: none is needed */
};

static const struct form FORMS[] = {{"kvs_", BASE64URL, TOKEN_LEN_MIN, CAPITALS},
                                    {"kvs_", "0123456789abcdef", TOKEN_LEN_MIN, NULL},
                                    {"kvsp_", BASE64URL, SIGNED_LEN_MIN, NULL},
                                    {"eyJ", BASE64URL ".", SIGNED_LEN_MIN, "."}};

/* The length of the credential with which the text begins, or 0. */
static size_t form_match(const struct form *f, struct kvs_slice text)
{
    size_t len = strlen(f->prefix);
    int is_marked = f->marks == NULL;

    if (text.len < f->len_min || memcmp(text.ptr, f->prefix, len) != 0) {
        return 0;
    }
    while (len < text.len && text.ptr[len] != '\0' && strchr(f->alphabet, text.ptr[len]) != NULL) {
        is_marked = is_marked || strchr(f->marks, text.ptr[len]) != NULL;
        len++;
    }
    return len >= f->len_min && is_marked ? len : 0;
}

struct kvs_slice kvs__credential_in(struct kvs_slice text)
{
    for (size_t at = 0; at + TOKEN_LEN_MIN <= text.len; at++) {
        for (size_t i = 0; i < KVS_ARRAY_COUNT(FORMS); i++) {
            size_t len = form_match(&FORMS[i], kvs_slice(text.ptr + at, text.len - at));

            if (len > 0) {
                return kvs_slice(text.ptr + at, len);
            }
        }
    }
    return kvs_slice(NULL, 0);
}

size_t kvs__credentials_hide(char *text, size_t len)
{
    const size_t stars = sizeof HIDDEN - 1;
    struct kvs_slice found;
    size_t at = 0;

    while (found = kvs__credential_in(kvs_slice(text + at, len - at)), found.ptr != NULL) {
        at = (size_t)(found.ptr - text);
        memset(text + at, '*', stars);
        memmove(text + at + stars, found.ptr + found.len, len - at - found.len);
        len -= found.len - stars;
    }
    return len;
}
