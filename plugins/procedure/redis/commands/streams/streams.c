/* SPDX-License-Identifier: MIT
 *
 * The entries of streams; see streams.h. */
#include "streams.h"

#define UNCOUNTED_SIZE_MAX (64u << 10) /* see page_takes_entry */
#define WORD_FRAME_SIZE    16u         /* at most so many bytes of the protocol surround a word */

#define BLOCK_SIZE   4096u  /* bytes that ~ trims at a time, unless those are too many entries */
#define LIMIT_BLOCKS 100u   /* the default LIMIT */
#define LIMIT_MAX    10000u /* and at most */
#define COPY_PART    4u     /* a trim that keeps less than such a part copies that instead */
#define WRONG_ID     "ERR Invalid stream ID specified as stream command argument"

/* ---- ids ------------------------------------------------------------------------------------- */

struct kvs_slice id_name(struct id id, char room[ID_NAME_SIZE])
{
    size_t len = ordinal_put(room, id.ms);

    return kvs_slice(room, len + ordinal_put(room + len, id.sequence));
}

struct id id_named(struct kvs_slice name)
{
    struct id id;

    id.ms = ordinal_take(&name);
    id.sequence = ordinal_take(&name);
    return id;
}

/* Returns where they begin. */
static char *digits_before(char *end, uint64_t n)
{
    do {
        *--end = (char)('0' + n % 10);
        n /= 10;
    } while (n != 0);
    return end;
}

struct kvs_slice id_text(struct id id, char text[ID_TEXT_SIZE])
{
    char *end = text + ID_TEXT_SIZE, *at = digits_before(end, id.sequence);

    *--at = '-';
    at = digits_before(at, id.ms);
    return kvs_slice(at, (size_t)(end - at));
}

void reply_id(struct out *o, struct id id)
{
    char text[ID_TEXT_SIZE];

    reply_bulk(o, id_text(id, text));
}

int id_parse(struct kvs_slice text, uint64_t sequence, struct id *ret)
{
    const char *dash = memchr(text.ptr, '-', text.len);
    size_t len = dash == NULL ? text.len : (size_t)(dash - text.ptr);

    ret->sequence = sequence;
    return kvs_u64_parse(kvs_slice(text.ptr, len), &ret->ms) == 0 &&
           (dash == NULL ||
            kvs_u64_parse(kvs_slice(dash + 1, text.len - len - 1), &ret->sequence) == 0);
}

int arg_id(struct call *c, uint32_t i, struct id *ret)
{
    return id_parse(c->argv[i], 0, ret) || refuse(c, WRONG_ID);
}

int id_step(struct id *id, int step)
{
    uint64_t edge = step > 0 ? UINT64_MAX : 0;

    if (id->sequence == edge && id->ms == edge) {
        return 0;
    }
    id->ms += id->sequence == edge ? (uint64_t)step : 0;
    id->sequence += (uint64_t)step;
    return 1;
}

/* ---- entries --------------------------------------------------------------------------------- */

int stream_open(struct call *c, uint32_t i, struct collection *ret)
{
    return collection_open(c, c->argv[i], TYPE_STREAM, ret);
}

int stream_get(struct collection *k, struct id id, struct kvs_slice *ret_fields)
{
    char room[ID_NAME_SIZE];

    return entry_get(k, ORDERED, id_name(id, room), ret_fields);
}

int stream_from(struct walk *w, struct collection *k, struct id id, uint32_t how)
{
    char room[ID_NAME_SIZE];

    return walk_from(w, k, id_name(id, room), how) && is_ordinal(w->name);
}

int stream_next(struct walk *w)
{
    return walk_next(w) && is_ordinal(w->name);
}

struct id stream_first(struct collection *k)
{
    struct walk w;

    return stream_from(&w, k, ID_MIN, 0) ? id_named(w.name) : ID_MIN;
}

/* ---- trimming -------------------------------------------------------------------------------- */

