/* SPDX-License-Identifier: MIT
 *
 * The OpenAPI 3.1 document, built once from the method tables. Services provide their schemas as
 * JSON text; this file assembles them. */
#define _GNU_SOURCE /* memmem */
#include <inttypes.h>

#include "api/requests.h"
#include "base/mem.h"

static struct kvs_buf document;

/* The services that the document describes. */
struct api {
    const struct kvs_service_ops *const *services;
    uint32_t count;
};

static const char *const VERBS[] = {"", "get", "put", "post", "delete", "patch", "head", "options"};

/* The part of a method's name before the dot, used as its tag. */
static struct kvs_slice tag_of(const struct kvs_method *m)
{
    return kvs_slice(m->name, strcspn(m->name, "."));
}

static int is_public(const struct kvs_method *m)
{
    return m->verb != KVS_VERB_NONE && m->access != KVS_ACCESS_PEER;
}

/* The i-th public method, or NULL after the last. */
static const struct kvs_method *method_at(const struct api *api, uint32_t i)
{
    for (uint32_t s = 0; s < api->count; s++) {
        for (uint32_t k = 0; k < api->services[s]->method_count; k++) {
            const struct kvs_method *m = &api->services[s]->methods[k];

            if (is_public(m) && i-- == 0) {
                return m;
            }
        }
    }
    return NULL;
}

static void put_param_schema(struct kvs_buf *b, const struct kvs_param *p)
{
    switch (p->type) {
    case KVS_PARAM_UINT:
        kvs_buf_append_str(b, "{\"type\":\"integer\"");
        if (p->min != 0 || p->max != 0) {
            kvs_buf_printf(b, ",\"minimum\":%" PRIu64, p->min);
            if (p->max <= INT64_MAX) {
                kvs_buf_printf(b, ",\"maximum\":%" PRIu64, p->max);
            }
        }
        break;
    case KVS_PARAM_BOOL:
        kvs_buf_append_str(b, "{\"type\":\"boolean\"");
        break;
    case KVS_PARAM_ENUM:
        kvs_buf_append_str(b, "{\"enum\":[");
        for (uint32_t i = 0; p->choices[i] != NULL; i++) {
            kvs_buf_printf(b, "%s\"%s\"", i == 0 ? "" : ",", p->choices[i]);
        }
        kvs_buf_append_str(b, "]");
        break;
    case KVS_PARAM_DURATION:
        kvs_buf_append_str(b, "{\"type\":\"string\",\"pattern\":\"^[0-9]+(ms|s|m|h|d)$\"");
        break;
    case KVS_PARAM_TTL:
        kvs_buf_append_str(b, "{\"type\":\"string\",\"pattern\":\"^([0-9]+(ms|s|m|h|d)|none)$\"");
        break;
    default:
        kvs_buf_append_str(b, "{\"type\":\"string\"");
        if (p->max != 0) {
            kvs_buf_printf(b, ",\"minLength\":%" PRIu64 ",\"maxLength\":%" PRIu64, p->min, p->max);
        }
    }
    if (p->fallback != NULL && (p->type == KVS_PARAM_UINT || p->type == KVS_PARAM_BOOL)) {
        kvs_buf_printf(b, ",\"default\":%s", p->fallback);
    } else if (p->fallback != NULL) {
        kvs_json_text(b, "default", p->fallback);
    }
    kvs_buf_append_str(b, "}");
}

/* One value or several; OpenAPI sends an array by repeating the parameter. */
static void put_repeated_schema(struct kvs_buf *b, const struct kvs_param *p)
{
    kvs_buf_append_str(b, "{\"oneOf\":[");
    put_param_schema(b, p);
    kvs_buf_append_str(b, ",{\"type\":\"array\",\"items\":");
    put_param_schema(b, p);
    kvs_buf_append_str(b, "}]}");
}

static void put_params(struct kvs_buf *b, const struct kvs_method *m)
{
    static const char *const PLACES[] = {"", "path", "query", "header"};

    kvs_buf_append_str(b, ",\"parameters\":[");
    for (uint32_t i = 0; i < m->param_count; i++) {
        const struct kvs_param *p = &m->params[i];
        int required = p->place == KVS_IN_PATH || (p->flags & KVS_PARAM_REQUIRED) != 0;

        kvs_buf_append_str(b, i == 0 ? "{" : ",{");
        kvs_json_text(b, "name", p->name);
        kvs_json_text(b, "in", PLACES[p->place & 3]);
        kvs_json_text(b, "description", p->help);
        kvs_buf_append_str(b, required ? ",\"required\":true,\"schema\":" : ",\"schema\":");
        if (p->place == KVS_IN_QUERY && (p->flags & KVS_PARAM_REPEAT) != 0) {
            put_repeated_schema(b, p);
        } else {
            put_param_schema(b, p);
        }
        kvs_buf_append_str(b, "}");
    }
    kvs_buf_append_str(b, "]");
}

