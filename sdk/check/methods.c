/* SPDX-License-Identifier: MIT
 *
 * Checks the method table of a service, on which routing, validation and the OpenAPI document
 * rely. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include <jansson.h>

#include "check.h"
#include "kvs/service.h"
#include "kvs/support.h"

#define SEGMENT_MAX 16u

static const struct kvs_service_ops *ops;

/* Whether this is a valid name, such as "items.put". It needs words of a-z, 0-9 and '_', separated
 * by at least one dot. */
static int method_name_ok(const char *name)
{
    uint32_t dots = 0;
    char before = '.';

    for (const char *p = name; *p != '\0'; before = *p++) {
        if (*p == '.' ? before == '.'
            : before == '.'
                ? !islower((unsigned char)*p)
                : !islower((unsigned char)*p) && !isdigit((unsigned char)*p) && *p != '_') {
            return 0;
        }
        dots += *p == '.';
    }
    return dots > 0 && before != '.';
}

static int text_ok(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/* ---- parameters ------------------------------------------------------------------------------ */

/* Whether the name of a parameter is valid. Capital letters are allowed in methods that other
 * software has defined. */
static int wire_name_ok(const struct kvs_method *m, const struct kvs_param *p)
{
    int is_foreign = (m->flags & KVS_METHOD_FOREIGN) != 0;
    const char *c = p->name;

    for (; *c != '\0'; c++) {
        int word = islower((unsigned char)*c) || isdigit((unsigned char)*c) || *c == '_' ||
                   (is_foreign && isupper((unsigned char)*c));
        int header = isalnum((unsigned char)*c) || *c == '-';

        if (p->place == KVS_IN_HEADER ? !header : !word) {
            return 0;
        }
    }
    return p->name[0] != '\0';
}

static void param_sane(const struct kvs_method *m, const struct kvs_param *p)
{
    CHECK(text_ok(p->name) && p->place >= KVS_IN_PATH && p->place <= KVS_IN_HEADER,
          "%s: a parameter without name or place", m->name);
    CHECK(wire_name_ok(m, p),
          "%s: parameter '%s': use a-z, 0-9 and '_' (in headers letters, digits and '-')", m->name,
          p->name);
    CHECK(p->type >= KVS_PARAM_BYTES && p->type <= KVS_PARAM_TTL,
          "%s: parameter '%s': unknown type %u", m->name, p->name, p->type);
    CHECK((p->flags & ~(KVS_PARAM_REQUIRED | KVS_PARAM_REPEAT | KVS_PARAM_REST | KVS_PARAM_LIST |
                        KVS_PARAM_WAIT | KVS_PARAM_SCOPE | KVS_PARAM_TABLE | KVS_PARAM_KEY)) == 0,
          "%s: parameter '%s': unknown flags", m->name, p->name);
    CHECK(p->type == KVS_PARAM_DURATION || (p->flags & KVS_PARAM_WAIT) == 0,
          "%s: parameter '%s' says how long to wait, but is not a duration", m->name, p->name);
    CHECK(p->min <= p->max || p->max == 0, "%s: parameter '%s': min is above max", m->name,
          p->name);
    CHECK(text_ok(p->help), "%s: parameter '%s' has no help", m->name, p->name);
    CHECK(p->type != KVS_PARAM_ENUM || (p->choices != NULL && p->choices[0] != NULL),
          "%s: parameter '%s' has no choices", m->name, p->name);
    CHECK(p->place != KVS_IN_PATH || (p->fallback == NULL && (p->flags & KVS_PARAM_REPEAT) == 0),
          "%s: path parameter '%s' has a default or repeats", m->name, p->name);
    CHECK(p->place == KVS_IN_PATH || (p->flags & KVS_PARAM_REST) == 0,
          "%s: parameter '%s' takes the rest of a path, but is not in it", m->name, p->name);
    CHECK(p->place == KVS_IN_PATH || (p->flags & (KVS_PARAM_SCOPE | KVS_PARAM_TABLE)) == 0,
          "%s: parameter '%s' is the table or scope, but is not in the path", m->name, p->name);
    CHECK((p->flags & KVS_PARAM_REQUIRED) == 0 || p->fallback == NULL,
          "%s: parameter '%s' is required and has a default", m->name, p->name);
    if (p->fallback != NULL) {
        struct kvs_arg arg = {.text = kvs_slice_str(p->fallback)};
        char text[KVS_WRONG_SIZE];
        const char *wrong = kvs_param_parse(p, &arg, text);

        CHECK(wrong == NULL, "%s: parameter '%s': its default '%s' %s", m->name, p->name,
              p->fallback, wrong);
    }
    for (const struct kvs_param *k = m->params; k != p; k++) {
        CHECK(strcmp(k->name, p->name) != 0, "%s: parameter '%s' exists twice", m->name, p->name);
    }
}

/* ---- paths ----------------------------------------------------------------------------------- */

/* Checks a path: each {name} must be the next path parameter, and the rest is literal text. */
static void path_sane(const struct kvs_method *m)
{
    uint32_t params = 0, segments = 0, declared = 0;

    CHECK(m->path != NULL && m->path[0] == '/', "%s: its path does not begin with '/'", m->name);
    for (const char *p = m->path; *p == '/';) {
        size_t n = strcspn(++p, "/");

        CHECK(++segments <= SEGMENT_MAX, "%s: more than %u segments", m->name, SEGMENT_MAX);
        CHECK(n > 0 || m->path[1] == '\0', "%s: path '%s' has an empty segment", m->name, m->path);
        if (n > 0 && p[0] == '{') {
            const struct kvs_param *at = params < m->param_count ? &m->params[params] : NULL;

            CHECK(n > 2 && p[n - 1] == '}', "%s: path '%s': '{' without '}'", m->name, m->path);
            CHECK(at != NULL && at->place == KVS_IN_PATH && strlen(at->name) == n - 2 &&
                      strncmp(at->name, p + 1, n - 2) == 0,
                  "%s: path '%s': '%.*s' is not declared as path parameter %u", m->name, m->path,
                  (int)n, p, params);
            CHECK(at == NULL || (at->flags & KVS_PARAM_REST) == 0 || p[n] == '\0',
                  "%s: path '%s': '%s' takes the rest of a path, so nothing may follow", m->name,
                  m->path, at == NULL ? "" : at->name);
            params++;
        } else {
            CHECK(strcspn(p, "{}?#% ") >= n, "%s: path '%s': a segment is literal or {name}",
                  m->name, m->path);
        }
        p += n;
    }
    for (uint32_t i = 0; i < m->param_count; i++) {
        declared += m->params[i].place == KVS_IN_PATH;
    }
    CHECK(declared == params, "%s: path '%s' has %u parameters, the table declares %u", m->name,
          m->path, params, declared);
}

/* Whether both paths match the same requests, because they differ only in the names of parameters.
 * Otherwise literal text takes precedence over a parameter. */
static int paths_collide(const char *a, const char *b)
{
    for (;;) {
        size_t n = strcspn(++a, "/"), k = strcspn(++b, "/");
        int a_param = a[0] == '{', b_param = b[0] == '{';

        if (a_param != b_param || (!a_param && (n != k || strncmp(a, b, n) != 0))) {
            return 0;
        }
        a += n;
        b += k;
        if (*a == '\0' || *b == '\0') {
            return *a == *b;
        }
    }
}

/* ---- methods --------------------------------------------------------------------------------- */

static void answers_sane(const struct kvs_method *m)
{
    CHECK(m->answer_count > 0 && m->answers != NULL, "%s: declares no answer", m->name);
    for (uint32_t i = 0; i < m->answer_count; i++) {
        const struct kvs_answer *a = &m->answers[i];

        CHECK(a->status >= 100 && a->status <= 599, "%s: answer with status %u", m->name,
              a->status);
        CHECK(text_ok(a->help), "%s: answer %u has no help", m->name, a->status);
        for (uint32_t k = 0; k < i; k++) {
            CHECK(m->answers[k].status != a->status || m->answers[k].content_type == NULL ||
                      a->content_type == NULL ||
                      strcmp(m->answers[k].content_type, a->content_type) != 0,
                  "%s: answer %u exists twice", m->name, a->status);
        }
    }
}

static void method_sane(const struct kvs_method *m)
{
    uint32_t body = m->flags & 3u;

    CHECK(text_ok(m->name) && method_name_ok(m->name),
          "method '%s': a name has words separated by dots, as in items.put",
          m->name == NULL ? "" : m->name);
    CHECK(m->verb <= KVS_VERB_HEAD, "%s: services cannot use verb %u", m->name, m->verb);
    CHECK(m->handler != NULL, "%s: has no handler", m->name);
    CHECK(text_ok(m->summary) && strchr(m->summary, '\n') == NULL,
          "%s: its summary is not one line", m->name);
    CHECK(m->access <= KVS_ACCESS_PEER, "%s: access %u does not exist", m->name, m->access);
    CHECK(body <= KVS_METHOD_BODY_REQUIRED, "%s: body flag %u does not exist", m->name, body);
    CHECK(body == KVS_METHOD_BODY_NONE || m->body_types != NULL,
          "%s: accepts a body, but has no body_types (\"*\": any)", m->name);
    CHECK(body != KVS_METHOD_BODY_NONE || m->body_types == NULL,
          "%s: has body_types but takes no body", m->name);
    CHECK(m->verb != KVS_VERB_GET || body == KVS_METHOD_BODY_NONE, "%s: a GET with a body",
          m->name);
    CHECK(m->verb != KVS_VERB_GET || (m->flags & KVS_METHOD_WRITE) == 0, "%s: a GET that writes",
          m->name);
    CHECK(m->param_count <= KVS_METHOD_PARAM_LIMIT, "%s: more than %u parameters", m->name,
          KVS_METHOD_PARAM_LIMIT);
    CHECK(m->param_count == 0 || m->params != NULL, "%s: params is NULL", m->name);
    for (uint32_t i = 0; i < m->param_count; i++) {
        param_sane(m, &m->params[i]);
    }
    if (m->verb != KVS_VERB_NONE) {
        path_sane(m);
    }
    answers_sane(m);
}

void check_methods(void)
{
    ops = check.plugin->ops;
    CHECK(ops->method_count == 0 || ops->methods != NULL, "ops->methods is NULL");
    for (uint32_t i = 0; i < ops->method_count; i++) {
        const struct kvs_method *m = &ops->methods[i];

        method_sane(m);
        for (const struct kvs_method *k = ops->methods; k != m; k++) {
            CHECK(strcmp(k->name, m->name) != 0, "method '%s' exists twice", m->name);
            CHECK(k->verb == KVS_VERB_NONE || k->verb != m->verb ||
                      !paths_collide(k->path, m->path),
                  "methods '%s' and '%s' use the same verb and path %s", k->name, m->name, m->path);
        }
    }
}

/* ---- schemas --------------------------------------------------------------------------------- */

static int schema_known(const char *name)
{
    static const char *const HOSTS[] = {"Problem", "Health", "Readiness", "Version", "Plugins"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(HOSTS); i++) {
        if (strcmp(HOSTS[i], name) == 0) {
            return 1;
        }
    }
    for (const struct kvs_schema *s = ops->schemas; s != NULL && s->name != NULL; s++) {
        if (strcmp(s->name, name) == 0) {
            return 1;
        }
    }
    return 0;
}

static const struct kvs_mem_tag schema_memory = {"check.schemas"};

void check_schemas(void)
{
    struct world w;

    world_open(&w, 1, 1, 0);
    ops = check.plugin->ops;
    for (const struct kvs_schema *s = ops->schemas; s != NULL && s->name != NULL; s++) {
        json_error_t where;
        struct kvs_buf b;
        json_t *parsed;

        CHECK(s->json != NULL, "schema '%s' is empty", s->name);
        kvs_buf_init(&b, w.host, &schema_memory);
        CHECK(kvs_schema_put(&b, s->json) == 0, "schema '%s' is malformed: see kvs/method.h",
              s->name);
        parsed = json_loadb(b.ptr, b.len, JSON_DECODE_ANY, &where);
        kvs_buf_fini(&b);
        CHECK(parsed != NULL, "schema '%s' is not JSON: line %d, column %d: %s", s->name,
              where.line, where.column, where.text);
        CHECK(json_is_object(parsed) || json_is_boolean(parsed),
              "schema '%s' is neither an object nor true or false", s->name);
        json_decref(parsed);
    }
    world_close(&w);
    for (uint32_t i = 0; i < ops->method_count; i++) {
        const struct kvs_method *m = &ops->methods[i];

        CHECK(m->body_schema == NULL || schema_known(m->body_schema),
              "%s: body schema '%s' does not exist", m->name, m->body_schema);
        for (uint32_t k = 0; k < m->answer_count; k++) {
            CHECK(m->answers[k].schema == NULL || schema_known(m->answers[k].schema),
                  "%s: schema '%s' does not exist", m->name, m->answers[k].schema);
        }
    }
}
