/* SPDX-License-Identifier: MIT
 *
 * Reads and writes files with tokens or users, one per line; see kvs/support.h. */
#include <fnmatch.h>
#include <stdio.h>
#include <time.h>

#include "kvs/method.h"
#include "kvs/support.h"

static const char *const ROLES[] = {"none", "viewer", "writer", "operator", "admin", "peer", NULL};

const char *kvs_role_name(uint32_t access)
{
    return access <= KVS_ACCESS_PEER ? ROLES[access] : "?";
}

int kvs_role_parse(struct kvs_slice text, uint32_t *ret_access)
{
    for (uint32_t i = KVS_ACCESS_VIEWER; i <= KVS_ACCESS_ADMIN; i++) {
        if (kvs_slice_eq_str(text, ROLES[i])) {
            *ret_access = i;
            return 0;
        }
    }
    return KVS_EINVAL;
}

int kvs_credential_name_ok(struct kvs_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        char c = name.ptr[i];

        if ((c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') &&
            (i == 0 || strchr("._@-", c) == NULL || c == '\0')) {
            return 0;
        }
    }
    return name.len > 0 && name.len < KVS_CREDENTIAL_NAME_SIZE;
}

int kvs_credential_tables_ok(struct kvs_slice tables)
{
    for (size_t i = 0; i < tables.len; i++) {
        if ((unsigned char)tables.ptr[i] <= ' ' || tables.ptr[i] == 0x7f) {
            return 0;
        }
    }
    return tables.len > 0;
}

static int globs_match(const char *globs, struct kvs_slice table)
{
    char name[257], glob[257];

    if (table.len >= sizeof name) {
        return 0;
    }
    (void)snprintf(name, sizeof name, "%.*s", (int)table.len, table.ptr);
    for (const char *p = globs; *p != '\0'; p += strspn(p, ",")) {
        size_t n = strcspn(p, ",");

        (void)snprintf(glob, sizeof glob, "%.*s", (int)n, p);
        if (fnmatch(glob, name, 0) == 0) {
            return 1;
        }
        p += n;
    }
    return 0;
}

static int is_listed(const char *globs, struct kvs_slice table)
{
    for (struct kvs_slice left = kvs_slice_str(globs); left.len > 0;) {
        if (kvs_slice_eq(kvs_list_next(&left, ','), table)) {
            return 1;
        }
    }
    return 0;
}

/* NAME for NAME_replaced or NAME_replaced-2; otherwise the result is empty. */
static struct kvs_slice name_replaced(struct kvs_slice name)
{
    static const char SUFFIX[] = "_replaced";
    size_t end = name.len, len = sizeof SUFFIX - 1;

    while (end > 0 && name.ptr[end - 1] >= '0' && name.ptr[end - 1] <= '9') {
        end--;
    }
    end = end > 0 && end < name.len && name.ptr[end - 1] == '-' ? end - 1 : name.len;
    if (end <= len || memcmp(name.ptr + end - len, SUFFIX, len) != 0) {
        return kvs_slice(NULL, 0);
    }
    return kvs_slice(name.ptr, end - len);
}

/* A restore names the table that it replaces, so a wildcard may match that name by accident. Such a
 * table is covered only together with its former name, unless its own is spelt out. */
int kvs_table_in(const char *globs, struct kvs_slice table)
{
    while (globs_match(globs, table)) {
        struct kvs_slice former = name_replaced(table);

        if (former.len == 0 || is_listed(globs, table)) {
            return 1;
        }
        table = former;
    }
    return 0;
}

static struct kvs_slice word(struct kvs_slice *line)
{
    struct kvs_slice ret;
    size_t n = 0;

    while (line->len > 0 && (line->ptr[0] == ' ' || line->ptr[0] == '\t')) {
        line->ptr++;
        line->len--;
    }
    while (n < line->len && line->ptr[n] != ' ' && line->ptr[n] != '\t' && line->ptr[n] != '\r') {
        n++;
    }
    ret = kvs_slice(line->ptr, n);
    line->ptr += n;
    line->len -= n;
    return ret;
}

/* Converts "2026-12-31T23:59:59Z" to Unix time. Returns 0 if it is invalid. */
static uint32_t time_parse(struct kvs_slice text)
{
    unsigned year, month, day, hour, minute, second;
    char copy[24], end = '\0';
    int64_t days;

    (void)snprintf(copy, sizeof copy, "%.*s", (int)(text.len < 23 ? text.len : 23), text.ptr);
    if (text.len != 20 ||
        sscanf(copy, "%4u-%2u-%2uT%2u:%2u:%2u%c", /* NOLINT(cert-err34-c) */
               &year, &month, &day, &hour, &minute, &second, &end) != 7 ||
        end != 'Z' || year < 1971 || year > 2105 || month < 1 || month > 12 || day < 1 ||
        day > 31 || hour > 23 || minute > 59 || second > 60) {
        return 0;
    }
    year -= month < 3; /* let years start in March, so that the leap day is the last day */
    month = (month + 9) % 12;
    days = (int64_t)year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day -
           719469;
    return (uint32_t)(((days * 24 + hour) * 60 + minute) * 60 + second);
}

/* Whether the word begins with this name, such as "rate=". If so, removes the name. */
static int is_option(struct kvs_slice *w, const char *name)
{
    size_t n = strlen(name);

    if (w->len < n || memcmp(w->ptr, name, n) != 0) {
        return 0;
    }
    *w = kvs_slice(w->ptr + n, w->len - n);
    return 1;
}

