/* SPDX-License-Identifier: MIT
 *
 * Reads the parameters of a request from the target and headers, or from the arguments of a call
 * between services, and checks them against the method's declaration. If the arena fails, they
 * return 1 without a response; kvs__request_route sets it. */
#include "api/requests.h"

const char *kvs__shown(struct kvs_slice s, char text[64])
{
    size_t n = s.len < 60 ? s.len : 60;

    for (size_t i = 0; i < n; i++) {
        unsigned char c = (unsigned char)s.ptr[i];

        text[i] = c < 0x20 || c >= 0x7f || c == '\'' ? '?' : (char)c;
    }
    (void)memcpy(text + n, s.len > n ? "..." : "", s.len > n ? 4 : 1);
    return text;
}

static int bad_arg(struct kvs_request *req, const struct kvs_param *p, const char *what)
{
    return KVS__REFUSE(req, 400, "malformed", "%s '%s' %s",
                       p->place == KVS_IN_HEADER ? "header" : "parameter", p->name, what);
}

/* Parses arg->text. Returns 0, or 1 with a response. */
static int check_arg(struct kvs_request *req, const struct kvs_param *p, struct kvs_arg *arg)
{
    char text[KVS_WRONG_SIZE];
    const char *wrong = kvs_param_parse(p, arg, text);

    if (wrong != NULL) {
        return bad_arg(req, p, wrong);
    }
    if ((p->flags & KVS_PARAM_WAIT) != 0 && arg->u > 0) {
        req->flags |= KVS_REQUEST_WAITS;
    }
    return 0;
}

/* Decodes percent-encoding in one part of the target. Without a '%' the original text is used. */
static int decode(struct kvs_request *req, struct kvs_slice raw, int plus, struct kvs_slice *ret)
{
    char *to;
    size_t len;

    if (memchr(raw.ptr, '%', raw.len) == NULL && (!plus || memchr(raw.ptr, '+', raw.len) == NULL)) {
        *ret = raw;
        return 0;
    }
    to = kvs_arena_alloc(&req->arena, raw.len + 1);
    if (to == NULL) {
        return 1;
    }
    if (kvs_percent_decode(raw, plus, to, raw.len + 1, &len) != 0) {
        return KVS__REFUSE(req, 400, "malformed", "the target has an invalid percent escape");
    }
    *ret = kvs_slice(to, len);
    return 0;
}

static int unknown_parameter(struct kvs_request *req, struct kvs_slice name)
{
    const struct kvs_method *m = req->method;
    const char *words[KVS_METHOD_PARAM_LIMIT + 1];
    char text[64], guess[KVS_GUESS_SIZE];
    uint32_t n = 0;

    for (uint32_t i = 0; i < m->param_count; i++) {
        if (m->params[i].place == KVS_IN_QUERY) {
            words[n++] = m->params[i].name;
        }
    }
    words[n] = NULL;
    return KVS__REFUSE(req, 400, "unknown_parameter", "unknown parameter '%s'%s",
                       kvs__shown(name, text), kvs_guess(name, words, guess));
}

/* The place for the next value of parameter i, or NULL with a response. */
static struct kvs_arg *arg_vacant(struct kvs_request *req, uint32_t i)
{
    const struct kvs_param *p = &req->method->params[i];
    struct kvs_arg *arg = kvs_arg_at(req, i);
    uint32_t count = 1;

    if (arg->text.ptr == NULL) {
        return arg;
    }
    if ((p->flags & KVS_PARAM_REPEAT) == 0) {
        (void)bad_arg(req, p, "is given twice");
        return NULL;
    }
    for (; arg->next != NULL; arg = arg->next) {
        count++;
    }
    if (count == 64) {
        (void)bad_arg(req, p, "occurs more than 64 times");
        return NULL;
    }
    arg->next = kvs_arena_xcalloc(&req->arena, sizeof *arg);
    return arg->next;
}

