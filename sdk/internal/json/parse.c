/* SPDX-License-Identifier: MIT
 *
 * Checks JSON with the reader of the SDK, and makes it compact; see text.h. Text that is compact
 * already, as all that this library has written, is not copied. */
#include "text.h"

#define ESCAPE_SIZE_MAX 6u
#define HASHES_AT_FIRST 256u
#define PLAIN_DEPTH_MAX (KVS_JSON_DOCUMENT_DEPTH_MAX + 1)

struct check {
    struct job *job;
    struct kvs_json_reader reader;
    const char *reported; /* the work up to here is counted */
    struct list hashes;   /* of the names in the open objects */
    size_t size;          /* of the text without white space */
    uint32_t depth;
    int may_repeat_names;
    int has_escapes, has_escaped_names; /* the latter is only set with the former */
};

/* ---- checking -------------------------------------------------------------------------------- */

/* Looks for equal hashes among the last ones, with a table behind them. */
static void hashes_compare(struct check *k, size_t count)
{
    uint32_t bits = slot_bits(count);
    size_t slot_count = (size_t)1 << bits;
    uint64_t *slots = list_extend(k->job, &k->hashes, slot_count * sizeof *slots);

    if (slots == NULL) {
        return;
    }
    memset(slots, 0, slot_count * sizeof *slots);
    for (const uint64_t *hash = slots - count; hash < slots && job_work(k->job, 0); hash++) {
        size_t i = *hash >> (64 - bits);

        while (slots[i] != 0 && slots[i] != *hash && job_work(k->job, 0)) {
            i = (i + 1) & (slot_count - 1);
        }
        k->may_repeat_names |= slots[i] != 0;
        slots[i] = *hash;
    }
}

static int check_report(struct check *k)
{
    size_t size = (size_t)(k->reader.at - k->reported);

    k->reported = k->reader.at;
    return job_work(k->job, size);
}

static int container_check(struct check *k, int is_object, uint32_t depth);

static inline int value_check(struct check *k, uint32_t depth)
{
    /* What a value has besides its `text`, its children and their separators. */
    static const uint8_t SIZES[] = {
        [KVS_JSON_NULL] = 4,   [KVS_JSON_FALSE] = 5, [KVS_JSON_TRUE] = 4,
        [KVS_JSON_STRING] = 2, [KVS_JSON_ARRAY] = 2, [KVS_JSON_OBJECT] = 2};
    struct kvs_json_value v;

    if (kvs_json_read(&k->reader, &v) != 0 ||
        (k->reader.at - k->reported > STRETCH_SIZE && !check_report(k))) {
        return 0;
    }
    k->size += SIZES[v.type] + v.text.len;
    return v.type < KVS_JSON_ARRAY || container_check(k, v.type == KVS_JSON_OBJECT, depth + 1);
}

/* Returns their number. */
static uint32_t members_check(struct check *k, uint32_t depth)
{
    size_t outer_size = k->hashes.size;
    uint64_t seen = 0, seen_twice = 0; /* a bit for each hash, which is enough for small objects */
    uint32_t count = 0;
    struct kvs_slice name;

    while (kvs_json_member(&k->reader, &count, &name) > 0) {
        uint64_t *hash = list_extend(k->job, &k->hashes, sizeof *hash), bit;

        if (hash == NULL) {
            return 0;
        }
        *hash = name_hash(name);
        bit = (uint64_t)1 << (*hash >> 58);
        seen_twice |= seen & bit;
        seen |= bit;
        k->has_escaped_names |= k->has_escapes && memchr(name.ptr, '\\', name.len) != NULL;
        k->size += name.len + strlen("\"\":");
        if (!value_check(k, depth)) {
            return 0;
        }
    }
    if (seen_twice != 0 && k->reader.wrong == NULL) {
        hashes_compare(k, count);
    }
    k->hashes.size = outer_size;
    return count;
}