/* Reads the optional words at the end of a line. Unknown words are ignored. Returns NULL, or an
 * example of the word that is wrong. */
static const char *read_options(struct kvs_slice line, struct kvs_credential *ret,
                                uint32_t *ret_rate)
{
    uint64_t rate = 0;

    ret->expires_s = 0;
    for (struct kvs_slice w = word(&line); w.len > 0; w = word(&line)) {
        if (ret->expires_s == 0 && is_option(&w, "expires=")) {
            ret->expires_s = time_parse(w);
            if (ret->expires_s == 0) {
                return "expires=2026-12-31T23:59:59Z";
            }
        } else if (is_option(&w, "rate=") &&
                   (kvs_u64_parse(w, &rate) != 0 || rate == 0 || rate > KVS_CREDENTIAL_RATE_MAX)) {
            return "rate=1 to rate=1000000";
        }
    }
    *ret_rate = (uint32_t)rate;
    return NULL;
}

int kvs_credential_next(struct kvs_slice *text, uint32_t *line_n, struct kvs_credential *ret,
                        struct kvs_error *err)
{
    while (text->len > 0) {
        const char *end = memchr(text->ptr, '\n', text->len);
        size_t n = end == NULL ? text->len : (size_t)(end - text->ptr);
        struct kvs_slice line = {text->ptr, n};
        const char *expected;
        uint32_t rate;

        text->ptr += n + (end != NULL);
        text->len -= n + (end != NULL);
        ++*line_n;
        ret->name = word(&line);
        if (ret->name.len == 0 || ret->name.ptr[0] == '#') {
            continue;
        }
        if (!kvs_credential_name_ok(ret->name) || kvs_role_parse(word(&line), &ret->role) != 0) {
            return kvs_err(err, KVS_EINVAL, "line %u: expected: name, role, hash, date, tables",
                           *line_n);
        }
        ret->hash = word(&line);
        ret->created = word(&line);
        ret->tables = word(&line);
        if (ret->tables.len == 0) {
            return kvs_err(err, KVS_EINVAL, "line %u: the line is incomplete", *line_n);
        }
        expected = read_options(line, ret, &rate);
        return expected == NULL
                   ? 1
                   : kvs_err(err, KVS_EINVAL, "line %u: expected %s", *line_n, expected);
    }
    return 0;
}

/* The whole line of an entry of `text`. `left` is what follows that line. */
static struct kvs_slice line_of(struct kvs_slice text, const struct kvs_credential *c,
                                struct kvs_slice left)
{
    const char *begin = c->name.ptr;

    while (begin > text.ptr && begin[-1] != '\n') {
        begin--;
    }
    return kvs_slice(begin, (size_t)(left.ptr - begin));
}

struct kvs_slice kvs_credential_find(struct kvs_slice text, const char *name,
                                     struct kvs_credential *ret, struct kvs_error *err)
{
    struct kvs_slice left = text;
    struct kvs_error first = {0};
    uint32_t line_n = 0;
    int rc;

    while ((rc = kvs_credential_next(&left, &line_n, ret, first.code == 0 ? &first : NULL)) != 0) {
        if (rc > 0 && kvs_slice_eq_str(ret->name, name)) {
            return line_of(text, ret, left);
        }
    }
    if (err != NULL && first.code != 0) {
        *err = first;
    }
    return kvs_slice(NULL, 0);
}

uint32_t kvs_credential_remove(struct kvs_buf *to, struct kvs_slice text, const char *name)
{
    struct kvs_slice left = text;
    struct kvs_credential one;
    const char *kept = text.ptr;
    uint32_t line_n = 0, count = 0;

    while (kvs_credential_next(&left, &line_n, &one, NULL) != 0) {
        if (kvs_slice_eq_str(one.name, name)) {
            kvs_buf_append(to, kept, (size_t)(line_of(text, &one, left).ptr - kept));
            kept = left.ptr;
            count++;
        }
    }
    kvs_buf_append(to, kept, text.len == 0 ? 0 : (size_t)(left.ptr - kept));
    return count;
}

void kvs_credential_add(struct kvs_buf *text, const struct kvs_credential *c, uint64_t now_s)
{
    char time[32];
    struct kvs_slice day =
        now_s == 0 && c->created.len > 0 ? c->created : kvs_slice(kvs_time_text(now_s, time), 10);

    if (text->len > 0 && text->ptr[text->len - 1] != '\n') {
        kvs_buf_append_str(text, "\n");
    }
    kvs_buf_printf(text, "%.*s %s %.*s %.*s %.*s", (int)c->name.len, c->name.ptr,
                   kvs_role_name(c->role), (int)c->hash.len, c->hash.ptr, (int)day.len, day.ptr,
                   (int)c->tables.len, c->tables.ptr);
    if (c->expires_s != 0) {
        kvs_buf_printf(text, " expires=%s", kvs_time_text(c->expires_s, time));
    }
    kvs_buf_append_str(text, "\n");
}

uint32_t kvs_credential_rate(const struct kvs_credential *c, const char *end)
{
    const char *rest = c->tables.ptr + c->tables.len;
    struct kvs_credential again;
    uint32_t rate = 0;

    end -= end[-1] == '\n';
    return read_options(kvs_slice(rest, (size_t)(end - rest)), &again, &rate) == NULL ? rate : 0;
}

void kvs_credential_limit(struct kvs_buf *text, uint32_t rate)
{
    if (rate != 0 && !text->failed) {
        text->len--; /* the line feed */
        kvs_buf_printf(text, " rate=%u\n", rate);
    }
}
