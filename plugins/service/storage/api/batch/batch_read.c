/* SPDX-License-Identifier: MIT
 *
 * Parses the operations of a batch directly from the body, without a JSON tree and without copying
 * text that has no escapes. A body that is not JSON is refused as a whole; an invalid operation
 * gets its own result.
 *
 * A put also accepts an item in the form in which lists and backups return it, recognized by its
 * `version`. The version is not stored, and neither are the values of indexes with a path, which
 * are computed again. */
#include <inttypes.h>

#include "api/batch/batch.h"

#define OPS_FIRST 16u

enum member {
    M_OP,
    M_KEY,
    M_KEY_BASE64,
    M_PARTITION_KEY,
    M_PARTITION_KEY_BASE64,
    M_VALUE,
    M_VALUE_BASE64,
    M_CONTENT_TYPE,
    M_TTL,
    M_EXPIRES_AT,
    M_VERSION,
    M_INDEXES,
    M_IF_VERSION,
    M_IF_ABSENT,
    M_IF_PRESENT,
    M_UPSERT,
    M_TABLE,
    M_BY,
    M_WHERE,
    M_SELECT,
    M_JSON,
    M_MERGE,
    M_PATCH,
    M_COUNT,
};

#define EXPIRY (1u << M_TTL | 1u << M_EXPIRES_AT)
/* As seconds, this is the year 9999; as milliseconds, it is 1978. */
#define SECONDS_9999 UINT64_C(253402400000)
#define CONDITIONS   (1u << M_IF_VERSION | 1u << M_WHERE)
#define PATCHES      (1u << M_MERGE | 1u << M_PATCH)
#define CONTENTS     (1u << M_VALUE | 1u << M_VALUE_BASE64 | 1u << M_CONTENT_TYPE | 1u << M_INDEXES)

static const char *const MEMBERS[] = {"op",
                                      "key",
                                      "key_base64",
                                      "partition_key",
                                      "partition_key_base64",
                                      "value",
                                      "value_base64",
                                      "content_type",
                                      "ttl",
                                      "expires_at",
                                      "version",
                                      "indexes",
                                      "if_version",
                                      "if_absent",
                                      "if_present",
                                      "upsert",
                                      "table",
                                      "by",
                                      "where",
                                      "select",
                                      "json",
                                      "merge",
                                      "patch",
                                      NULL};

struct reading {
    struct batch_request *b;
    const struct table *t; /* of the operation; NULL if it names one that is missing */
    struct kvs_json_reader r;
    struct kvs_json_reader indexes; /* positioned in the member `indexes`, after its brace */
    struct operation *op;
    struct decoded decoded; /* of that operation */
    struct kvs_slice json, table;
    const char *end; /* end of the body */
    /* seen: a bit for each enum member that was found; capacity: size of b->ops. */
    uint32_t seen, capacity;
    uint32_t no_memory;   /* an operation could not be read because memory ran out */
    uint32_t elements;    /* elements of the array read so far */
    uint32_t slice_count; /* number of operations at which the current slice ends */
    const char *slice_end;
};

/* Marks the operation as invalid, and keeps the first reason. `what` is NULL if memory ran out. */
static void complain(struct reading *rd, const char *what)
{
    rd->no_memory |= what == NULL;
    if (rd->op->wrong == NULL) {
        rd->op->wrong = what;
    }
}

/* ---- members --------------------------------------------------------------------------------- */

static void complain_unknown(struct reading *rd, struct kvs_slice name)
{
    char guess[KVS_GUESS_SIZE];

    complain(rd, kvs_arena_printf(&rd->b->req->arena, "unknown member '%.*s'%s",
                                  (int)(name.len < 60 ? name.len : 60), name.ptr,
                                  kvs_guess(name, MEMBERS, guess)));
}

static void take_bytes(struct reading *rd, const struct kvs_json_value *v, int coded,
                       struct kvs_slice *to)
{
    char *bytes;
    size_t len;