static int query_arg(struct kvs_request *req, struct kvs_slice raw_name, struct kvs_slice raw_value)
{
    const struct kvs_method *m = req->method;
    struct kvs_slice name;
    struct kvs_arg *arg;
    uint32_t i = 0;

    if (decode(req, raw_name, 1, &name) != 0) {
        return 1;
    }
    while (i < m->param_count &&
           (m->params[i].place != KVS_IN_QUERY || !kvs_slice_eq_str(name, m->params[i].name))) {
        i++;
    }
    if (i == m->param_count) {
        return (m->flags & KVS_METHOD_FOREIGN) != 0 ? 0 : unknown_parameter(req, name);
    }
    arg = arg_vacant(req, i);
    if (arg == NULL) {
        return 1;
    }
    if (decode(req, raw_value, 1, &arg->text) != 0) {
        return 1;
    }
    if (arg->text.ptr == NULL) {
        arg->text.ptr = "";
    }
    return check_arg(req, &m->params[i], arg);
}

static int query_args(struct kvs_request *req, struct kvs_slice query)
{
    while (query.len > 0) {
        const char *amp = memchr(query.ptr, '&', query.len);
        size_t n = amp == NULL ? query.len : (size_t)(amp - query.ptr);
        const char *eq = memchr(query.ptr, '=', n);
        size_t name_len = eq == NULL ? n : (size_t)(eq - query.ptr);

        if (n > 0 &&
            query_arg(req, kvs_slice(query.ptr, name_len),
                      eq == NULL ? kvs_slice("", 0) : kvs_slice(eq + 1, n - name_len - 1)) != 0) {
            return 1;
        }
        n += amp != NULL;
        query.ptr += n;
        query.len -= n;
    }
    return 0;
}

/* Either req->header or req->param. */
typedef struct kvs_slice read_fn(struct kvs_request *req, const char *name, uint32_t nth);

/* Reads a value; ptr is NULL if it is missing. A value for which a transport has no memory must not
 * count as missing: without an If-Match, the request would do what the caller wants to prevent. */
static struct kvs_slice read_value(struct kvs_request *req, read_fn *from, const char *name,
                                   uint32_t nth)
{
    struct kvs_slice value = from(req, name, nth);

    if (KVS_UNLIKELY(value.ptr == NULL && value.len != 0)) {
        kvs_arena_fail(&req->arena);
    }
    return value;
}

/* Joins repeated headers that are lists (RFC 9110, 5.3). */
static int join_lines(struct kvs_request *req, const struct kvs_param *p, struct kvs_arg *arg,
                      read_fn *from)
{
    for (uint32_t nth = 1;; nth++) {
        struct kvs_slice more = read_value(req, from, p->name, nth);
        const char *joined;

        if (more.ptr == NULL) {
            break;
        }
        joined = kvs_arena_printf(&req->arena, "%.*s, %.*s", (int)arg->text.len, arg->text.ptr,
                                  (int)more.len, more.ptr);
        if (joined == NULL) {
            return 1;
        }
        if (nth > 64) {
            return bad_arg(req, p, "occurs more than 64 times");
        }
        arg->text = kvs_slice_str(joined);
    }
    return check_arg(req, p, arg);
}

/* Checks the first occurrence of a parameter, which is in `arg`, and reads the others. */
static int take_rest(struct kvs_request *req, const struct kvs_param *p, struct kvs_arg *arg,
                     read_fn *from)
{
    if ((p->flags & KVS_PARAM_LIST) != 0) {
        return join_lines(req, p, arg, from);
    }
    for (uint32_t nth = 1;; nth++) {
        struct kvs_slice more;

        if (check_arg(req, p, arg) != 0) {
            return 1;
        }
        if (nth > 64) {
            return bad_arg(req, p, "occurs more than 64 times");
        }
        more = read_value(req, from, p->name, nth);
        if (more.ptr == NULL) {
            break;
        }
        if ((p->flags & KVS_PARAM_REPEAT) == 0) {
            return bad_arg(req, p, "is given twice");
        }
        arg = arg->next = kvs_arena_xcalloc(&req->arena, sizeof *arg);
        arg->text = more;
    }
    return 0;
}

/* Reads all occurrences of parameter k with the function `from`. */
static inline int take_arg(struct kvs_request *req, uint32_t k, read_fn *from)
{
    const struct kvs_param *p = &req->method->params[k];
    struct kvs_slice first = read_value(req, from, p->name, 0);

    if (first.ptr == NULL) {
        return 0;
    }
    kvs_arg_at(req, k)->text = first;
    return take_rest(req, p, kvs_arg_at(req, k), from);
}

