/* SPDX-License-Identifier: MIT
 *
 * Skips and counts the children of arrays and objects, without looking at each; see text.h.
 *
 * The brackets outside of strings give the depth, and the commas at depth 0 separate the
 * children. All text has been checked, so the assertions fail only if a caller has a bug. */
#include <assert.h>

#include "marks.h"
#include "outline.h"
#include "text.h"

struct scan {
    const char *block, *next, *end;
    const char *close; /* the closing bracket, once it is found */
    uint64_t commas;   /* those in the block that separate children */
    struct carry carry;
    uint32_t depth;
};

static struct scan scan_of(struct kvs_slice container)
{
    assert(container.len > 0);
    return (struct scan){.next = container.ptr + 1, .end = end_of(container)};
}

/* To the end of a long string, or of a container that the job knows. */
static inline void scan_jump(struct job *j, struct scan *s, const char *to)
{
    assert(to > s->block);
    assert(to <= s->end);
    job_work(j, (size_t)(to - s->block));
    s->next = to;
    s->carry = (struct carry){0};
}

static inline void block_scan(struct job *j, struct scan *s)
{
    struct marks m = marks_find(s->next, s->end);
    uint64_t outside = ~strings_find(&s->carry, m), shallow = s->depth == 0 ? UINT64_MAX : 0;

    s->block = s->next;
    s->next += s->end - s->next < BLOCK_SIZE ? s->end - s->next : BLOCK_SIZE;
    if (outside == 0) {
        scan_jump(j, s, string_skip(j, s->next - 1, s->end));
    }
    for (uint64_t rest = m.brackets & outside; rest != 0; rest &= rest - 1) {
        const char *p = s->block + __builtin_ctzll(rest);
        uint64_t from_here = rest | -rest;
        int opens = *p == '[' || *p == '{';

        if (s->depth > 0) {
            s->depth = opens ? s->depth + 1 : s->depth - 1;
            shallow |= s->depth == 0 ? from_here : 0;
            continue;
        }
        shallow &= ~from_here;
        if (!opens) {
            s->close = p;
            s->next = s->end;
            break;
        }
        if (span_at(j, p)->ptr == p) {
            scan_jump(j, s, end_of(*span_at(j, p)));
            break;
        }
        s->depth = 1;
    }
    s->commas = m.commas & outside & shallow;
}

/* Goes on to the next block that has commas between children. */
static int scan_next(struct job *j, struct scan *restrict s)
{
    s->commas = 0;
    while (s->commas == 0 && s->next < s->end && job_work(j, BLOCK_SIZE - WORK_PER_VALUE)) {
        block_scan(j, s);
    }
    return s->commas != 0;
}

/* In valid JSON, something follows the white space within a container. */
static inline const char *blanks_skip(const char *p)
{
    while ((unsigned char)*p <= ' ') {
        p++;
    }
    return p;
}

/* Where the child after the next comma begins, or NULL. */
static inline const char *child_next(struct job *j, struct scan *s)
{
    const char *comma;

    if (s->commas == 0 && !scan_next(j, s)) {
        return NULL;
    }
    comma = s->block + __builtin_ctzll(s->commas);
    s->commas &= s->commas - 1;
    return blanks_skip(comma + 1);
}

static const char *child_first(struct kvs_slice value)
{
    const char *p = is_container(value) ? blanks_skip(value.ptr + 1) : NULL;

    return p != NULL && *p != ']' && *p != '}' ? p : NULL;
}

const char *container_skip(struct job *j, const char *p, const char *end)
{
    struct scan s = scan_of(between(p, end));

    assert(*p == '[' || *p == '{');
    while (s.close == NULL && scan_next(j, &s)) {
    }
    if (s.close == NULL) {
        assert(j->has_stopped);
        return end;
    }
    assert(*s.close == (*p == '[' ? ']' : '}'));
    return s.close + 1;
}

int64_t children_count(struct job *j, struct kvs_slice value)
{
    struct scan s = scan_of(value);
    int64_t count = 0;

    for (const char *p = child_first(value); p != NULL; p = child_next(j, &s)) {
        count++;
    }
    return count;
}