    if (v->type != KVS_JSON_STRING) {
        complain(rd, "key, partition_key and value must be strings");
    } else if (to->ptr != NULL) {
        complain(rd, "give a member either as text or with the suffix _base64, not both");
    } else if (!coded) {
        *to = v->text;
    } else {
        bytes = kvs_arena_alloc(&rd->b->req->arena, v->text.len + 1);
        if (bytes == NULL || kvs_base64_decode(v->text, bytes, v->text.len, &len) != 0) {
            complain(rd, bytes == NULL
                             ? NULL
                             : "a _base64 member is not valid base64 (RFC 4648, with padding)");
            return;
        }
        *to = kvs_slice(bytes, len);
    }
}

static uint32_t kind_of(struct kvs_slice name)
{
    static const struct {
        const char *name;
        uint32_t kind;
    } KINDS[] = {{"put", WRITE_PUT},     {"delete", WRITE_DELETE}, {"get", WRITE_GET},
                 {"touch", WRITE_TOUCH}, {"add", WRITE_ADD},       {"patch", WRITE_PATCH},
                 {"check", WRITE_CHECK}};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(KINDS); i++) {
        if (kvs_slice_eq_str(name, KINDS[i].name)) {
            return KINDS[i].kind;
        }
    }
    return 0;
}

static void take_ttl(struct reading *rd, const struct kvs_json_value *v)
{
    uint64_t ms;

    if (v->type == KVS_JSON_STRING && kvs_slice_eq_str(v->text, "none")) {
        rd->op->op.expires_at_ms = 0;
    } else if (v->type != KVS_JSON_STRING || kvs_duration_parse(v->text, &ms) != 0 || ms == 0 ||
               ms > KVS_TTL_MAX_MS) {
        complain(rd, "ttl must be a duration such as 30s, or `none`");
    } else {
        rd->op->op.expires_at_ms = rd->decoded.latest_ms + ms;
    }
}

static void take_expires_at(struct reading *rd, const struct kvs_json_value *v)
{
    uint64_t ms = 0;

    if (v->type != KVS_JSON_NULL &&
        (v->type != KVS_JSON_NUMBER || kvs_u64_parse(v->text, &ms) != 0 || ms == 0)) {
        complain(rd, "expires_at must be a time in Unix milliseconds, or null");
    }
    if (ms > 1 && ms < SECONDS_9999) { /* clients send 1 for any time before 1970 */
        complain(rd, "expires_at is a time in seconds: give Unix milliseconds");
    }
    rd->op->op.expires_at_ms = ms;
}

static void take_table(struct reading *rd, const struct kvs_json_value *v)
{
    if (!rd->b->names_tables) {
        complain(rd, "only the operations of POST /v1/transactions take `table`");
    } else if (v->type != KVS_JSON_STRING || v->text.len == 0 ||
               v->text.len > KVS_TABLE_NAME_SIZE_MAX) {
        complain(rd, "table must be the name of a table");
    } else {
        rd->table = v->text;
    }
}