struct trim {
    enum { TRIM_NONE, TRIM_LENGTH, TRIM_ID } by;
    int64_t len, limit; /* limit: of the entries to delete; 0: none; -1: not given */
    struct id least;
    uint32_t is_approximate, must_exist;
};

static int threshold_parse(struct call *c, uint32_t *i, struct trim *t)
{
    if (t->by != TRIM_NONE) {
        return refuse(c, "ERR syntax error, MAXLEN and MINID options at the same time are not "
                         "compatible");
    }
    t->by = arg_is(c, (*i)++, "maxlen") ? TRIM_LENGTH : TRIM_ID;
    if (*i + 1 < c->argc && (arg_is(c, *i, "~") || arg_is(c, *i, "="))) {
        t->is_approximate = (uint32_t)arg_is(c, (*i)++, "~");
    }
    if (t->by == TRIM_ID) {
        return arg_id(c, *i, &t->least);
    }
    return arg_integer(c, *i, &t->len) &&
           (t->len >= 0 || refuse(c, "ERR The MAXLEN argument must be >= 0."));
}

static uint64_t limit_default(uint64_t block)
{
    return block == 0 || block > LIMIT_MAX / LIMIT_BLOCKS ? LIMIT_MAX : block * LIMIT_BLOCKS;
}

/* Reads options from *i on, and moves to the first other argument. */
static int trim_parse(struct call *c, uint32_t *i, struct trim *t)
{
    int is_valid = 1;

    *t = (struct trim){.limit = -1};
    for (; is_valid && *i < c->argc; ++*i) {
        int has_next = *i + 1 < c->argc;

        if (has_next && (arg_is(c, *i, "maxlen") || arg_is(c, *i, "minid"))) {
            is_valid = threshold_parse(c, i, t);
        } else if (has_next && arg_is(c, *i, "limit")) {
            is_valid = arg_integer(c, ++*i, &t->limit) &&
                       (t->limit >= 0 || refuse(c, "ERR The LIMIT argument must be >= 0."));
        } else if (call_is(c, CMD_xadd) && arg_is(c, *i, "nomkstream")) {
            t->must_exist = 1;
        } else {
            break;
        }
    }
    if (is_valid && t->limit >= 0 && !t->is_approximate) {
        return refuse(c,
                      t->by == TRIM_NONE
                          ? "ERR syntax error, LIMIT cannot be used without specifying a "
                            "trimming strategy"
                          : "ERR syntax error, LIMIT cannot be used without the special ~ option");
    }
    if (t->limit < 0) {
        t->limit = t->is_approximate ? (int64_t)limit_default(c->request->db->stream_block) : 0;
    }
    return is_valid;
}

/* How many entries are beyond the threshold, up to the limit. */
static uint64_t excess_of(struct collection *k, const struct trim *t)
{
    uint64_t count = 0, limit = t->limit == 0 ? UINT64_MAX : (uint64_t)t->limit;
    char room[ID_NAME_SIZE];
    struct walk w;

    if (t->by == TRIM_LENGTH && k->count > (uint64_t)t->len) {
        count = k->count - (uint64_t)t->len;
    }
    for (int more = t->by == TRIM_ID && stream_from(&w, k, ID_MIN, 0);
         more && count < limit && id_compare(id_named(w.name), t->least) < 0;
         more = stream_next(&w)) {
        count += 1 + walk_leap(&w, id_name(t->least, room));
    }
    return count < limit ? count : limit;
}

/* Redis trims with ~ only whole blocks of entries. Rounds down to where such a block would end,
 * judging their size by the oldest and the newest entry. */
static uint64_t whole_blocks(struct collection *k, uint64_t count)
{
    uint64_t block = k->call->request->db->stream_block, fitting, rest;
    uint64_t cut = k->fields[ADDED] - k->count + count; /* among all that were ever added */
    struct walk first, last;

    if (count == 0 || count == k->count || !stream_from(&first, k, ID_MIN, 0) ||
        !stream_from(&last, k, ID_MAX, KVS_WALK_BACKWARD)) {
        return count;
    }
    fitting = 1 + BLOCK_SIZE /
                      (1 + (first.value.len > last.value.len ? first.value.len : last.value.len));
    rest = cut % (block == 0 || block > fitting ? fitting : block);
    return count > rest ? count - rest : 0;
}

