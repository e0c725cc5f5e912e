/* SPDX-License-Identifier: MIT
 *
 * Formats numbers, sizes, times and keys for people. */
#define _GNU_SOURCE /* wcwidth */
#include <stdlib.h>
#include <time.h>
#include <wchar.h>

#include "frame/ctl.h"

char *number_text(struct ctl *ctl, uint64_t n)
{
    char digits[24];
    int len = snprintf(digits, sizeof digits, "%" PRIu64, n), k = 0;
    char *out = kvs_arena_alloc(&ctl->arena, sizeof digits * 2);

    for (int i = 0; i < len; i++) {
        if (i > 0 && (len - i) % 3 == 0) {
            out[k++] = ',';
        }
        out[k++] = digits[i];
    }
    out[k] = '\0';
    return out;
}

char *rounded_text(struct ctl *ctl, double n)
{
    uint64_t unit = 1, v = n < 0 ? 0 : (uint64_t)(n + 0.5);

    while (v / unit >= 1000) {
        unit *= 10;
    }
    return number_text(ctl, (v + unit / 2) / unit * unit);
}

char *amount_text(struct ctl *ctl, uint64_t n)
{
    return n < 1000000      ? number_text(ctl, n)
           : n < 1000000000 ? textf(ctl, "%.1f million", (double)n / 1e6)
                            : textf(ctl, "%.1f billion", (double)n / 1e9);
}

/* Uses the largest unit of which there is at least a quarter: 0.4 GiB, 140 MiB. Whole numbers have
 * no decimal point. */
char *bytes_text(struct ctl *ctl, uint64_t bytes)
{
    static const char *const UNITS[] = {"KiB", "MiB", "GiB", "TiB", "PiB"};
    double v = (double)bytes / 1024.0;
    size_t unit = 0;

    uint64_t tenths;

    if (bytes < 1024) {
        return textf(ctl, "%" PRIu64 " B", bytes);
    }
    while (v >= 256.0 && unit + 1 < KVS_ARRAY_COUNT(UNITS)) {
        v /= 1024.0;
        unit++;
    }
    tenths = (uint64_t)(v * 10 + 0.5);
    if (tenths >= 1000 || tenths % 10 == 0) {
        return textf(ctl, "%" PRIu64 " %s", ((tenths + 5) / 10), UNITS[unit]);
    }
    return textf(ctl, "%.1f %s", v, UNITS[unit]);
}

char *span_text(struct ctl *ctl, uint64_t ms)
{
    if (ms < 20000 && ms % 1000 != 0) {
        return textf(ctl, "%.1f s", (double)ms / 1000.0);
    }
    return ms < 120000      ? textf(ctl, "%" PRIu64 " s", ((ms + 500) / 1000))
           : ms < 7200000   ? textf(ctl, "%" PRIu64 " min", ((ms + 30000) / 60000))
           : ms < 172800000 ? textf(ctl, "%" PRIu64 " h", ((ms + 1800000) / 3600000))
                            : textf(ctl, "%" PRIu64 " days", (ms / 86400000));
}

char *time_text(struct ctl *ctl, uint64_t at_ms)
{
    time_t at = (time_t)(at_ms / 1000), now = (time_t)(now_ms() / 1000);
    struct tm t, today;
    char buf[40];

    if (localtime_r(&at, &t) == NULL || localtime_r(&now, &today) == NULL) {
        return textf(ctl, "%" PRIu64, at_ms);
    }
    (void)strftime(buf, sizeof buf,
                   t.tm_year == today.tm_year && t.tm_yday == today.tm_yday ? "%H:%M:%S"
                                                                            : "%Y-%m-%d %H:%M",
                   &t);
    return textf(ctl, "%s", buf);
}

char *plural(struct ctl *ctl, uint64_t n, const char *one, const char *many)
{
    return textf(ctl, "%s %s", number_text(ctl, n), n == 1 ? one : many);
}

/* ---- columns --------------------------------------------------------------------------------- */

/* Reads the next character. Returns its length in bytes; 0 at the end, or if the text is not valid
 * UTF-8. */