static void take_scalar(struct reading *rd, enum member member, const struct kvs_json_value *v)
{
    struct write_op *w = &rd->op->op;
    int is_string = v->type == KVS_JSON_STRING;

    switch (member) {
    case M_OP:
        w->kind = is_string ? kind_of(v->text) : 0;
        rd->op->is_query = is_string && kvs_slice_eq_str(v->text, "query");
        break;
    case M_KEY:
    case M_KEY_BASE64:
        take_bytes(rd, v, member == M_KEY_BASE64, &w->key);
        break;
    case M_PARTITION_KEY:
    case M_PARTITION_KEY_BASE64:
        take_bytes(rd, v, member == M_PARTITION_KEY_BASE64, &w->partition_key);
        break;
    case M_VALUE:
    case M_VALUE_BASE64:
        take_bytes(rd, v, member == M_VALUE_BASE64, &w->value);
        break;
    case M_CONTENT_TYPE:
        w->content_type = v->text;
        if (!is_string) {
            complain(rd, CONTENT_TYPE_RULE);
        }
        break;
    case M_TTL:
        take_ttl(rd, v);
        break;
    case M_EXPIRES_AT:
        take_expires_at(rd, v);
        break;
    case M_VERSION:
        break;
    case M_IF_VERSION:
        w->if_match = 1;
        if (!is_string || version_parse(v->text, &w->if_version) != 0) {
            complain(rd, "if_version must be a version such as \"1-42\"");
        }
        break;
    case M_IF_ABSENT:
    case M_IF_PRESENT:
        *(member == M_IF_ABSENT ? &w->if_absent : &w->if_present) = v->type == KVS_JSON_TRUE;
        if (v->type != KVS_JSON_TRUE && v->type != KVS_JSON_FALSE) {
            complain(rd, "if_absent and if_present must be true or false");
        }
        break;
    case M_UPSERT:
        w->upserts = v->type == KVS_JSON_TRUE;
        if (v->type != KVS_JSON_TRUE && v->type != KVS_JSON_FALSE) {
            complain(rd, "upsert must be true or false");
        }
        break;
    case M_TABLE:
        take_table(rd, v);
        break;
    case M_BY:
        if (v->type != KVS_JSON_NUMBER || kvs_i64_parse(v->text, &w->number) != 0) {
            complain(rd, "`by` must be a 64-bit integer");
        }
        break;
    case M_WHERE:
    case M_SELECT:
        *(member == M_WHERE ? &rd->decoded.forms.where : &rd->decoded.forms.select) = v->text;
        if (!is_string) {
            complain(rd, "where and select must be strings");
        }
        break;
    default:
        complain(rd, "indexes must be an object");
        break;
    }
}

/* ---- "indexes": {name: value or [values]} ---------------------------------------------------- */

/* Decodes {"base64": ".."}, the form in which lists return values that are not text. */
static int take_coded(struct reading *rd, struct kvs_json_value *v)
{
    struct kvs_slice name, bytes = {NULL, 0};
    struct kvs_json_value coded;
    uint32_t n = 0;
    int more;

    while ((more = kvs_json_member(&rd->r, &n, &name)) > 0) {
        if (kvs_json_read(&rd->r, &coded) != 0 || kvs_json_skip(&rd->r, &coded) != 0) {
            return -1;
        }
        if (kvs_slice_eq_str(name, "base64")) {
            take_bytes(rd, &coded, 1, &bytes);
        }
    }
    if (bytes.ptr != NULL) {
        *v = (struct kvs_json_value){.type = KVS_JSON_STRING, .text = bytes};
    }
    return more;
}

static void add_index(struct reading *rd, struct index_value *values, struct kvs_slice name,
                      const struct kvs_json_value *v)
{
    struct write_op *w = &rd->op->op;
    int is_boolean = v->type == KVS_JSON_TRUE || v->type == KVS_JSON_FALSE;
    struct kvs_slice text =
        is_boolean ? kvs_slice_str(v->type == KVS_JSON_TRUE ? "true" : "false") : v->text;

    if (v->type != KVS_JSON_STRING && v->type != KVS_JSON_NUMBER && !is_boolean) {
        complain(rd, "indexes must be {name: string, number, boolean, or an array of them}");
    } else if (w->index_count == KVS_INDEX_KEYS_PER_ITEM_MAX) {
        complain(rd, "an item can have at most 64 index keys");
    } else if (values == NULL) {
        complain(rd, NULL);
    } else {
        values[w->index_count++] = (struct index_value){.name = name, .value = text};
    }
}

static int take_index_value(struct reading *rd, struct index_value *values, struct kvs_slice name,
                            struct kvs_json_value *v)
{
    int rc = v->type == KVS_JSON_OBJECT ? take_coded(rd, v) : 0;

    add_index(rd, values, name, v);
    return rc != 0 || v->type == KVS_JSON_OBJECT ? rc : kvs_json_skip(&rd->r, v);
}