/* Replaces a stream by a copy of its groups and newest entries. The cleaner deletes the rest. */
static void keep_only(struct collection *k, uint64_t kept)
{
    uint32_t how = kept == 0 ? KVS_WALK_AFTER : 0;
    struct id first = ID_MAX;
    char room[ID_NAME_SIZE];
    struct collection copy;
    struct packer p;
    struct walk w;
    int more;

    collection_save(k);
    collection_new(k->call, k->key, TYPE_STREAM, &copy);
    copy.expires_at_ms = k->expires_at_ms;
    memcpy(copy.fields, k->fields, sizeof k->fields);
    for (more = kept > 0 && stream_from(&w, k, ID_MAX, KVS_WALK_BACKWARD); more;
         more = --kept > 0 && stream_next(&w)) {
        first = id_named(w.name);
    }
    packer_begin(&p, &copy, HIGH);
    for (more = walk_from(&w, k, id_name(first, room), how); more && is_ordinal(w.name);
         more = walk_next(&w)) {
        copy.count++;
        packer_add(&p, w.name, w.value);
    }
    packer_end(&p);
    for (; more; more = walk_next(&w)) {
        entry_put(&copy, ORDERED, w.name, w.value);
    }
    *k = copy;
}

void stream_remove_some(struct collection *k, uint64_t count)
{
    uint64_t kept = k->count - count;
    struct walk w;

    for (int more = count > 0 && walk_all(&w, k, ORDERED, 0); more;
         more = k->count > kept && walk_next(&w)) {
        k->count -= walk_drop(&w, k->count - kept);
    }
}

static uint64_t trim(struct collection *k, const struct trim *t)
{
    uint64_t count = t->is_approximate ? whole_blocks(k, excess_of(k, t)) : excess_of(k, t);
    uint64_t kept = k->count - count, items = items_for(k, count);
    struct walk w;
    int copies = COPY_PART * kept < items && COPY_PART * (kept + groups_size(k)) < items &&
                 is_worth_copying(&w, stream_from(&w, k, ID_MAX, KVS_WALK_BACKWARD), kept, items);

    if (removal_postpone(k, (struct removal){.counts = {count, 0}}, copies)) {
        return count;
    }
    if (copies) {
        keep_only(k, kept);
    } else {
        stream_remove_some(k, count);
    }
    return count;
}

void cmd_xtrim(struct call *c)
{
    struct collection k;
    struct trim t;
    uint32_t i = 2;

    if (trim_parse(c, &i, &t) && (i == c->argc || refuse(c, SYNTAX_ERROR)) &&
        stream_open(c, 1, &k)) {
        reply_count(c->out, trim(&k, &t));
        collection_save(&k);
    }
}

/* ---- adding and deleting --------------------------------------------------------------------- */

struct wish {
    enum { ID_ANY, ID_ANY_SEQUENCE, ID_EXACT } kind;
    struct id id;
};

static int wish_parse(struct call *c, uint32_t i, struct wish *ret)
{
    struct kvs_slice text = c->argv[i];

    *ret = (struct wish){ID_EXACT, {0, 0}};
    if (arg_is(c, i, "*")) {
        ret->kind = ID_ANY;
        return 1;
    }
    if (text.len > 2 && memcmp(text.ptr + text.len - 2, "-*", 2) == 0) {
        ret->kind = ID_ANY_SEQUENCE;
        return kvs_u64_parse(kvs_slice(text.ptr, text.len - 2), &ret->id.ms) == 0 ||
               refuse(c, WRONG_ID);
    }
    return arg_id(c, i, &ret->id);
}

