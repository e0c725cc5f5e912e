/* SPDX-License-Identifier: MIT
 *
 * Walks compact JSON; see text.h. */
#include "text.h"

const char *string_skip(struct job *j, const char *p, const char *end)
{
    while ((p = memchr(p + 1, '"', (size_t)(end - p - 1))) != NULL) {
        const char *escapes = p;

        while (escapes[-1] == '\\') {
            escapes--;
        }
        if ((p - escapes) % 2 == 0) {
            return p + 1;
        }
        if (!job_work(j, 0)) {
            break;
        }
    }
    return end;
}

static const char *value_skip(struct job *j, const char *p, const char *end)
{
    if (*p == '"') {
        return string_skip(j, p, end);
    }
    if (*p == '[' || *p == '{') {
        const struct kvs_slice *span = span_at(j, p);

        return span->ptr == p ? end_of(*span) : container_skip(j, p, end);
    }
    while (p < end && *p != ',' && *p != ']' && *p != '}') {
        p++;
    }
    return p;
}

struct kvs_slice value_trim(struct job *j, struct kvs_slice loose)
{
    struct kvs_slice value = between(loose.ptr, value_skip(j, loose.ptr, end_of(loose)));

    job_work(j, value.len);
    return value;
}

int cursor_next(struct job *j, struct cursor *c)
{
    const char *from = c->at, *p = from;

    if (p >= c->end) {
        return 0;
    }
    if (c->has_names) {
        c->member.name = between(p, string_skip(j, p, c->end));
        p += c->member.name.len + 1;
    }
    if (j->has_stopped) {
        return 0;
    }
    c->member.value = between(p, value_skip(j, p, c->end));
    c->at = end_of(c->member.value) + 1;
    return job_work(j, (size_t)(c->at - from));
}

int element_find(struct job *j, struct kvs_slice array, int64_t index, struct kvs_slice *ret)
{
    if (!element_seek(j, array, index, ret)) {
        return 0;
    }
    *ret = value_trim(j, *ret);
    return !j->has_stopped;
}

struct kvs_slice string_decode(struct job *j, struct kvs_slice string)
{
    struct kvs_slice raw = inside(string);
    const char *p = raw.ptr, *end = end_of(raw);
    size_t len = 0;
    char *bytes;

    if (!job_work(j, raw.len) || memchr(p, '\\', raw.len) == NULL) {
        return raw;
    }
    bytes = job_alloc(j, raw.len);
    while (bytes != NULL && p < end) {
        const char *from = p;
        size_t n = 0;

        while (p < end && p - from < STRETCH_SIZE) {
            p += *p != '\\' ? 1 : p[1] == 'u' ? 6 : 2;
        }
        if (kvs_json_unescape_document(between(from, p), bytes + len, raw.len - len, &n) != 0 ||
            !job_work(j, 4 * n)) {
            break;
        }
        len += n;
    }
    return kvs_slice(bytes, len);
}

void member_begin(struct job *j, struct list *out, struct kvs_slice name)
{
    const char *end = end_of(list_text(out));

    if (out->size > 0 && end[-1] != '[' && end[-1] != '{') {
        list_append(j, out, LITERAL(","));
    }
    if (name.len > 0) {
        list_append(j, out, name);
        list_append(j, out, LITERAL(":"));
    }
}

int map_make(struct job *j, struct map *m, size_t count_max)
{
    *m = (struct map){.bits = slot_bits(count_max)};
    m->members = job_alloc(j, (count_max + 1) * sizeof *m->members);
    m->slots = job_alloc_zeroed(j, sizeof *m->slots << m->bits);
    return m->members != NULL && m->slots != NULL;
}

/* The slot of this name, or the empty one that it would take; NULL if the job has stopped. */
static inline uint32_t *slot_find(struct job *j, const struct map *m, struct kvs_slice name)
{
    size_t mask = ((size_t)1 << m->bits) - 1;

    for (size_t i = name_hash(name) >> (64 - m->bits); job_work(j, name.len); i = (i + 1) & mask) {
        if (m->slots[i] == 0 || kvs_slice_eq(m->members[m->slots[i] - 1].name, name)) {
            return &m->slots[i];
        }
    }
    return NULL;
}

struct member *map_at(struct job *j, struct map *m, struct kvs_slice name)
{
    uint32_t *slot = slot_find(j, m, name);

    if (slot != NULL && *slot == 0) {
        m->members[m->count++] = (struct member){.name = name};
        *slot = m->count;
    }
    return slot == NULL ? NULL : &m->members[*slot - 1];
}

struct member *map_find(struct job *j, const struct map *m, struct kvs_slice name)
{
    const uint32_t *slot = slot_find(j, m, name);

    return slot == NULL || *slot == 0 ? NULL : &m->members[*slot - 1];
}

int map_load(struct job *j, struct map *m, struct kvs_slice object, int64_t more)
{
    if (!map_make(j, m, (size_t)(children_count(j, object) + more))) {
        return 0;
    }
    for (struct cursor c = cursor_of(object); cursor_next(j, &c);) {
        struct member *member = map_at(j, m, c.member.name);

        if (member != NULL) {
            member->value = c.member.value;
        }
    }
    return !j->has_stopped;
}