/* Reads the value of one index. Returns -1 if it is not JSON. */
static int take_index(struct reading *rd, struct index_value *values, struct kvs_slice name)
{
    struct kvs_json_value v;
    uint32_t n = 0;
    int more;

    if (kvs_json_read(&rd->r, &v) != 0) {
        return -1;
    }
    if (v.type != KVS_JSON_ARRAY) {
        return take_index_value(rd, values, name, &v);
    }
    while ((more = kvs_json_element(&rd->r, &n)) > 0) {
        if (kvs_json_read(&rd->r, &v) != 0 || take_index_value(rd, values, name, &v) != 0) {
            return -1;
        }
    }
    return more;
}

static int looks_into_value(const struct table *t, struct kvs_slice name)
{
    for (uint32_t i = 0; t != NULL && i < t->secondary_count; i++) {
        if (kvs_slice_eq_str(name, t->secondaries[i].name)) {
            return t->secondaries[i].path[0] != '\0';
        }
    }
    return 0;
}

static int take_indexes(struct reading *rd)
{
    struct index_value *values =
        kvs_arena_alloc(&rd->b->req->arena, KVS_INDEX_KEYS_PER_ITEM_MAX * sizeof *values);
    struct kvs_slice name;
    uint32_t n = 0;
    int more;

    rd->op->op.indexes = values;
    while ((more = kvs_json_member(&rd->r, &n, &name)) > 0) {
        struct kvs_json_value v;
        int rc = (rd->seen & 1u << M_VERSION) != 0 && looks_into_value(rd->t, name)
                     ? kvs_json_read(&rd->r, &v) | kvs_json_skip(&rd->r, &v)
                     : take_index(rd, values, name);

        if (rc != 0) {
            return -1;
        }
    }
    return more;
}

/* ---- one operation --------------------------------------------------------------------------- */

/* Takes the text of a member that is a document of the user, without decoding its strings. */
static int take_document(struct reading *rd, struct kvs_slice *ret)
{
    struct kvs_json_reader raw = rd->r;
    struct kvs_json_value v;
    const char *begin = raw.at;
    int rc;

    raw.arena = NULL;
    rc = kvs_json_read(&raw, &v) == 0 ? kvs_json_skip_document(&raw, &v) : -1;
    rd->r.at = raw.at;
    rd->r.wrong = raw.wrong;
    while (begin < raw.at && (unsigned char)*begin <= ' ') {
        begin++;
    }
    *ret = kvs_slice(begin, (size_t)(raw.at - begin));
    return rc;
}

static void member_note(struct reading *rd, int member)
{
    if ((rd->seen & 1u << member) != 0 && rd->op->wrong == NULL) {
        complain(rd, kvs_arena_printf(&rd->b->req->arena, "'%s' is given twice", MEMBERS[member]));
    }
    rd->seen |= 1u << member;
}

static int take_member(struct reading *rd, struct kvs_slice name)
{
    int member = kvs_word_index(name, MEMBERS);
    struct kvs_json_value v;

    if (member >= M_JSON) {
        member_note(rd, member);
        return take_document(rd, member == M_JSON ? &rd->json : &rd->decoded.forms.patch);
    }
    if (kvs_json_read(&rd->r, &v) != 0) {
        return -1;
    }
    if (rd->op->wrong != NULL && member != M_OP && member != M_TABLE) {
        /* Report only the first error: an operation may have thousands. A query has other
         * members. */
        return kvs_json_skip(&rd->r, &v);
    }
    if (member < 0) {
        complain_unknown(rd, name);
        return kvs_json_skip(&rd->r, &v);
    }
    member_note(rd, member);
    if (member == M_INDEXES && v.type == KVS_JSON_OBJECT) {
        rd->indexes = rd->r; /* read later, since their meaning depends on the other members */
        return kvs_json_skip(&rd->r, &v);
    }
    take_scalar(rd, (enum member)member, &v);
    return kvs_json_skip(&rd->r, &v);
}