static size_t next_char(const char *p, size_t left, wchar_t *ret)
{
    mbstate_t state;
    size_t n;

    memset(&state, 0, sizeof state);
    n = left == 0 ? 0 : mbrtowc(ret, p, left, &state);
    return n > left ? 0 : n;
}

size_t width_of(const char *utf8)
{
    size_t width = 0, left = strlen(utf8), n;
    wchar_t c;

    while ((n = next_char(utf8, left, &c)) > 0) {
        width += wcwidth(c) > 0 ? (size_t)wcwidth(c) : 0;
        utf8 += n;
        left -= n;
    }
    return width + left;
}

/* ---- text from outside ----------------------------------------------------------------------- */

/* Returns the length of the character at the beginning of a text, or 0 if a terminal would not just
 * display it: it is invalid, a control character, or reverses the direction of what follows. */
static size_t visible_len(struct kvs_slice text)
{
    const unsigned char *p = (const unsigned char *)text.ptr;
    size_t len = *p < 0x80 ? 1 : *p < 0xe0 ? 2 : *p < 0xf0 ? 3 : 4;

    if (len == 1) {
        return *p >= ' ' && *p != 0x7f;
    }
    if (len > text.len || !kvs_utf8_valid(kvs_slice(p, len)) || (p[0] == 0xc2 && p[1] < 0xa0)) {
        return 0;
    }
    return p[0] == 0xe2 && p[1] == 0x80 && (p[2] == 0xad || p[2] == 0xae) ? 0 : len;
}

const char *shown(struct ctl *ctl, const char *text)
{
    struct kvs_slice rest = kvs_slice_str(text);
    size_t at = 0, n;
    char *out, *to;

    while (at < rest.len && (n = visible_len(kvs_slice(text + at, rest.len - at))) > 0) {
        at += n;
    }
    if (at == rest.len) {
        return text;
    }
    out = to = kvs_arena_alloc(&ctl->arena, 4 * rest.len + 1);
    for (; rest.len > 0; rest = kvs_slice(rest.ptr + n, rest.len - n)) {
        n = visible_len(rest);
        if (n == 0) {
            n = 1;
            to += snprintf(to, 5, "\\x%02x", (unsigned)(unsigned char)*rest.ptr);
        } else {
            memcpy(to, rest.ptr, n);
            to += n;
        }
    }
    *to = '\0';
    return out;
}

int is_text(struct kvs_slice value)
{
    for (size_t i = 0, n; i < value.len; i += n) {
        const char *p = value.ptr + i;

        n = *p == '\t' || *p == '\n' || (*p == '\r' && (i + 1 == value.len || p[1] == '\n'))
                ? 1
                : visible_len(kvs_slice(p, value.len - i));
        if (n == 0) {
            return 0;
        }
    }
    return 1;
}

int put_json_line(FILE *to, int is_tty, struct kvs_slice json)
{
    size_t from = 0;

    for (size_t i = 0, n = 1; is_tty && i < json.len; i += n) {
        wchar_t c = 0xfffd;

        n = json.ptr[i] == '\n' ? 1 : visible_len(kvs_slice(json.ptr + i, json.len - i));
        if (n == 0) { /* JSON has such characters only in strings */
            n = next_char(json.ptr + i, json.len - i, &c);
            n += n == 0;
            (void)fwrite(json.ptr + from, 1, i - from, to);
            (void)fprintf(to, "\\u%04x", (unsigned)c);
            from = i + n;
        }
    }
    return fwrite(json.ptr + from, 1, json.len - from, to) == json.len - from &&
           putc('\n', to) != EOF;
}

/* ---- keys ------------------------------------------------------------------------------------ */

void key_append(struct kvs_buf *b, struct kvs_slice key)
{
    size_t n;
    wchar_t c;

    for (size_t i = 0; i < key.len; i += n) {
        n = next_char(key.ptr + i, key.len - i, &c);
        if (key.ptr[i] == '\\') {
            n = 1;
            kvs_buf_append_str(b, "\\\\");
        } else if (n == 0 || wcwidth(c) < 0 || visible_len(kvs_slice(key.ptr + i, n)) == 0) {
            n = 1;
            kvs_buf_printf(b, "\\x%02x", (unsigned)(unsigned char)key.ptr[i]);
        } else {
            kvs_buf_append(b, key.ptr + i, n);
        }
    }
}