/* Filters and patches take every document that a put accepts. */
static uint32_t depth_max(const struct job *j)
{
    if (j->dialect == STRICT) {
        return KVS_JSON_DOCUMENT_DEPTH_MAX;
    }
    return j->dialect == PLAIN ? PLAIN_DEPTH_MAX : DEPTH_MAX;
}

static int container_check(struct check *k, int is_object, uint32_t depth)
{
    const char *from = k->reader.at - 1;
    struct kvs_slice *span = span_at(k->job, from);
    uint32_t count = 0;

    if (depth > depth_max(k->job)) {
        return job_refuse(k->job, TOO_DEEP);
    }
    k->depth = depth > k->depth ? depth : k->depth;
    if (is_object) {
        count = members_check(k, depth);
    }
    while (!is_object && kvs_json_element(&k->reader, &count) > 0) {
        if (!value_check(k, depth)) {
            return 0;
        }
    }
    k->size += count > 0 ? count - 1 : 0;
    if (depth > 1 && (size_t)(k->reader.at - from) > span->len) {
        *span = between(from, k->reader.at);
    }
    return k->reader.wrong == NULL && !k->job->has_stopped;
}

static int text_check(struct job *j, struct kvs_slice text, const char *error, int has_escapes,
                      struct check *k)
{
    uint64_t hashes[HASHES_AT_FIRST];
    int is_valid;

    *k = (struct check){.job = j,
                        .hashes = {hashes, 0, sizeof hashes},
                        .reported = text.ptr,
                        .has_escapes = has_escapes};
    kvs_json_begin(&k->reader, text, NULL);
    is_valid = value_check(k, 0) && kvs_json_end(&k->reader) == 0;
    k->hashes.ptr = NULL;
    check_report(k);
    if (!is_valid && error != NULL) {
        job_refuse(j, error);
    } else if (!is_valid) {
        job_refuse_at(j, "JSON", (size_t)(k->reader.at - text.ptr), k->reader.wrong);
    }
    return !j->has_stopped;
}

/* ---- strings --------------------------------------------------------------------------------- */

/* Writes a byte of a string in its compact form, and returns the size of that. */
static size_t byte_encode(char byte, char *to)
{
    static const char LETTERS[256] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                      ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
    unsigned char code = (unsigned char)byte;

    if (code >= ' ' && LETTERS[code] == 0) {
        to[0] = byte;
        return 1;
    }
    to[0] = '\\';
    if (LETTERS[code] != 0) {
        to[1] = LETTERS[code];
        return 2;
    }
    to[1] = 'u';
    to[2] = to[3] = '0';
    to[4] = (char)('0' + code / 16);
    to[5] = "0123456789ABCDEF"[code % 16];
    return ESCAPE_SIZE_MAX;
}

void string_encode(struct job *j, struct list *out, struct kvs_slice bytes)
{
    size_t size = bytes.len * ESCAPE_SIZE_MAX + 2, n = 0;
    char *to = list_extend(j, out, size);

    if (to == NULL) {
        return;
    }
    to[n++] = '"';
    for (size_t i = 0; i < bytes.len; i++) {
        n += byte_encode(bytes.ptr[i], to + n);
    }
    to[n++] = '"';
    out->size -= size - n;
    job_work(j, n);
}

/* Whether the text has escapes that can be written in another way. */
static int has_optional_escapes(struct job *j, struct kvs_slice text)
{
    const char *p = text.ptr, *end = end_of(text);

    while (end - p > 1 && (p = memchr(p, '\\', (size_t)(end - p - 1))) != NULL && job_work(j, 0)) {
        if (p[1] == 'u' || p[1] == '/') {
            return 1;
        }
        p += 2;
    }
    return 0;
}

/* Rewrites the valid escape at *p, and moves past it. It never gets longer. An unpaired surrogate
 * keeps its text. */