static void take_json(struct reading *rd)
{
    struct write_op *w = &rd->op->op;

    if (w->kind != WRITE_PUT) {
        complain(rd, "only a put takes `json`");
    } else if (w->value.ptr != NULL) {
        complain(rd, "give either `json` or a value, not both");
    }
    w->value = rd->json;
    if (w->content_type.ptr == NULL) {
        w->content_type = kvs_slice_str("application/json");
    }
}

static void take_patch(struct reading *rd)
{
    struct write_op *w = &rd->op->op;
    uint32_t given = rd->seen & PATCHES;

    if (w->kind != WRITE_PATCH) {
        complain(rd, "only a patch takes `merge` or `patch`");
    } else if (given == 0 || given == PATCHES) {
        complain(rd, "a patch needs either `merge` (a JSON Merge Patch) or `patch` (a JSON Patch)");
    } else if ((rd->seen & CONTENTS) != 0) {
        complain(rd, "a patch takes no value, content_type or indexes");
    }
    rd->decoded.forms.patch_format = given == 1u << M_PATCH ? PATCH_OPERATIONS : PATCH_MERGE;
    w->value = rd->decoded.forms.patch;
}

static void take_forms(struct reading *rd)
{
    const struct write_op *w = &rd->op->op;

    if (w->kind == WRITE_PATCH || (rd->seen & PATCHES) != 0) {
        take_patch(rd);
    }
    if (w->upserts && w->kind != WRITE_PUT && w->kind != WRITE_PATCH) {
        complain(rd, "only a put or a patch takes `upsert`");
    }
    if (rd->decoded.forms.select.ptr != NULL && w->kind != WRITE_GET && w->kind != WRITE_PATCH) {
        complain(rd, "only a get or a patch takes `select`");
    }
}

/* Finds the table that the operation names, or returns NULL. A missing one is reported when all
 * operations are parsed. */
static const struct table *table_find(struct reading *rd)
{
    struct batch_request *b = rd->b;
    struct named_table *named = b->tables;
    const struct table *t;

    if (rd->table.ptr == NULL) {
        complain(rd, "each operation of a transaction needs `table`");
        return NULL;
    }
    t = map_table_by_name(loop_here(b->svc)->map, rd->table);
    while (named != NULL && !kvs_slice_eq(named->name, rd->table)) {
        named = named->next;
    }
    if (named == NULL) {
        named = kvs_arena_xcalloc(&b->req->arena, sizeof *named);
        *named = (struct named_table){b->tables, rd->table, t == NULL ? UINT64_MAX : t->naming};
        b->tables = named;
    }
    rd->op->table = named;
    return t;
}

static void check_check(struct reading *rd)
{
    const struct write_op *w = &rd->op->op;

    if (!rd->b->is_transaction) {
        complain(rd, "a check needs a transaction or an atomic batch");
    } else if ((rd->seen & (CONTENTS | EXPIRY)) != 0) {
        complain(rd, "a check changes nothing, so it takes no value, indexes or time to live");
    } else if (!w->if_absent && !w->if_present && (rd->seen & CONDITIONS) == 0) {
        complain(rd, "a check needs if_version, if_absent, if_present or where");
    }
}

/* Checks that the members of an operation belong to its kind, and to each other. */
static void check_members(struct reading *rd)
{
    const struct write_op *w = &rd->op->op;
    int has_contents = w->value.ptr != NULL || w->index_count > 0;

    if (w->kind == WRITE_ADD && has_contents) {
        complain(rd, "an add takes `by`, not a value or indexes");
    }
    if (w->kind == WRITE_TOUCH && has_contents) {
        complain(rd, "a touch takes no value or indexes: it only sets the time to live");
    }
    if (w->kind != WRITE_ADD && (rd->seen & 1u << M_BY) != 0) {
        complain(rd, "only an add takes `by`");
    }
    if (w->kind == WRITE_CHECK) {
        check_check(rd);
    }
    if ((rd->seen & EXPIRY) == EXPIRY) {
        complain(rd, "give either ttl or expires_at, not both");
    }
}