/* Turns a wish into an id behind the last one. */
static int id_choose(struct call *c, struct id last, struct wish *w)
{
    struct id next = last;

    if (!id_step(&next, 1)) {
        return refuse(
            c, "ERR The stream has exhausted the last possible ID, unable to add more items");
    }
    if (w->kind == ID_ANY) {
        w->id = c->txn->now_ms > last.ms ? (struct id){c->txn->now_ms, 0} : next;
    } else if (w->kind == ID_ANY_SEQUENCE && w->id.ms == next.ms) {
        w->id = next;
    }
    return id_compare(w->id, last) > 0 ||
           refuse(c, "ERR The ID specified in XADD is equal or smaller than the target stream top "
                     "item");
}

static void entry_add(struct collection *k, struct id id, uint32_t first_field)
{
    struct call *c = k->call;
    char name[ID_NAME_SIZE];
    struct kvs_buf fields;
    struct packer p;

    buf_init(&fields, c->request->db);
    for (uint32_t i = first_field; i < c->argc; i++) {
        kvs_buf_sized(&fields, c->argv[i]);
    }
    k->count++;
    if (call_check(c, fields.failed ? FAILURE_MEMORY : 0)) {
        packer_begin(&p, k, HIGH);
        packer_add(&p, id_name(id, name), kvs_buf_slice(&fields));
        packer_end(&p);
    }
    kvs_buf_fini(&fields);
    k->fields[ADDED]++;
    field_id_set(k, LAST, id);
}

