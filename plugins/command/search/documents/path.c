/* SPDX-License-Identifier: MIT
 *
 * Paths in JSON documents; see documents.h. They have names of members, indexes of elements, and
 * the wildcard. There is no tree: a value is a slice of the document. The members of the root are
 * noted while the document is checked, so most fields need no second pass through its text. */
#include "documents.h"

#define PART_COUNT_MAX 64u
#define BYTES_PER_WORK 16u

/* A member of an object, or an element, which has no name. */
struct member {
    struct kvs_slice name; /* with its escapes */
    struct kvs_slice value;
};

/* ---- parsing --------------------------------------------------------------------------------- */

static int path_refuse(struct step *s, struct kvs_slice path)
{
    return refuse(s,
                  "ERR the JSON path '%.*s' is invalid or not supported. It may have names, "
                  "indexes and [*], as in $.items[*].price",
                  SHOWN(path));
}

/* These two return whether the part is well formed. `rest` begins behind its bracket or dot. */
static int bracket_take(struct kvs_slice *rest, struct path_part *ret)
{
    const char *end = NULL;

    if (rest->len > 1 && (rest->ptr[0] == '"' || rest->ptr[0] == '\'')) {
        end = memchr(rest->ptr + 1, rest->ptr[0], rest->len - 1);
        if (end == NULL) {
            return 0;
        }
        ret->kind = PART_MEMBER;
        ret->name = kvs_slice(rest->ptr + 1, (size_t)(end - rest->ptr - 1));
        *rest = slice_from(*rest, ret->name.len + 2);
        if (memchr(ret->name.ptr, '\\', ret->name.len) != NULL) {
            return 0;
        }
    } else {
        end = memchr(rest->ptr, ']', rest->len);
        if (end == NULL) {
            return 0;
        }
        ret->name = kvs_slice(rest->ptr, (size_t)(end - rest->ptr));
        ret->kind = kvs_slice_eq_str(ret->name, "*") ? PART_ALL : PART_ELEMENT;
        *rest = slice_from(*rest, ret->name.len);
        if (ret->kind == PART_ELEMENT && kvs_i64_parse(ret->name, &ret->index) != 0) {
            return 0;
        }
    }
    if (!has_prefix(*rest, kvs_slice_str("]"))) {
        return 0;
    }
    *rest = slice_from(*rest, 1);
    return 1;
}

static int name_take(struct kvs_slice *rest, struct path_part *ret)
{
    size_t len = 0;

    while (len < rest->len && rest->ptr[len] != '.' && rest->ptr[len] != '[') {
        len++;
    }
    ret->name = kvs_slice(rest->ptr, len);
    ret->kind = kvs_slice_eq_str(ret->name, "*") ? PART_ALL : PART_MEMBER;
    *rest = slice_from(*rest, len);
    return len > 0;
}

int path_parse(struct step *s, struct kvs_slice text, struct path *ret)
{
    struct path_part parts[PART_COUNT_MAX];
    int has_root = has_prefix(text, kvs_slice_str("$"));
    struct kvs_slice rest = slice_from(text, has_root ? 1 : 0);
    uint32_t count = 0;

    if (text.len == 0) {
        return path_refuse(s, text);
    }
    for (; rest.len > 0; count++) {
        int has_dot = rest.ptr[0] == '.', is_valid = 0;

        if (count == PART_COUNT_MAX) {
            return path_refuse(s, text);
        }
        rest = slice_from(rest, has_dot ? 1 : 0);
        parts[count] = (struct path_part){0};
        if (has_prefix(rest, kvs_slice_str("["))) {
            rest = slice_from(rest, 1);
            is_valid = bracket_take(&rest, &parts[count]);
        } else if (has_dot || (count == 0 && !has_root)) {
            is_valid = name_take(&rest, &parts[count]);
        }
        if (!is_valid) {
            return path_refuse(s, text);
        }
    }
    ret->parts = step_alloc(s, count, sizeof *parts);
    if (ret->parts == NULL) {
        return 0;
    }
    memcpy(ret->parts, parts, count * sizeof *parts);
    ret->count = count;
    return 1;
}

/* ---- following ------------------------------------------------------------------------------- */

static int is_container(struct kvs_slice value)
{
    return value.len > 0 && (value.ptr[0] == '{' || value.ptr[0] == '[');
}

/* Appends the members of an object or array. Returns whether it is well formed. */
static int members_list(struct step *s, struct kvs_slice container, struct kvs_buf *to)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    uint32_t count = 0;

    kvs_json_begin(&r, container, NULL);
    if (kvs_json_read(&r, &v) != 0) {
        return 0;
    }
    for (;;) {
        struct member m = {0};
        int more = container.ptr[0] == '{' ? kvs_json_member(&r, &count, &m.name)
                                           : kvs_json_element(&r, &count);

        if (more <= 0) {
            return more == 0 && kvs_json_end(&r) == 0;
        }
        m.value.ptr = r.at;
        if (kvs_json_read(&r, &v) != 0 || kvs_json_skip_document(&r, &v) != 0) {
            return 0;
        }
        m.value = blanks_trim(kvs_slice(m.value.ptr, (size_t)(r.at - m.value.ptr)));
        kvs_buf_append(to, &m, sizeof m);
        if (!step_spend(s, 1 + m.value.len / BYTES_PER_WORK)) {
            return 0;
        }
    }
}