/* Completes an operation with everything that depends on several of its members. */
static void complete(struct reading *rd)
{
    struct write_op *w = &rd->op->op;
    const char *detail;

    if (rd->b->names_tables) {
        rd->t = table_find(rd);
    }
    if (rd->indexes.at != NULL) {
        struct kvs_json_reader behind = rd->r;

        rd->r = rd->indexes;
        (void)take_indexes(rd); /* cannot fail: the text was already skipped as valid JSON */
        rd->r = behind;
    }
    if (w->kind != 0 && rd->json.ptr != NULL) {
        take_json(rd);
    }
    detail = operation_flaw(w);
    if (detail != NULL) {
        complain(rd, detail);
    }
    check_members(rd);
    take_forms(rd);
    if (rd->op->wrong != NULL || rd->t == NULL) {
        return;
    }
    if (w->kind == WRITE_ADD && (rd->seen & 1u << M_BY) == 0) {
        w->number = 1;
    }
    rd->decoded.has_expiry = (rd->seen & EXPIRY) != 0;
    rd->decoded.is_json = rd->json.ptr != NULL;
    if (operation_complete(w, &rd->decoded, rd->t, &rd->b->req->arena, &detail) != 0) {
        complain(rd, detail);
    }
    if (!rd->b->names_tables) {
        rd->op->partition = table_partition(rd->t, placing_key(w));
    }
}

static void query_complete(struct reading *rd)
{
    *rd->op = (struct operation){.op.kind = WRITE_CHECK, .text = rd->op->text, .is_query = 1};
    if (rd->b->names_tables) {
        (void)table_find(rd);
    } else {
        complain(rd, "only POST /v1/transactions and /v1/transactions/read take a query");
    }
}

/* The rest of the body probably has operations of the same size as those so far. */
static uint32_t capacity_next(const struct reading *rd)
{
    const struct batch_request *b = rd->b;
    uint64_t likely = b->count * b->body.len / (uint64_t)(rd->r.at - b->body.ptr) * 9 / 8;
    uint64_t capacity = likely > 2 * (uint64_t)b->count ? likely : 2 * (uint64_t)b->count;

    return capacity < batch_count_max(b) ? (uint32_t)capacity : batch_count_max(b);
}

static int operation_new(struct reading *rd)
{
    struct batch_request *b = rd->b;

    if (b->count == batch_count_max(b)) {
        return KVS_ETOOMANY;
    }
    if (b->count == rd->capacity) {
        uint32_t capacity = capacity_next(rd);
        struct operation *ops = batch_alloc(b, capacity * sizeof *ops);

        if (ops == NULL) {
            return KVS_ENOMEM;
        }
        memcpy(ops, b->ops, b->count * sizeof *ops);
        b->ops = ops;
        rd->capacity = capacity;
    }
    rd->op = &b->ops[b->count++];
    memset(rd->op, 0, sizeof *rd->op);
    rd->seen = 0;
    rd->decoded.forms = (struct forms){0};
    rd->json = rd->table = kvs_slice(NULL, 0);
    rd->indexes.at = NULL;
    return 0;
}

/* Reads one operation. Returns 0, KVS_EINVAL if it is not JSON, KVS_ETOOMANY or KVS_ENOMEM. */
static int read_operation(struct reading *rd)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    const char *begin = rd->r.at;
    uint32_t n = 0;
    int more, rc = operation_new(rd);

    if (rc != 0) {
        return rc;
    }
    if (kvs_json_read(&rd->r, &v) != 0) {
        return KVS_EINVAL;
    }
    if (v.type != KVS_JSON_OBJECT) {
        complain(rd, "an operation must be a JSON object");
        return kvs_json_skip(&rd->r, &v) == 0 ? 0 : KVS_EINVAL;
    }
    while ((more = kvs_json_member(&rd->r, &n, &name)) > 0) {
        if (take_member(rd, name) != 0) {
            return KVS_EINVAL;
        }
    }
    rd->op->text = kvs_slice(begin, (size_t)(rd->r.at - begin));
    (rd->op->is_query ? query_complete : complete)(rd);
    return more == 0 ? 0 : KVS_EINVAL;
}

