/* SPDX-License-Identifier: MIT
 *
 * The keys of an item in secondary indexes: those given with it, and those that paths find in its
 * JSON value; see secondary.h. Finding them allocates no memory. */
#include "items/items.h"
#include "kvs/hashing.h"
#include "pointer.h"
#include "redis_items.h"

#define ENOUGH 1 /* ends the search in a document; errors are negative */

enum fit { FITS, IS_NULL, HAS_WRONG_TYPE, IS_TOO_LONG };

struct key {
    size_t len;
    char bytes[KVS_INDEX_KEY_SIZE_MAX];
};

/* The visit of one index with a path. */
struct search {
    struct key_visit *visit;
    struct secondary *index;
    uint32_t count;           /* of the values that it has stored */
    enum misfit_cause misfit; /* why it has left a value out */
    int rc;                   /* the last result of visit->fn */
};

static enum fit key_make(uint32_t type, const struct kvs_json_value *value, struct key *ret)
{
    int is_boolean = value->type == KVS_JSON_TRUE || value->type == KVS_JSON_FALSE;

    if (value->type == KVS_JSON_NULL) {
        return IS_NULL;
    }
    if (type == SECONDARY_NUMBER) {
        if (value->type != KVS_JSON_NUMBER) {
            return HAS_WRONG_TYPE;
        }
        /* It reads only the number; the rest of the document follows that. */
        ret->len = secondary_encode_number(value->text.ptr, ret->bytes);
        return ret->len > 0 ? FITS : HAS_WRONG_TYPE;
    }
    if (is_boolean) {
        (void)secondary_encode(type, kvs_slice_str(value->type == KVS_JSON_TRUE ? "true" : "false"),
                               ret->bytes, &ret->len);
        return FITS;
    }
    if (value->type != KVS_JSON_STRING) {
        return HAS_WRONG_TYPE;
    }
    return kvs_json_unescape_document(value->text, ret->bytes, sizeof ret->bytes, &ret->len) == 0
               ? FITS
               : IS_TOO_LONG;
}

static enum misfit_cause cause_of(enum fit fit, uint32_t type, const struct kvs_json_value *value)
{
    if (fit == IS_TOO_LONG) {
        return MISFIT_LONG;
    }
    if (value->type == KVS_JSON_ARRAY) {
        return MISFIT_ARRAY;
    }
    if (value->type == POINTER_NO_ARRAY) {
        return MISFIT_NO_ARRAY;
    }
    return type == SECONDARY_NUMBER ? MISFIT_NO_NUMBER : MISFIT_NO_STRING;
}

const char *misfit_advice(enum misfit_cause cause)
{
    static const char *const CAUSES[] = {
        [MISFIT_NO_STRING] =
            "it needs a string there. Store a string, or use an index of the type number",
        [MISFIT_NO_NUMBER] = ("it needs a number there. Store a number within the limits of "
                              "indexes, or use an index of the type string"),
        [MISFIT_ARRAY] = ("it does not expect an array there. To index the elements, use a path "
                          "such as $.tags[*] or $.lines[*].sku"),
        [MISFIT_NO_ARRAY] = "it needs an array before the [*]",
        [MISFIT_LONG] = "the strings of an entry can have at most 512 bytes",
        [MISFIT_MANY] = "an item can have at most 64 values",
    };

    KVS_STATIC_ASSERT(KVS_INDEX_KEY_SIZE_MAX == 512 && KVS_INDEX_KEYS_PER_ITEM_MAX == 64,
                      "see CAUSES");
    return CAUSES[cause];
}

const char *misfit_text(const struct misfit *m, struct kvs_arena *arena)
{
    return kvs_arena_printf(arena, "index '%s' cannot hold the value%s%s: %s", m->def->name,
                            m->def->path[0] == '\0' ? "" : " at ", m->def->path,
                            misfit_advice(m->cause));
}

static struct kvs_slice key_slice(const struct key *k)
{
    return kvs_slice(k->bytes, k->len);
}

static int key_pass(struct search *s, struct kvs_slice encoded)
{
    s->visit->items->work++;
    s->rc = s->visit->fn(s->visit->arg, s->index, encoded);
    s->visit->is_partial = 0;
    return s->rc;
}

/* ---- a JSON Pointer -------------------------------------------------------------------------- */

static int on_pointed(void *arg, const struct kvs_json_value *value)
{
    struct search *s = arg;
    struct key key;
    enum fit fit = key_make(s->index->def.type, value, &key);

    if (fit == IS_NULL) {
        return 0;
    }
    if (fit != FITS || s->count == KVS_INDEX_KEYS_PER_ITEM_MAX) {
        s->misfit = fit == FITS ? MISFIT_MANY : cause_of(fit, s->index->def.type, value);
        return 0;
    }
    s->count++;
    return key_pass(s, key_slice(&key));
}