/* OpenAPI 3.1 has no schema for a sequence of JSON documents, so the format of such a body is
 * described in words. */
#define LINES "application/x-ndjson"

/* The schema of a body that the method takes as it is. */
static const char *schema_of_any(struct kvs_slice type)
{
    return kvs_slice_eq_str(type, "application/json") ? "{}"
           : kvs_slice_eq_str(type, "text/plain")     ? "{\"type\":\"string\"}"
                                                  : "{\"type\":\"string\",\"format\":\"binary\"}";
}

static void put_content(struct kvs_buf *b, const char *types, const char *schema)
{
    kvs_buf_append_str(b, "\"content\":{");
    for (const char *p = types; *p != '\0'; p += strspn(p, " ")) {
        size_t n = strcspn(p, " ");
        int any = n == 1 && *p == '*';
        int is_lean = kvs_slice_eq_str(kvs_slice(p, n), KVS_MEDIA_LEAN);

        kvs_buf_printf(b, "%s\"%.*s\":{", p == types ? "" : ",", any ? 3 : (int)n, any ? "*/*" : p);
        if (schema != NULL && n == sizeof LINES - 1 && memcmp(p, LINES, n) == 0) {
            kvs_buf_printf(b,
                           "\"schema\":{\"type\":\"string\",\"description\":\"One JSON value per "
                           "line: the elements of %s.\"}",
                           schema);
        } else if (schema != NULL && !is_lean) {
            kvs_buf_printf(b, "\"schema\":{\"$ref\":\"#/components/schemas/%s\"}", schema);
        } else if (is_lean || (!any && strchr(types, '*') != NULL)) {
            kvs_buf_printf(b, "\"schema\":%s", schema_of_any(kvs_slice(p, n)));
        }
        kvs_buf_append_str(b, "}");
        p += n;
    }
    kvs_buf_append_str(b, "}");
}

static void put_response_headers(struct kvs_buf *b, const char *names)
{
    kvs_buf_append_str(b, ",\"headers\":{\"KVS-Request-Id\":{\"schema\":{\"type\":\"string\"}}");
    for (const char *p = names == NULL ? "" : names; *p != '\0'; p += strspn(p, " ")) {
        size_t n = strcspn(p, " ");

        kvs_buf_printf(b, ",\"%.*s\":{\"schema\":{\"type\":\"string\"}}", (int)n, p);
        p += n;
    }
    kvs_buf_append_str(b, "}");
}

/* Problems that methods need not declare, because they follow from the kind of the method. */
#define BY_ALL   1u /* any method: reported by the transport and the host */
#define BY_WORK  2u /* methods that do more than report the state of this process */
#define BY_PLACE 4u /* the path names an object that might not exist */
#define BY_BODY  8u /* the body names an object that might not exist */
#define BY_WRITE 16u

#define OF_SERVICES "KVS-Partition KVS-Served-By KVS-Map-Version"

static const struct problem_answer {
    uint32_t status, who;
    const char *headers, *help;
} PROBLEMS[] = {
    {400, BY_ALL, OF_SERVICES,
     "The request, a parameter or the body is malformed; see the detail."},
    {401, BY_ALL, "WWW-Authenticate", "The client is not authenticated."},
    {403, BY_WORK, OF_SERVICES, "The caller lacks permission."},
    {404, BY_PLACE | BY_BODY, OF_SERVICES, "What the path or the body refers to does not exist."},
    {409, BY_WRITE, OF_SERVICES, "The request conflicts with the current state."},
    {412, BY_WRITE, "ETag " OF_SERVICES, "A precondition failed."},
    {413, BY_ALL, OF_SERVICES, "The request is larger than `limit`."},
    {414, BY_ALL, NULL, "The target is longer than `limit`."},
    {415, BY_BODY, NULL,
     "The method does not accept this content type, or a Content-Encoding was used."},
    {421, BY_WORK, OF_SERVICES, "Another server leads the partition; see `leader`."},
    {422, BY_WRITE, OF_SERVICES, "The idempotency key was already used for a different request."},
    {429, BY_WORK, "Retry-After " OF_SERVICES, "Too many requests at the same time."},
    {431, BY_ALL, NULL, "The headers are larger than `limit`."},
    {500, BY_ALL, NULL, "Internal server error."},
    {503, BY_WORK, "Retry-After " OF_SERVICES,
     "Temporarily unavailable: no leader, too few replicas, shutting down, or a failed disk."},
    {504, BY_WORK, OF_SERVICES, "No response in time; see `outcome`."},
    {507, BY_ALL, "Retry-After " OF_SERVICES, "A disk or memory limit was reached."},
};