/* ---- the body -------------------------------------------------------------------------------- */

static int slice_is_over(const struct reading *rd)
{
    return rd->b->count >= rd->slice_count || rd->r.at >= rd->slice_end;
}

/* Reads one operation per line. Empty lines are ignored. */
static int read_lines(struct reading *rd)
{
    const char *end = rd->end;
    int rc = 0;

    while (rd->r.at < end && rc == 0 && !slice_is_over(rd)) {
        const char *eol = memchr(rd->r.at, '\n', (size_t)(end - rd->r.at));

        rd->r.end = eol == NULL ? end : eol;
        if (kvs_json_end(&rd->r) != 0) {
            rd->r.wrong = NULL; /* the error only meant that the line is not empty */
            rc = read_operation(rd);
            if (rc == 0 && kvs_json_end(&rd->r) != 0) {
                rc = KVS_EINVAL;
            }
        }
        rd->r.at += rc == 0 && rd->r.end < end;
    }
    return rc == 0 && rd->r.at < end ? KVS_EBUSY : rc;
}

static int read_array_begin(struct reading *rd)
{
    struct kvs_json_value v;

    if (kvs_json_read(&rd->r, &v) != 0) {
        return KVS_EINVAL;
    }
    if (v.type != KVS_JSON_ARRAY) {
        rd->r.wrong = "the body must be a JSON array of operations, or NDJSON with Content-Type "
                      "application/x-ndjson";
        return KVS_EINVAL;
    }
    return 0;
}

static int read_array(struct reading *rd)
{
    int more = 1, rc = 0;

    while (rc == 0 && !slice_is_over(rd) && (more = kvs_json_element(&rd->r, &rd->elements)) > 0) {
        rc = read_operation(rd);
    }
    if (rc != 0 || more > 0) {
        return rc != 0 ? rc : KVS_EBUSY;
    }
    return more == 0 && kvs_json_end(&rd->r) == 0 ? 0 : KVS_EINVAL;
}

static int reading_begin(struct batch_request *b)
{
    struct reading *rd = kvs_arena_alloc(&b->req->arena, sizeof *rd);

    b->ops = kvs_arena_alloc(&b->req->arena, OPS_FIRST * sizeof *b->ops);
    if (rd == NULL || b->ops == NULL) {
        return KVS_ENOMEM;
    }
    *rd = (struct reading){
        .b = b, .capacity = OPS_FIRST, .decoded.latest_ms = kvs_latest_ms(b->svc->host)};
    kvs_json_begin(&rd->r, b->body, &b->req->arena);
    rd->end = rd->r.end;
    b->reading = rd;
    return b->ndjson ? 0 : read_array_begin(rd);
}

int batch_read(struct batch_request *b, const struct table *t, const char **ret_detail)
{
    int rc = b->reading == NULL ? reading_begin(b) : 0;
    struct reading *rd = b->reading;
    uint64_t line, column;

    if (rc == 0) {
        rd->t = t;
        rd->slice_count = b->count + BATCH_SLICE_COUNT;
        rd->slice_end = rd->r.at + BATCH_SLICE_SIZE;
        rc = b->ndjson ? read_lines(rd) : read_array(rd);
        rc = rd->no_memory || (rc == KVS_EINVAL && kvs_json_no_memory(&rd->r)) ? KVS_ENOMEM : rc;
    }
    if (rc == KVS_EINVAL) {
        kvs_json_place(&rd->r, &line, &column);
        *ret_detail = kvs_arena_printf(
            &b->req->arena, "error in the body at line %" PRIu64 ", column %" PRIu64 ": %s", line,
            column, rd->r.wrong);
        rc = *ret_detail == NULL ? KVS_ENOMEM : rc;
    }
    return rc;
}