char *key_text(struct ctl *ctl, struct kvs_slice key)
{
    struct kvs_buf b;
    char *out;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    key_append(&b, key);
    out = kvs_arena_strdup(&ctl->arena, kvs_buf_slice(&b));
    kvs_buf_fini(&b);
    return out;
}

int key_parse(struct ctl *ctl, const char *word, struct kvs_slice *ret_key)
{
    size_t len = strlen(word), n = 0;
    char *out = kvs_arena_alloc(&ctl->arena, len + 1);

    for (size_t i = 0; i < len; i++) {
        if (word[i] != '\\') {
            out[n++] = word[i];
        } else if (word[i + 1] == '\\') {
            out[n++] = '\\';
            i++;
        } else if (word[i + 1] == 'x' && kvs_hex_digit(word[i + 2]) >= 0 &&
                   kvs_hex_digit(word[i + 3]) >= 0) {
            out[n++] = (char)(kvs_hex_digit(word[i + 2]) * 16 + kvs_hex_digit(word[i + 3]));
            i += 3;
        } else {
            return 0;
        }
    }
    *ret_key = kvs_slice(out, n);
    return 1;
}

int key_typed(struct ctl *ctl, const char *word, struct kvs_slice *ret_key)
{
    *ret_key = kvs_slice_str(word);
    if (word != NULL && option_set(ctl, "e") && !key_parse(ctl, word, ret_key)) {
        (void)fail(ctl, MISUSED,
                   "'%s': with -e, write \\\\ for a backslash and \\xNN for other bytes", word);
        return 0;
    }
    return 1;
}

/* ---- documents ------------------------------------------------------------------------------- */

const char *s_of(const json_t *o, const char *name)
{
    const char *s = json_string_value(json_object_get(o, name));

    return s == NULL ? "" : s;
}

double d_of(const json_t *o, const char *name)
{
    return json_number_value(json_object_get(o, name));
}

uint64_t u_of(const json_t *o, const char *name)
{
    double d = d_of(o, name);
    json_int_t i = json_integer_value(json_object_get(o, name));
    const char *exact = exact_text(json_object_get(o, name));

    return exact != NULL ? strtoull(exact, NULL, 10)
           : i > 0       ? (uint64_t)i
           : d > 0       ? (uint64_t)(d + 0.5)
                         : 0;
}

int has(const json_t *o, const char *name)
{
    const json_t *v = json_object_get(o, name);

    return v != NULL && !json_is_null(v);
}

char *member_name(struct ctl *ctl, const char *option)
{
    char *name = textf(ctl, "%s", option);

    for (char *p = name; *p != '\0'; p++) {
        *p = *p == '-' ? '_' : *p;
    }
    return name;
}

json_t *find_in(const json_t *list, const char *name, const char *text)
{
    size_t i;
    json_t *o;

    json_array_foreach(list, i, o)
    {
        if (strcmp(s_of(o, name), text) == 0) {
            return o;
        }
    }
    return NULL;
}

const char *nearest_in(struct ctl *ctl, const json_t *list, const char *name, struct kvs_slice word)
{
    size_t count = json_array_size(list);
    const char **words = kvs_arena_alloc(&ctl->arena, (count + 1) * sizeof *words);

    for (size_t i = 0; i < count; i++) {
        words[i] = s_of(json_array_get(list, i), name);
    }
    words[count] = NULL;
    return kvs_nearest(word, words);
}

const char *list_text(struct ctl *ctl, const json_t *list, const char *name, const char *between)
{
    const char *out = "";
    size_t i;
    const json_t *o;

    json_array_foreach(list, i, o)
    {
        out = textf(ctl, "%s%s%s", out, i == 0 ? "" : between,
                    name == NULL ? json_string_value(o) : s_of(o, name));
    }
    return out;
}