static uint32_t problems_of(const struct kvs_method *m)
{
    return BY_ALL | (m->access != KVS_ACCESS_NONE ? BY_WORK : 0) |
           (strchr(m->path, '{') != NULL ? BY_PLACE : 0) | (m->body_types != NULL ? BY_BODY : 0) |
           ((m->flags & KVS_METHOD_WRITE) != 0 ? BY_WRITE : 0);
}

static int declares(const struct kvs_method *m, uint32_t status)
{
    for (uint32_t i = 0; i < m->answer_count; i++) {
        if (m->answers[i].status == status) {
            return 1;
        }
    }
    return 0;
}

static void put_answers(struct kvs_buf *b, const struct kvs_method *m)
{
    kvs_buf_append_str(b, ",\"responses\":{");
    for (uint32_t i = 0; i < m->answer_count; i++) {
        const struct kvs_answer *a = &m->answers[i];

        kvs_json_comma(b);
        kvs_buf_printf(b, "\"%" PRIu32 "\":{", a->status);
        kvs_json_text(b, "description", a->help);
        put_response_headers(b, a->headers);
        if (a->content_type != NULL) {
            kvs_buf_append_str(b, ",");
            put_content(b, a->content_type, a->schema);
        }
        kvs_buf_append_str(b, "}");
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(PROBLEMS); i++) {
        if ((PROBLEMS[i].who & problems_of(m)) != 0 && !declares(m, PROBLEMS[i].status)) {
            kvs_json_comma(b);
            kvs_buf_printf(
                b, "\"%" PRIu32 "\":{\"$ref\":\"#/components/responses/Problem%" PRIu32 "\"}",
                PROBLEMS[i].status, PROBLEMS[i].status);
        }
    }
    kvs_buf_append_str(b, "}");
}

static int refers_to(const struct kvs_buf *b, const char *kind, const char *name)
{
    char ref[96];
    int n = snprintf(ref, sizeof ref, "#/components/%s/%s\"", kind, name);

    return b->len > 0 && memmem(b->ptr, b->len, ref, (size_t)n) != NULL;
}

static void put_problems(struct kvs_buf *b)
{
    char name[16];

    for (size_t i = 0; i < KVS_ARRAY_COUNT(PROBLEMS); i++) {
        (void)snprintf(name, sizeof name, "Problem%" PRIu32, PROBLEMS[i].status);
        if (!refers_to(b, "responses", name)) {
            continue;
        }
        kvs_json_comma(b);
        kvs_buf_printf(b, "\"%s\":{", name);
        kvs_json_text(b, "description", PROBLEMS[i].help);
        put_response_headers(b, PROBLEMS[i].headers);
        kvs_buf_append_str(b, ",");
        put_content(b, "application/problem+json", "Problem");
        kvs_buf_append_str(b, "}");
    }
}

