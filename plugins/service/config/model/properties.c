/* SPDX-License-Identifier: MIT
 *
 * Parses Java's .properties as Spring Boot does; see model.h.
 *
 *   key = value      spaces around a "=" or ":" are ignored; a space alone is also a separator
 *   a[]=x,y          a[0]=x and a[1]=y
 *   #---             at the start of a line: starts another document
 *
 * All values are text. For clients of Spring the file is Latin-1. For our own clients it is UTF-8
 * if that is valid, which a text in Latin-1 with accents hardly ever is. */
#include "model.h"

struct properties {
    struct reader *r;
    const char *p, *end, *line_start;
    uint32_t line;
    struct kvs_buf key, value;
    char remark; /* the first character of the previous line if it is a comment */
    int parts;   /* whether there was a "#---" that no comment follows */
    int is_utf8;
    uint32_t garbled_line; /* see struct document */
    int has_document;      /* whether the first document has begun */
};

static int is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\f';
}

static int at_line_end(const struct properties *s)
{
    return s->p == s->end || *s->p == '\n' || *s->p == '\r';
}

/* Moves to the next line, after LF, CR or CRLF. */
static void next_line(struct properties *s)
{
    if (s->p < s->end) {
        s->p += *s->p == '\r' && s->p + 1 < s->end && s->p[1] == '\n' ? 2 : 1;
        s->line++;
    }
    s->line_start = s->p;
}

static void skip_blanks(struct properties *s)
{
    while (s->p < s->end && is_blank(*s->p)) {
        s->p++;
    }
}

static void put_character(struct kvs_buf *b, uint32_t c)
{
    char utf8[4];

    kvs_buf_append(b, utf8, kvs_utf8_put(c, utf8));
}

static void put_byte(struct properties *s, struct kvs_buf *b, char c)
{
    if (!s->is_utf8) {
        put_character(b, (unsigned char)c);
        return;
    }
    if ((unsigned char)c >= 0x80 && s->garbled_line == 0) {
        s->garbled_line = s->line;
    }
    kvs_buf_append(b, &c, 1);
}

/* Reads four hexadecimal digits at p. Returns UINT32_MAX if they are invalid. */
static uint32_t hex4(const char *p, const char *end)
{
    uint32_t v = 0;

    for (int i = 0; i < 4; i++) {
        char c = p + i < end ? p[i] : ' ';
        uint32_t digit = c >= '0' && c <= '9' ? (uint32_t)(c - '0')
                         : (c | 0x20) >= 'a' && (c | 0x20) <= 'f'
                             ? (uint32_t)((c | 0x20) - 'a') + 10
                             : 16;

        if (digit == 16) {
            return UINT32_MAX;
        }
        v = 16 * v + digit;
    }
    return v;
}

/* Reads the part after "\u". A surrogate pair is one character. */
static int read_unicode(struct properties *s, struct kvs_buf *b)
{
    uint32_t c = hex4(s->p, s->end), low;

    if (c == UINT32_MAX) {
        return reader_complain(s->r, s->line, (uint32_t)(s->p - s->line_start) - 1,
                               "'\\u' needs 4 hexadecimal digits. Write '\\\\u' for a backslash");
    }
    s->p += 4;
    low = c >= 0xd800 && c < 0xdc00 && s->end - s->p >= 6 && s->p[0] == '\\' && s->p[1] == 'u'
              ? hex4(s->p + 2, s->end)
              : 0;
    if (low >= 0xdc00 && low < 0xe000) {
        put_character(b, 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00));
        s->p += 6;
    } else {
        put_character(b, c >= 0xd800 && c < 0xe000 ? '?' : c);
    }
    return 0;
}

/* Reads a character, handling continued lines and escapes. */
static int read_character(struct properties *s, struct kvs_buf *b)
{
    static const char ESCAPES[] = "tnrf", MEANT[] = "\t\n\r\f";
    const char *escape;
    char c = *s->p++;

    if (c != '\\') {
        put_byte(s, b, c);
        return 0;
    }
    if (at_line_end(s)) { /* the next line is a continuation, whatever it looks like */
        next_line(s);
        skip_blanks(s);
        return 0;
    }
    c = *s->p++;
    if (c == 'u') {
        return read_unicode(s, b);
    }
    escape = strchr(ESCAPES, c);
    put_byte(s, b, escape == NULL ? c : MEANT[escape - ESCAPES]);
    return 0;
}

static int read_key(struct properties *s)
{
    int rc = 0;

    kvs_buf_clear(&s->key);
    while (rc == 0 && !at_line_end(s) && !is_blank(*s->p) && *s->p != '=' && *s->p != ':') {
        rc = read_character(s, &s->key);
    }
    skip_blanks(s);
    if (!at_line_end(s) && (*s->p == '=' || *s->p == ':')) {
        s->p++;
        skip_blanks(s);
    }
    return rc;
}