static int header_args(struct kvs_request *req)
{
    const struct kvs_method *m = req->method;

    for (uint32_t i = 0; i < m->param_count; i++) {
        if (m->params[i].place == KVS_IN_HEADER && take_arg(req, i, req->header) != 0) {
            return 1;
        }
    }
    return 0;
}

/* Refuses conditional and partial requests that the method does not support. Ignoring a condition
 * would do what the client wanted to prevent (RFC 9110, 13.2.1), and ignoring Content-Range would
 * replace a whole value with a part of it (14.5). */
static int refuse_condition(struct kvs_request *req)
{
    static const char *const CONDITIONS[] = {"If-Match", "If-None-Match", "Content-Range"};
    const struct kvs_method *m = req->method;

    for (size_t k = 0; k < KVS_ARRAY_COUNT(CONDITIONS) && (m->flags & KVS_METHOD_WRITE) != 0; k++) {
        uint32_t i = 0;

        if (req->header(req, CONDITIONS[k], 0).ptr == NULL) {
            continue;
        }
        while (i < m->param_count && strcmp(m->params[i].name, CONDITIONS[k]) != 0) {
            i++;
        }
        if (i == m->param_count) {
            return KVS__REFUSE(req, 400, "malformed", "this method does not support header '%s'",
                               CONDITIONS[k]);
        }
    }
    return 0;
}

static int is_required(const struct kvs_param *p)
{
    return (p->flags & KVS_PARAM_REQUIRED) != 0 || p->place == KVS_IN_PATH;
}

void kvs__args_prepare(struct kvs__route *r)
{
    for (uint32_t i = 0; i < r->method->param_count; i++) {
        const struct kvs_param *p = &r->method->params[i];
        struct kvs_arg arg = {.text = kvs_slice_str(p->fallback)};
        char wrong[KVS_WRONG_SIZE];

        r->never_missing |= (uint32_t)(is_required(p) || p->fallback != NULL) << i;
        if (!is_required(p) && p->fallback != NULL && (p->flags & KVS_PARAM_WAIT) == 0 &&
            kvs_param_parse(p, &arg, wrong) == NULL) {
            r->defaults[i] = arg;
        }
    }
}

static int missing_args(struct kvs_request *req)
{
    const struct kvs__route *r = req->host_data;

    for (uint32_t left = r->never_missing; left != 0; left &= left - 1) {
        int i = __builtin_ctz(left);
        const struct kvs_param *p = &req->method->params[i];

        if (kvs_arg_at(req, (uint32_t)i)->text.ptr != NULL) {
            continue;
        }
        if (r->defaults[i].text.ptr != NULL) {
            *kvs_arg_at(req, (uint32_t)i) = r->defaults[i];
            continue;
        }
        if (is_required(p)) {
            return bad_arg(req, p, "is required");
        }
        kvs_arg_at(req, (uint32_t)i)->text = kvs_slice_str(p->fallback);
        if (check_arg(req, p, kvs_arg_at(req, (uint32_t)i)) != 0) {
            return 1;
        }
    }
    return 0;
}

int kvs__args_named(struct kvs_request *req)
{
    kvs_args_clear(req);
    for (uint32_t k = 0; k < req->method->param_count; k++) {
        if (take_arg(req, k, req->param) != 0) {
            return 1;
        }
    }
    return missing_args(req);
}

int kvs__args_sent(struct kvs_request *req, const struct kvs_slice *path, uint32_t count,
                   struct kvs_slice query)
{
    kvs_args_clear(req);
    for (uint32_t i = 0; i < count; i++) {
        if (decode(req, path[i], 0, &kvs_arg_at(req, i)->text) != 0 ||
            check_arg(req, &req->method->params[i], kvs_arg_at(req, i)) != 0) {
            return 1;
        }
    }
    return query_args(req, query) != 0 || header_args(req) != 0 || refuse_condition(req) != 0 ||
           missing_args(req) != 0;
}