/* ---- members (J1, J2) ------------------------------------------------------------------------ */

struct members {
    struct search *search;
    const struct index_paths *paths;
    uint32_t at; /* the member that is being read */
    enum fit fits[INDEX_MEMBERS_MAX];
    struct key keys[INDEX_MEMBERS_MAX];
    /* The distinct values of the plural member. */
    struct {
        uint64_t hash;
        struct kvs_json_value value;
    } seen[KVS_INDEX_KEYS_PER_ITEM_MAX];
    int has_plural_value; /* also one that is too long */
};

static uint32_t member_type(const struct members *m, uint32_t i)
{
    return index_member_is_number(m->paths, i) ? SECONDARY_NUMBER : SECONDARY_STRING;
}

static int strings_fit(const struct members *m)
{
    size_t size = 0;

    for (uint32_t i = 0; i < m->paths->count; i++) {
        if (m->fits[i] == IS_TOO_LONG) {
            return 0;
        }
        if (m->fits[i] == FITS && member_type(m, i) == SECONDARY_STRING) {
            size += m->keys[i].len;
        }
    }
    return size <= KVS_INDEX_KEY_SIZE_MAX;
}

/* Passes the entry for the present values of the members on. */
static int entry_pass(struct members *m)
{
    char position[POSITION_SIZE_MAX];
    size_t len = 0;

    if (!strings_fit(m)) {
        m->search->misfit = MISFIT_LONG;
        return 0;
    }
    if (m->paths->count == 1) {
        return key_pass(m->search, key_slice(&m->keys[0]));
    }
    for (uint32_t i = 0; i < m->paths->count; i++) {
        if (i > 0) {
            position[len++] = m->fits[i] == FITS ? MEMBER_PRESENT : MEMBER_MISSING;
        }
        if (m->fits[i] == FITS) {
            len += position_of_value(member_type(m, i), key_slice(&m->keys[i]), position + len);
        } else {
            m->search->visit->is_partial = 1;
        }
    }
    return key_pass(m->search, kvs_slice(position, len));
}

static int on_single(void *arg, const struct kvs_json_value *value)
{
    struct members *m = arg;

    m->fits[m->at] = key_make(member_type(m, m->at), value, &m->keys[m->at]);
    if (m->fits[m->at] != FITS && m->fits[m->at] != IS_NULL) {
        m->search->misfit = cause_of(m->fits[m->at], member_type(m, m->at), value);
    }
    return 0;
}

static int is_repeated(const struct members *m, uint64_t hash)
{
    struct key earlier;

    for (uint32_t i = 0; i < m->search->count; i++) {
        if (m->seen[i].hash == hash &&
            key_make(member_type(m, m->at), &m->seen[i].value, &earlier) == FITS &&
            kvs_slice_eq(key_slice(&earlier), key_slice(&m->keys[m->at]))) {
            return 1;
        }
    }
    return 0;
}

static int on_plural(void *arg, const struct kvs_json_value *value)
{
    struct members *m = arg;
    struct search *s = m->search;
    uint64_t hash;

    (void)on_single(m, value);
    m->has_plural_value |= m->fits[m->at] == FITS || m->fits[m->at] == IS_TOO_LONG;
    if (m->fits[m->at] != FITS) {
        return 0;
    }
    hash = kvs_hash64(key_slice(&m->keys[m->at]), 0);
    if (is_repeated(m, hash)) {
        return 0;
    }
    if (s->count == KVS_INDEX_KEYS_PER_ITEM_MAX) {
        s->misfit = MISFIT_MANY;
        return ENOUGH;
    }
    m->seen[s->count].hash = hash;
    m->seen[s->count++].value = *value;
    return entry_pass(m);
}

static void member_read(struct members *m, const struct pointer_document *d, uint32_t i,
                        pointer_fn *fn)
{
    m->at = i;
    m->fits[i] = IS_NULL;
    (void)pointer_follow(d, index_member_steps(m->paths, i), fn, m);
}

static void members_search(struct search *s, const struct pointer_document *d)
{
    const struct index_paths *paths = &s->index->def.members;
    struct members m; /* too large to be zeroed for each item */
    enum misfit_cause of_others;

    m.search = s;
    m.paths = paths;
    m.has_plural_value = 0;
    for (uint32_t i = 0; i < paths->count; i++) {
        if (i != paths->plural) {
            member_read(&m, d, i, on_single);
        }
        if (i == 0 && paths->plural != 0 && m.fits[0] != FITS) {
            return;
        }
    }
    /* An item without a first member does not belong in the index, whatever its others are. */
    of_others = s->misfit;
    s->misfit = MISFIT_NONE;
    member_read(&m, d, paths->plural, on_plural);
    if (of_others != MISFIT_NONE && (paths->plural != 0 || m.has_plural_value)) {
        s->misfit = of_others;
    }
    if (!m.has_plural_value && paths->plural != 0) {
        (void)entry_pass(&m);
    }
}