int element_seek(struct job *j, struct kvs_slice array, int64_t index, struct kvs_slice *ret)
{
    struct scan s = scan_of(array);

    assert(type_of(array) == TYPE_ARRAY);
    for (const char *p = child_first(array); p != NULL && index >= 0; p = child_next(j, &s)) {
        if (index-- == 0) {
            *ret = between(p, s.end);
            return 1;
        }
    }
    return 0;
}

/* Whether the member at p has this name. */
static inline int member_take(const char *p, const char *end, struct kvs_slice name,
                              struct kvs_slice *ret)
{
    size_t last = name.len - 2; /* similar names most often differ there */

    if ((size_t)(end - p) <= name.len || p[last] != name.ptr[last] ||
        memcmp(p, name.ptr, name.len) != 0) {
        return 0;
    }
    p = blanks_skip(p + name.len);
    assert(*p == ':');
    *ret = between(blanks_skip(p + 1), end);
    return 1;
}

/* Looks only at the members whose numbers are in `among`. */
static int outline_seek(struct outline *o, const char *end, uint64_t among, struct kvs_slice name,
                        struct kvs_slice *ret)
{
    struct kvs_slice rest = o->bytes;
    const char *p = o->object;

    for (uint64_t bit = 1; bit != 0 && bit <= among && outline_next(&rest, &p); bit <<= 1) {
        if ((among & bit) != 0 && member_take(blanks_skip(p), end, name, ret)) {
            o->read |= bit;
            return 1;
        }
    }
    return 0;
}

static int outlined_seek(struct job *j, const char *end, struct kvs_slice name,
                         struct kvs_slice *ret)
{
    struct outline *o = j->outline;

    if (outline_seek(o, end, o->read, name, ret) || outline_seek(o, end, ~o->read, name, ret)) {
        return job_work(j, name.len + o->bytes.len);
    }
    o->read = ALL_MEMBERS;
    job_work(j, o->bytes.len);
    return 0;
}

int member_seek(struct job *j, struct kvs_slice *object, struct kvs_slice name,
                struct kvs_slice *ret)
{
    struct scan s;

    assert(type_of(*object) == TYPE_OBJECT);
    assert(name.len >= 2);
    assert(type_of(name) == TYPE_STRING);
    if (j->outline != NULL && j->outline->object == object->ptr && j->outline->bytes.len > 0) {
        return outlined_seek(j, end_of(*object), name, ret);
    }
    s = scan_of(*object);
    for (const char *p = blanks_skip(s.next); p != NULL; p = child_next(j, &s)) {
        if (member_take(p, s.end, name, ret)) {
            return job_work(j, name.len);
        }
    }
    assert(s.close != NULL || j->has_stopped);
    if (s.close != NULL) {
        *object = between(object->ptr, s.close + 1);
    }
    return 0;
}

/* Compares two of the bytes at many places at once. For a short text, memmem takes several times as
 * long. */
int text_contains(struct kvs_slice text, struct kvs_slice bytes)
{
    size_t last = bytes.len - 1, other = last > 2 ? last - 1 : last,
           at = 0; /* quotes are everywhere */

    for (; at + last + sizeof(vector) <= text.len; at += sizeof(vector)) {
        vector seconds, others;

        memcpy(&seconds, text.ptr + at + 1, sizeof seconds);
        memcpy(&others, text.ptr + at + other, sizeof others);
        for (uint64_t rest = mask_of((seconds == (signed char)bytes.ptr[1]) &
                                     (others == (signed char)bytes.ptr[other]));
             rest != 0; rest &= rest - 1) {
            if (memcmp(text.ptr + at + __builtin_ctzll(rest), bytes.ptr, bytes.len) == 0) {
                return 1;
            }
        }
    }
    for (; at + last < text.len; at++) {
        if (text.ptr[at + 1] == bytes.ptr[1] && memcmp(text.ptr + at, bytes.ptr, bytes.len) == 0) {
            return 1;
        }
    }
    return 0;
}