/* Reads a value up to the end of the line or, in a list such as a[]=x,y, up to the comma. */
static int read_value(struct properties *s, int is_list, struct value *ret)
{
    int rc = 0;

    kvs_buf_clear(&s->value);
    skip_blanks(s);
    while (s->end - s->p > 1 && *s->p == '\\' && (s->p[1] == '\n' || s->p[1] == '\r')) {
        s->p++;
        next_line(s);
        skip_blanks(s);
    }
    *ret = (struct value){
        .kind = VALUE_TEXT, .line = s->line, .column = (uint32_t)(s->p - s->line_start) + 1};
    while (rc == 0 && !at_line_end(s) && !(is_list && *s->p == ',')) {
        rc = read_character(s, &s->value);
    }
    ret->text = kvs_slice(kvs_arena_strdup(s->r->arena, kvs_buf_slice(&s->value)), s->value.len);
    return rc != 0 ? rc : ret->text.ptr == NULL || s->value.failed ? reader_no_memory(s->r) : 0;
}

static int put(struct properties *s, struct value *v)
{
    if (++s->r->value_count > CONFIG_VALUE_MAX) {
        return reader_complain(s->r, v->line, v->column, CONFIG_TOO_MANY);
    }
    v->key = v->own = kvs_buf_slice(&s->key);
    v->dotted_len = (uint32_t)v->own.len; /* there is no nesting that it could replace */
    return s->key.failed ? reader_no_memory(s->r) : reader_put(s->r, v);
}

static int read_pair(struct properties *s)
{
    struct value v;
    size_t len;
    int rc = 0;

    if (!s->has_document || s->parts) {
        rc = reader_begin(s->r);
        s->has_document = 1;
        s->parts = 0;
    }
    if (rc != 0 || read_key(s) != 0) {
        return 1;
    }
    len = s->key.len;
    if (len <= 2 || memcmp(s->key.ptr + len - 2, "[]", 2) != 0) {
        rc = read_value(s, 0, &v);
        return rc != 0 ? rc : put(s, &v);
    }
    for (uint32_t i = 0; rc == 0; i++) {
        int more;

        rc = read_value(s, 1, &v);
        more = !at_line_end(s);
        s->p += more;
        s->key.len = len - 2;
        kvs_buf_printf(&s->key, "[%u]", i);
        rc = rc != 0 ? rc : put(s, &v);
        if (!more) {
            break;
        }
    }
    return rc;
}

/* Reads a comment, which starts with # or ! and may separate documents. */
static void read_remark(struct properties *s, int is_indented)
{
    const char *from = s->p;
    char sign = *from;
    int parts =
        !is_indented && s->remark != sign && s->end - from >= 4 && memcmp(from + 1, "---", 3) == 0;

    while (!at_line_end(s)) {
        parts &= s->p < from + 4 || is_blank(*s->p);
        s->p++;
    }
    s->parts = parts;
    s->remark = sign;
}

/* Returns nonzero after adding a problem. */
static int choose_encoding(struct properties *s)
{
    struct kvs_slice text = s->r->text;

    if (text.len > 0 && memchr(text.ptr, '\0', text.len) != NULL) {
        return reader_check_text(s->r); /* it names the encoding */
    }
    s->is_utf8 = s->r->door == DOOR_OWN && kvs_utf8_valid(text);
    if (s->is_utf8 && text.len >= 3 && memcmp(text.ptr, "\xef\xbb\xbf", 3) == 0) {
        s->p = s->line_start = text.ptr + 3;
        s->garbled_line = 1;
    }
    return 0;
}

void properties_read(struct reader *r)
{
    struct properties s = {.r = r,
                           .p = r->text.ptr,
                           .end = r->text.ptr + r->text.len,
                           .line_start = r->text.ptr,
                           .line = 1};
    int rc = choose_encoding(&s);

    kvs_buf_init(&s.key, r->arena->host, &config_memory);
    kvs_buf_init(&s.value, r->arena->host, &config_memory);
    while (rc == 0 && s.p < s.end) {
        const char *from = s.p;

        skip_blanks(&s);
        if (at_line_end(&s)) {
            s.remark = 0;
        } else if (*s.p == '#' || *s.p == '!') {
            read_remark(&s, s.p > from);
        } else {
            s.remark = 0;
            rc = read_pair(&s);
        }
        next_line(&s);
    }
    if (r->first != NULL) {
        r->first->garbled_line = s.garbled_line;
    }
    kvs_buf_fini(&s.key);
    kvs_buf_fini(&s.value);
}