/* ---- all keys -------------------------------------------------------------------------------- */

static int given_visit(struct kvs_slice given, struct key_visit *v)
{
    char number[INDEX_NUMBER_SIZE_MAX];
    struct kvs_slice encoded;
    uint32_t id;
    int rc = 0;

    while (given.len > 0 && rc == 0 && index_key_take(&given, &id, &encoded) == 0) {
        struct secondary *s = secondary_find(v->items, id);

        v->items->work++;
        if (s != NULL && s->def.type == SECONDARY_NUMBER) {
            encoded = secondary_number_renew(encoded, number);
        }
        rc = s == NULL ? 0 : v->fn(v->arg, s, encoded); /* s is NULL if the index was dropped */
    }
    return rc;
}

static int is_searched(const struct key_visit *v, const struct secondary_def *def)
{
    return def->path[0] != '\0' && !(v->skips_compound && def->type == SECONDARY_COMPOUND);
}

static int is_json(struct kvs_slice value)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;

    kvs_json_begin(&r, value, NULL);
    return kvs_json_read(&r, &v) == 0 && kvs_json_skip_document(&r, &v) == 0 &&
           kvs_json_end(&r) == 0;
}

static int found_visit(struct kvs_slice value, struct kvs_slice outline, struct key_visit *v)
{
    struct pointer_document d;
    int is_open = 0;

    for (uint32_t i = 0; i < v->items->secondary_count; i++) {
        struct search s = {.visit = v, .index = v->items->secondaries[i]};

        if (!is_searched(v, &s.index->def) || (v->only != NULL && v->only != s.index)) {
            continue;
        }
        if (!is_open && !pointer_open_outlined(value, outline, &d)) {
            return 0;
        }
        is_open = 1;
        if (s.index->def.members.count > 0) {
            members_search(&s, &d);
        } else {
            (void)pointer_each(&d, s.index->def.path, on_pointed, &s);
        }
        if (s.misfit != MISFIT_NONE) {
            v->left_out |= 1u << i;
        }
        if (s.misfit != MISFIT_NONE && v->finds_misfit && is_json(value)) {
            v->misfit = (struct misfit){&s.index->def, s.misfit};
        }
        if (s.rc != 0) {
            return s.rc;
        }
    }
    return 0;
}

static int parts_visit(const struct item_parts *parts, struct key_visit *v)
{
    struct kvs_slice value = redis_value_of(parts->key, parts->value);
    int rc = given_visit(parts->indexes, v);

    if (rc != 0) {
        return rc;
    }
    return found_visit(value, value.len == parts->value.len ? parts->outline : kvs_slice(NULL, 0),
                       v);
}

int secondary_keys_of(struct kvs_slice key, struct kvs_slice given, struct kvs_slice value,
                      struct key_visit *v)
{
    return parts_visit(&(struct item_parts){.key = key, .value = value, .indexes = given}, v);
}

/* The entries of a version must follow from that version alone, and the pieces of a string are
 * items of their own. So every index with a path leaves such a string out. */
static void pieces_leave_out(struct key_visit *v)
{
    for (uint32_t i = 0; i < v->items->secondary_count; i++) {
        const struct secondary *s = v->items->secondaries[i];

        if (is_searched(v, &s->def) && (v->only == NULL || v->only == s)) {
            v->left_out |= 1u << i;
        }
    }
}

int secondary_keys_visit(const struct item *it, struct key_visit *v)
{
    char room[KVS_KEY_SIZE_MAX];
    struct item_parts parts;

    if (v->items->secondary_count == 0 || (it->flags & ITEM_TOMBSTONE) != 0 ||
        it->type == TYPE_NOTE) {
        return 0;
    }
    version_parts(v->items, it, &parts, room);
    if (kvs_slice_eq_str(parts.content_type, PIECES_TYPE)) {
        pieces_leave_out(v);
    }
    return parts_visit(&parts, v);
}

int secondaries_each(struct items *items, const struct item *it, secondary_key_fn *fn, void *arg)
{
    return secondary_keys_visit(it, &(struct key_visit){.items = items, .fn = fn, .arg = arg});
}

static int key_ignore(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    (void)arg;
    (void)s;
    (void)encoded;
    return 0;
}

enum misfit_cause secondary_misfit(struct items *items, struct secondary *s, const struct item *it)
{
    struct key_visit v = {.items = items, .fn = key_ignore, .only = s, .finds_misfit = 1};

    (void)secondary_keys_visit(it, &v);
    return v.misfit.cause;
}