/* The method's help text and the required role. */
static void put_description(struct kvs_buf *b, const struct kvs_method *m)
{
    uint32_t needs = kvs__access_needs(m);
    struct kvs_buf text;

    kvs_buf_init(&text, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_printf(&text, "%s%s", m->help == NULL ? "" : m->help, m->help == NULL ? "" : " ");
    if (needs == KVS_ACCESS_NONE) {
        kvs_buf_append_str(&text, "Requires no authentication.");
    } else {
        kvs_buf_printf(&text, "Requires the role %s or higher.", kvs_role_name(needs));
    }
    kvs_buf_append_str(b, ",\"description\":");
    kvs_json_str(b, kvs_buf_slice(&text));
    b->failed |= text.failed;
    kvs_buf_fini(&text);
}

static void put_method(struct kvs_buf *b, const struct kvs_method *m)
{
    struct kvs_slice tag = tag_of(m);

    kvs_buf_printf(b, "\"%s\":{\"operationId\":\"%s\",\"tags\":[\"%.*s\"]", VERBS[m->verb], m->name,
                   (int)tag.len, tag.ptr);
    kvs_json_text(b, "summary", m->summary);
    put_description(b, m);
    kvs_json_text(b, "x-kvs-access", kvs_role_name(kvs__access_needs(m)));
    kvs_buf_append_str(b, kvs__access_needs(m) == KVS_ACCESS_NONE
                              ? ",\"security\":[]"
                              : ",\"security\":[{\"token\":[]}]");
    put_params(b, m);
    if (m->body_types != NULL) {
        kvs_buf_append_str(b, ",\"requestBody\":{");
        if ((m->flags & 3u) == KVS_METHOD_BODY_REQUIRED) {
            kvs_buf_append_str(b, "\"required\":true,");
        }
        /* A generated client sends the first type, even if that is a wildcard. */
        put_content(b,
                    strcmp(m->body_types, "*") == 0 ? "application/octet-stream *" : m->body_types,
                    m->body_schema);
        kvs_buf_append_str(b, "}");
    }
    put_answers(b, m);
    kvs_buf_append_str(b, "}");
}

static void put_paths(struct kvs_buf *b, const struct api *api)
{
    const struct kvs_method *m, *other;

    for (uint32_t i = 0; (m = method_at(api, i)) != NULL; i++) {
        int seen = 0;

        for (uint32_t k = 0; k < i && (other = method_at(api, k)) != NULL; k++) {
            seen |= strcmp(other->path, m->path) == 0;
        }
        if (seen) {
            continue;
        }
        kvs_json_comma(b);
        kvs_buf_printf(b, "\"%s\":{", m->path);
        for (uint32_t k = i; (other = method_at(api, k)) != NULL; k++) {
            if (strcmp(other->path, m->path) == 0) {
                kvs_json_comma(b);
                put_method(b, other);
            }
        }
        kvs_buf_append_str(b, "}");
    }
}

static void put_tags(struct kvs_buf *b, const struct api *api)
{
    const struct kvs_method *m, *other;

    for (uint32_t i = 0; (m = method_at(api, i)) != NULL; i++) {
        struct kvs_slice tag = tag_of(m);
        int seen = 0;

        for (uint32_t k = 0; k < i && (other = method_at(api, k)) != NULL; k++) {
            seen |= kvs_slice_eq(tag_of(other), tag);
        }
        if (!seen) {
            kvs_json_comma(b);
            kvs_buf_printf(b, "{\"name\":\"%.*s\",\"description\":\"The methods %.*s.*\"}",
                           (int)tag.len, tag.ptr, (int)tag.len, tag.ptr);
        }
    }
}

/* Writes the schemas that something refers to. Those that only methods between servers use are left
 * out. */
static void put_schemas(struct kvs_buf *b, const struct kvs_schema *schemas)
{
    struct kvs_buf all;

    kvs_buf_init(&all, b->host, b->tag);
    for (const struct kvs_schema *s = schemas; s != NULL && s->name != NULL; s++) {
        (void)kvs_schema_put(&all, s->json);
    }
    for (const struct kvs_schema *s = schemas; s != NULL && s->name != NULL; s++) {
        if (refers_to(b, "schemas", s->name) || refers_to(&all, "schemas", s->name)) {
            kvs_json_comma(b);
            kvs_buf_printf(b, "\"%s\":", s->name);
            (void)kvs_schema_put(b, s->json); /* checked by kvs-plugin-check */
        }
    }
    b->failed |= all.failed;
    kvs_buf_fini(&all);
}

int kvs__openapi_make(const struct kvs_service_ops *const *services, uint32_t count,
                      struct kvs_error *err)
{
    const struct api api = {services, count};
    struct kvs_buf *b = &document;

    kvs_buf_init(b, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_printf(
        b,
        "{\"openapi\":\"3.1.0\",\"info\":{\"title\":\"kvs\",\"version\":\"%s\","
        "\"contact\":{\"name\":\"the operator of this "
        "server\"},\"license\":{\"name\":\"MIT\",\"identifier\":\"MIT\"},\"description\":"
        "\"The REST API, generated from the methods that plugins register. In a cluster, a "
        "server that does not have a method forwards the request, or redirects it (307) if it is "
        "a stream. "
        "Every path that supports GET supports HEAD. OPTIONS returns 204 with the header Allow, "
        "and an unsupported method 405 with Allow.\"},"
        "\"servers\":[{\"url\":\"/\"}],\"tags\":[",
        KVS_VERSION);
    put_tags(b, &api);
    kvs_buf_append_str(b, "],\"paths\":{");
    put_paths(b, &api);
    kvs_buf_append_str(b, "},\"components\":{\"securitySchemes\":{\"token\":{\"type\":\"http\","
                          "\"scheme\":\"bearer\",\"description\":\"A token that `kvsd token new` "
                          "printed. Needed if the server has node.access.tokens_file.\"}},"
                          "\"responses\":{");
    put_problems(b);
    kvs_buf_append_str(b, "},\"schemas\":{");
    for (uint32_t i = 0; i < count; i++) {
        put_schemas(b, services[i]->schemas);
    }
    kvs_buf_append_str(b, "}}}\n");
    return b->failed ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
}

struct kvs_slice kvs__openapi(void)
{
    return kvs_buf_slice(&document);
}

void kvs__openapi_fini(void)
{
    if (document.host != NULL) {
        kvs_buf_fini(&document);
    }
}