void cmd_xadd(struct call *c)
{
    struct collection k;
    struct trim t;
    struct wish w;
    uint32_t i = 2;

    if (!trim_parse(c, &i, &t) || (i < c->argc && !wish_parse(c, i, &w))) {
        return;
    }
    if (i + 3 > c->argc || (c->argc - i) % 2 == 0) {
        reply_wrong_arity(c->out, c->command->name);
        return;
    }
    if (w.kind == ID_EXACT && w.id.ms == 0 && w.id.sequence == 0) {
        (void)refuse(c, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }
    if (!stream_open(c, 1, &k)) {
        return;
    }
    if (t.must_exist && !k.exists) {
        reply_null(c->out);
    } else if (id_choose(c, field_id(&k, LAST), &w)) {
        uint64_t trimmed;

        entry_add(&k, w.id, i + 1);
        trimmed = trim(&k, &t);
        collection_save(&k);
        if (trimmed > 0) {
            changes_add(c, "xtrim", c->argv[1]);
        }
        reply_id(c->out, w.id);
    }
}

static int setid_option(struct call *c, uint32_t i, struct id last, int64_t *added,
                        struct id *deleted)
{
    if (i + 1 < c->argc && arg_is(c, i, "entriesadded")) {
        return arg_integer(c, i + 1, added) &&
               (*added >= 0 || refuse(c, "ERR entries_added must be positive"));
    }
    if (i + 1 < c->argc && arg_is(c, i, "maxdeletedid")) {
        return arg_id(c, i + 1, deleted) &&
               (id_compare(last, *deleted) >= 0 ||
                refuse(c, "ERR The ID specified in XSETID is smaller than the provided "
                          "max_deleted_entry_id"));
    }
    return refuse(c, SYNTAX_ERROR);
}

void cmd_xsetid(struct call *c)
{
    struct id last, deleted = {0, 0};
    int is_valid = arg_id(c, 2, &last);
    struct collection k;
    int64_t added = -1;
    struct walk w;

    for (uint32_t i = 3; is_valid && i < c->argc; i += 2) {
        is_valid = setid_option(c, i, last, &added, &deleted);
    }
    if (!is_valid || !stream_open(c, 1, &k) || !(k.exists || refuse(c, NO_SUCH_KEY))) {
        return;
    }
    if (id_compare(last, field_id(&k, DELETED)) < 0) {
        (void)refuse(c, "ERR The ID specified in XSETID is smaller than current "
                        "max_deleted_entry_id");
    } else if (stream_from(&w, &k, ID_MAX, KVS_WALK_BACKWARD) &&
               id_compare(last, id_named(w.name)) < 0) {
        (void)refuse(c,
                     "ERR The ID specified in XSETID is smaller than the target stream top item");
    } else if (added >= 0 && (uint64_t)added < k.count) {
        (void)refuse(c, "ERR The entries_added specified in XSETID is smaller than the target "
                        "stream length");
    } else {
        field_id_set(&k, LAST, last);
        k.fields[ADDED] = added >= 0 ? (uint64_t)added : k.fields[ADDED];
        if (deleted.ms != 0 || deleted.sequence != 0) {
            field_id_set(&k, DELETED, deleted);
        }
        collection_save(&k);
        reply_ok(c->out);
    }
}

/* ---- reading --------------------------------------------------------------------------------- */

void reply_entry(struct out *o, struct id id, struct kvs_slice fields)
{
    struct kvs_reader r = kvs_read_begin(fields);
    uint64_t count = 0;
    size_t at;

    reply_array(o, 2);
    reply_id(o, id);
    at = o->buf->len;
    for (; r.rest.len > 0; count++) {
        reply_bulk(o, kvs_read_sized(&r));
    }
    reply_head_at(o, at, AS_ARRAY, count);
}

int page_takes_entry(struct page *p, struct kvs_slice fields, int must)
{
    struct kvs_reader r = kvs_read_begin(fields);
    size_t size = (size_t)2 * ID_TEXT_SIZE + fields.len;

    /* In a small entry, a miscount is covered by the spare room of the page. */
    while (fields.len > UNCOUNTED_SIZE_MAX && r.rest.len > 0) {
        (void)kvs_read_sized(&r);
        size += WORD_FRAME_SIZE;
    }
    return page_takes(p, size, must);
}

void reply_entries(struct collection *k, struct id from, struct id to, uint32_t way, uint64_t count)
{
    struct out *o = k->call->out;
    size_t at = o->buf->len;
    uint64_t n = 0;
    struct walk w;

    for (int more = stream_from(&w, k, from, way);
         more && id_compare(id_named(w.name), to) != (way == 0 ? 1 : -1);
         more = ++n != count && stream_next(&w)) {
        reply_entry(o, id_named(w.name), w.value);
    }
    reply_head_at(o, at, AS_ARRAY, n);
}

void cmd_xlen(struct call *c)
{
    struct collection k;

    if (stream_open(c, 1, &k)) {
        reply_count(c->out, k.count);
    }
}

int arg_id_bound(struct call *c, uint32_t i, int inward, struct id *ret)
{
    struct kvs_slice text = c->argv[i];
    size_t is_exclusive = text.len > 1 && text.ptr[0] == '(';

    if (arg_is(c, i, "-") || arg_is(c, i, "+")) {
        *ret = arg_is(c, i, "+") ? ID_MAX : ID_MIN;
        return 1;
    }
    if (!id_parse(kvs_slice(text.ptr + is_exclusive, text.len - is_exclusive),
                  inward > 0 ? 0 : UINT64_MAX, ret)) {
        return refuse(c, WRONG_ID);
    }
    return !is_exclusive || id_step(ret, inward) ||
           refuse(c, inward > 0 ? "ERR invalid start ID for the interval"
                                : "ERR invalid end ID for the interval");
}

void cmd_xrange(struct call *c)
{
    uint32_t is_reversed = call_has(c, FROM_END);
    struct id start, end;
    struct collection k;
    int64_t count = INT64_MAX;
    int is_valid =
        arg_id_bound(c, 2 + is_reversed, 1, &start) && arg_id_bound(c, 3 - is_reversed, -1, &end);

    for (uint32_t i = 4; is_valid && i < c->argc; i += 2) {
        is_valid = ((arg_is(c, i, "count") && i + 1 < c->argc) || refuse(c, SYNTAX_ERROR)) &&
                   arg_integer(c, i + 1, &count);
    }
    if (!is_valid || !stream_open(c, 1, &k)) {
        return;
    }
    if (count <= 0 && k.exists) {
        reply_null_array(c->out);
    } else if (is_reversed) {
        reply_entries(&k, end, start, KVS_WALK_BACKWARD, (uint64_t)count);
    } else {
        reply_entries(&k, start, end, 0, (uint64_t)count);
    }
}