static size_t escape_compact(const char **p, const char *end, char *to)
{
    struct kvs_slice escape = {*p, (*p)[1] == 'u' ? ESCAPE_SIZE_MAX : 2};
    char bytes[4];
    size_t len = 0, n = 0;

    if (kvs_json_unescape(escape, bytes, sizeof bytes, &len) != 0) {
        escape.len *= 2; /* a surrogate pair */
        if (escape.len > (size_t)(end - *p) ||
            kvs_json_unescape(escape, bytes, sizeof bytes, &len) != 0) {
            memcpy(to, *p, ESCAPE_SIZE_MAX);
            *p += ESCAPE_SIZE_MAX;
            return ESCAPE_SIZE_MAX;
        }
    }
    for (size_t i = 0; i < len; i++) {
        n += byte_encode(bytes[i], to + n);
    }
    *p += escape.len;
    return n;
}

/* ---- making text compact --------------------------------------------------------------------- */

static int text_compact(struct job *j, struct kvs_slice *text, size_t size_max)
{
    const char *p = text->ptr, *end = end_of(*text);
    char *to = job_alloc(j, size_max);
    int in_string = 0;
    size_t n = 0;

    while (to != NULL && p < end && !j->has_stopped) {
        const char *stop = end - p > STRETCH_SIZE ? p + STRETCH_SIZE : end;

        job_work(j, (size_t)(stop - p));
        while (p < stop) {
            char byte = *p;

            if (byte == '\\') {
                n += escape_compact(&p, end, to + n);
                continue;
            }
            in_string ^= byte == '"';
            if (in_string || byte > ' ') {
                to[n++] = byte;
            }
            p++;
        }
    }
    *text = kvs_slice(to, n);
    return to != NULL && !j->has_stopped;
}

/* A repeated name keeps its first place and its last value. */
static void repeats_remove(struct job *j, struct list *out, struct kvs_slice value)
{
    struct map m;

    if (!is_container(value)) {
        list_append(j, out, value);
        return;
    }
    list_append(j, out, kvs_slice(value.ptr, 1));
    if (type_of(value) == TYPE_ARRAY) {
        for (struct cursor c = cursor_of(value); cursor_next(j, &c);) {
            member_begin(j, out, ABSENT);
            repeats_remove(j, out, c.member.value);
        }
    } else if (map_load(j, &m, value, 0)) {
        for (uint32_t i = 0; i < m.count && !j->has_stopped; i++) {
            member_begin(j, out, m.members[i].name);
            repeats_remove(j, out, m.members[i].value);
        }
    }
    list_append(j, out, kvs_slice(end_of(value) - 1, 1));
}

static struct parsed parsed_of(const struct check *k, struct kvs_slice text)
{
    return (struct parsed){.value = text,
                           .depth = k->depth,
                           .was_compact =
                               !k->has_escapes && k->size == text.len && !k->may_repeat_names,
                           .has_compact_names = !k->has_escaped_names && !k->may_repeat_names};
}

int text_examine(struct job *j, struct kvs_slice text, struct parsed *ret)
{
    struct check k;
    int is_valid = text_check(j, text, NULL, has_optional_escapes(j, text), &k);

    *ret = parsed_of(&k, text);
    return is_valid;
}

int text_parse(struct job *j, struct kvs_slice text, const char *error, struct parsed *ret)
{
    struct list out = {0};
    struct check k;

    if (j->dialect != PLAIN && text.len > DOCUMENT_SIZE_MAX) {
        return job_refuse(j, TOO_LARGE);
    }
    text = text.len == 0 ? LITERAL("") : text;
    if (!text_check(j, text, error, has_optional_escapes(j, text), &k)) {
        return 0;
    }
    *ret = parsed_of(&k, text);
    if ((k.has_escapes || k.size != text.len) && !text_compact(j, &text, k.size)) {
        return 0;
    }
    /* Names that were escaped in different ways may be equal now. */
    if (k.has_escaped_names && !text_check(j, text, error, 0, &k)) {
        return 0;
    }
    if (k.may_repeat_names) {
        repeats_remove(j, &out, text);
        text = list_text(&out);
    }
    ret->value = text;
    return !j->has_stopped;
}