int json_open(struct step *s, struct kvs_slice text, int *ret_is_document)
{
    text = blanks_trim(text);
    kvs_buf_clear(&s->members);
    *ret_is_document = is_container(text) && members_list(s, text, &s->members);
    return step_check(s, &s->members);
}

/* A string with malformed escapes stays as it is. */
static int raw_decode(struct step *s, struct kvs_slice raw, struct kvs_slice *ret)
{
    size_t len;

    *ret = raw;
    if (memchr(raw.ptr, '\\', raw.len) == NULL) {
        return 1;
    }
    kvs_buf_clear(&s->text);
    if (kvs_buf_reserve(&s->text, raw.len) == NULL) {
        return step_check(s, &s->text);
    }
    if (kvs_json_unescape(raw, s->text.ptr, raw.len, &len) == 0) {
        *ret = kvs_slice(s->text.ptr, len);
    }
    return 1;
}

int json_string(struct step *s, struct kvs_slice value, struct kvs_slice *ret)
{
    KVS_ASSERT(s->search->host, value.len >= 2);
    return raw_decode(s, kvs_slice(value.ptr + 1, value.len - 2), ret);
}

/* Appends the values that a part chooses to s->values. Of equal names, the last one counts. */
static int members_choose(struct step *s, const struct path_part *part, struct kvs_slice list)
{
    const struct member *all = (const void *)list.ptr;
    int64_t count = (int64_t)(list.len / sizeof *all);
    int64_t index = part->index < 0 ? count + part->index : part->index;
    struct kvs_slice name;

    if (all == NULL || count == 0) {
        return 1;
    }
    if (part->kind == PART_ELEMENT && all->name.ptr == NULL && index >= 0 && index < count) {
        kvs_buf_append(&s->values, &all[index].value, sizeof all->value);
    }
    for (int64_t i = 0; part->kind == PART_ALL && i < count; i++) {
        kvs_buf_append(&s->values, &all[i].value, sizeof all->value);
    }
    for (int64_t i = count - 1; part->kind == PART_MEMBER && all->name.ptr != NULL && i >= 0; i--) {
        if (!raw_decode(s, all[i].name, &name)) {
            return 0;
        }
        if (kvs_slice_eq(name, part->name)) {
            kvs_buf_append(&s->values, &all[i].value, sizeof all->value);
            break;
        }
    }
    return step_spend(s, 1 + (uint64_t)count / 4);
}

/* The members of the root stay at the beginning of s->members. */
static int inner_choose(struct step *s, const struct path_part *part, struct kvs_slice container)
{
    size_t root_len = s->members.len;
    int goes_on;

    (void)members_list(s, container, &s->members); /* json_open has checked it */
    goes_on = step_check(s, &s->members);
    if (goes_on && s->members.len > root_len) {
        goes_on = members_choose(s, part, slice_from(kvs_buf_slice(&s->members), root_len));
    }
    s->members.len = root_len;
    return goes_on;
}

static struct values values_of(const struct kvs_buf *b)
{
    return (struct values){(const void *)b->ptr, b->len / sizeof(struct kvs_slice)};
}

/* Empties s->values, and returns what it has had. */
static struct values values_take(struct step *s)
{
    struct kvs_buf former = s->values;

    s->values = s->former_values;
    s->former_values = former;
    kvs_buf_clear(&s->values);
    return values_of(&s->former_values);
}

int path_follow(struct step *s, const struct path *path, struct kvs_slice document,
                struct values *ret)
{
    kvs_buf_clear(&s->values);
    if (path->count == 0) {
        document = blanks_trim(document);
        kvs_buf_append(&s->values, &document, sizeof document);
    } else if (!members_choose(s, &path->parts[0], kvs_buf_slice(&s->members))) {
        return 0;
    }
    for (uint32_t i = 1; i < path->count && step_check(s, &s->values); i++) {
        struct values former = values_take(s);

        for (size_t k = 0; k < former.count; k++) {
            if (is_container(former.all[k]) && !inner_choose(s, &path->parts[i], former.all[k])) {
                return 0;
            }
        }
    }
    *ret = values_of(&s->values);
    return step_check(s, &s->values);
}

int values_flatten(struct step *s, struct values *values)
{
    const struct path_part all = {.kind = PART_ALL};
    struct values former = values_take(s);

    KVS_ASSERT(s->search->host, former.all == values->all);
    for (size_t i = 0; i < former.count; i++) {
        if (former.all[i].ptr[0] != '[') {
            kvs_buf_append(&s->values, &former.all[i], sizeof *former.all);
        } else if (!inner_choose(s, &all, former.all[i])) {
            return 0;
        }
    }
    *values = values_of(&s->values);
    return step_check(s, &s->values);
}
