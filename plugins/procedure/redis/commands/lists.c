/* SPDX-License-Identifier: MIT
 *
 * Commands for lists: an ORDERED entry for each element, named by its position.
 *
 * Pushes leave gaps between positions, so that LREM deletes only one entry, and LINSERT rarely
 * moves any. The head has bounds for the positions at both ends. Until an element is inserted or
 * removed between others, the list is regular: its ends are at the bounds and all gaps are equal,
 * so an index tells the position. */
#include "commands.h"
#include "store/blocks.h"

#define MIDDLE (UINT64_C(1) << 55)
#define GAP    LIST_GAP
/* LREM writes a list again rather than dissolve more than a few, and such a part, of its blocks. */
#define DISSOLVED_FEW  4u
#define DISSOLVED_PART 16u

#define WINDOW_COUNT (8 * BLOCK_COUNT) /* elements that one step of a removal looks at */

static int list_open(struct call *c, uint32_t i, struct collection *ret)
{
    return collection_open(c, c->argv[i], TYPE_LIST, ret);
}

static struct kvs_slice name_of(uint64_t position, char room[ORDINAL_SIZE_MAX])
{
    return kvs_slice(room, ordinal_put(room, position));
}

static uint64_t position_of(const struct walk *w)
{
    struct kvs_slice name = w->name;

    return ordinal_take(&name);
}

static void element_put(struct collection *k, uint64_t position, struct kvs_slice element)
{
    char room[ORDINAL_SIZE_MAX];

    entry_put(k, ORDERED, name_of(position, room), element);
}

static int walk_inward(struct walk *w, struct collection *k, enum end end)
{
    char room[ORDINAL_SIZE_MAX];

    return walk_from(w, k, name_of(k->fields[end], room), end == HIGH ? KVS_WALK_BACKWARD : 0);
}

static int walk_index(struct walk *w, struct collection *k, uint64_t index)
{
    char room[ORDINAL_SIZE_MAX];

    if (k->fields[IS_IRREGULAR] || index >= k->count) {
        return walk_at(w, k, index, 0);
    }
    return walk_from(w, k, name_of(k->fields[LOW] + index * GAP, room), 0);
}

/* ---- the ends -------------------------------------------------------------------------------- */

static void push(struct packer *p, struct kvs_slice element)
{
    struct collection *k = p->to;
    char room[ORDINAL_SIZE_MAX];

    if (k->count++ == 0) {
        k->fields[LOW] = k->fields[HIGH] = MIDDLE;
        k->fields[IS_IRREGULAR] = 0;
    } else {
        k->fields[p->end] = p->end == HIGH ? k->fields[HIGH] + GAP : k->fields[LOW] - GAP;
    }
    packer_add(p, name_of(k->fields[p->end], room), element);
}

void list_push_all(struct collection *k, enum end end, const struct kvs_slice *elements,
                   uint64_t count)
{
    struct packer p;

    packer_begin(&p, k, end);
    p.expected = count;
    for (uint64_t i = 0; i < count && !call_has_failed(k->call); i++) {
        push(&p, elements[i]);
    }
    packer_end(&p);
}

/* Removes the element of a walk, which is at this end; see walk_drop. */
static uint64_t remove_outer(struct collection *k, enum end end, struct walk *w, uint64_t most)
{
    uint64_t step = k->fields[IS_IRREGULAR] ? 1 : GAP, count = walk_drop(w, most);

    k->fields[end] = end == HIGH ? position_of(w) - step : position_of(w) + step;
    k->count -= count;
    return count;
}

/* Replies with up to `count` elements, and returns their number. */
static uint64_t pop(struct collection *k, enum end end, uint64_t count)
{
    int takes_all = count >= k->count; /* then the cleaner deletes the entries */
    struct removal what = {.counts = {end == LOW ? count : 0, end == HIGH ? count : 0}};
    int removes = !takes_all && !removal_postpone(k, what, 0);
    uint64_t n = 0;
    struct walk w;

    reply_expect(k, count);
    for (int more = count > 0 && walk_inward(&w, k, end); more;
         more = ++n < count && walk_next(&w)) {
        reply_bulk(k->call->out, w.value);
        if (removes && count <= POP_FEW) {
            (void)remove_outer(k, end, &w, 1);
        }
    }
    if (removes && count > POP_FEW && !reply_is_dropped(k->call)) {
        list_remove_some(k, end, n);
    }
    if (takes_all) {
        k->count = 0;
        k->is_changed = 1;
    }
    collection_save(k);
    return n;
}

static void pop_one(struct collection *k, enum end end)
{
    if (pop(k, end, 1) == 0) {
        reply_null(k->call->out);
    }
}

static void pop_array(struct collection *k, enum end end, uint64_t count)
{
    size_t at = k->call->out->buf->len;

    reply_head_at(k->call->out, at, AS_ARRAY, pop(k, end, count));
}

void cmd_push(struct call *c)
{
    struct collection k;
    struct packer p;

    if (!list_open(c, 1, &k)) {
        return;
    }
    if (!k.exists && call_has(c, ONLY_EXISTING)) {
        reply_count(c->out, 0);
        return;
    }
    packer_begin(&p, &k, call_has(c, FROM_END) ? HIGH : LOW);
    p.expected = c->argc - 2;
    for (uint32_t i = 1; c->series != NULL && i < c->series->count; i++) {
        p.expected += c->series->all[i].argc - 2;
    }
    do {
        for (uint32_t i = 2; i < c->argc && !call_has_failed(c); i++) {
            push(&p, c->argv[i]);
        }
        reply_count(c->out, k.count);
    } while (series_next(c));
    packer_end(&p);
    collection_save(&k);
}

void cmd_pop(struct call *c)
{
    enum end end = call_has(c, FROM_END) ? HIGH : LOW;
    struct collection k;
    int64_t count = 1;

    if (c->argc > 3) {
        reply_wrong_arity(c->out, c->command->name);
        return;
    }
    if ((c->argc == 3 && !arg_least(c, 2, 0, NOT_POSITIVE, &count)) || !list_open(c, 1, &k)) {
        return;
    }
    if (!k.exists) {
        (c->argc == 3 ? reply_null_array : reply_null)(c->out);
    } else if (c->argc == 3) {
        pop_array(&k, end, (uint64_t)count);
    } else {
        pop_one(&k, end);
    }
}

void cmd_pop_any(struct call *c)
{
    uint32_t is_multiple = call_has(c, SEVERAL);
    struct kvs_slice key;
    struct collection k;
    struct pop p;

    if (is_multiple ? !multiple_pop_parse(c, "left", "right", &p)
                    : !pop_parse(c, call_has(c, FROM_END), &p)) {
        return;
    }
    key = pop_find(c, &p, TYPE_LIST, &k);
    if (key.ptr == NULL) {
        return;
    }
    reply_array(c->out, 2);
    reply_bulk(c->out, key);
    if (is_multiple) {
        pop_array(&k, p.is_from_end ? HIGH : LOW, (uint64_t)p.count);
    } else {
        pop_one(&k, p.is_from_end ? HIGH : LOW);
    }
}

static int arg_end(struct call *c, uint32_t i, enum end *ret)
{
    *ret = arg_is(c, i, "left") ? LOW : HIGH;
    return *ret == LOW || arg_is(c, i, "right") || refuse(c, SYNTAX_ERROR);
}

static void move(struct call *c, enum end from_end, enum end to_end)
{
    struct pop p = {.keys = &c->argv[1], .key_count = 1, .count = 1};
    struct collection from, other, *to = &from;
    int blocks = command_is(c->command, BLOCKS);
    struct walk w;

    if (blocks && !arg_timeout(c, c->argc - 1, &p.timeout_ms)) {
        return;
    }
    if (blocks && c->place == CALL_ALONE ? pop_find(c, &p, TYPE_LIST, &from).ptr == NULL
                                         : !list_open(c, 1, &from)) {
        return;
    }
    if (!walk_inward(&w, &from, from_end)) {
        reply_null(c->out);
        return;
    }
    if (!kvs_slice_eq(c->argv[1], c->argv[2])) {
        to = &other;
        if (!list_open(c, 2, to)) {
            return;
        }
    }
    (void)remove_outer(&from, from_end, &w, 1);
    list_push_all(to, to_end, &w.value, 1);
    collection_save(to);
    collection_save(&from);
    reply_bulk(c->out, w.value);
}

void cmd_lmove(struct call *c)
{
    enum end from_end, to_end;

    if (arg_end(c, 3, &from_end) && arg_end(c, 4, &to_end)) {
        move(c, from_end, to_end);
    }
}

void cmd_rpoplpush(struct call *c)
{
    move(c, HIGH, LOW);
}

/* ---- indexes --------------------------------------------------------------------------------- */

void cmd_llen(struct call *c)
{
    struct collection k;

    if (list_open(c, 1, &k)) {
        reply_count(c->out, k.count);
    }
}

static int walk_signed(struct walk *w, struct collection *k, int64_t index)
{
    return walk_index(w, k, (uint64_t)index + (index < 0 ? k->count : 0));
}

void cmd_lindex(struct call *c)
{
    struct collection k;
    int64_t index = 0;
    struct walk w;

    if (!list_open(c, 1, &k) || (k.exists && !arg_integer(c, 2, &index))) {
        return;
    }
    if (walk_signed(&w, &k, index)) {
        reply_bulk(c->out, w.value);
    } else {
        reply_null(c->out);
    }
}

void cmd_lset(struct call *c)
{
    struct collection k;
    struct walk w;
    int64_t index;

    if (list_open(c, 1, &k) && (k.exists || refuse(c, NO_SUCH_KEY)) && arg_integer(c, 2, &index) &&
        (walk_signed(&w, &k, index) || refuse(c, "ERR index out of range"))) {
        entry_put(&k, ORDERED, w.name, c->argv[3]);
        collection_save(&k);
        reply_ok(c->out);
    }
}

/* Reads the key and two indexes. */
static int range_open(struct call *c, struct collection *k, uint64_t *ret_first,
                      uint64_t *ret_count)
{
    int64_t start, stop;

    if (!arg_integer(c, 2, &start) || !arg_integer(c, 3, &stop) || !list_open(c, 1, k)) {
        return 0;
    }
    *ret_count = indexes_cover(start, stop, k->count, ret_first);
    return 1;
}

void cmd_lrange(struct call *c)
{
    size_t at = c->out->buf->len;
    uint64_t first, count, n = 0;
    struct collection k;
    struct walk w;

    if (!range_open(c, &k, &first, &count)) {
        return;
    }
    for (int more = count > 0 && walk_index(&w, &k, first); more;
         more = ++n < count && walk_next(&w)) {
        reply_bulk(c->out, w.value);
    }
    reply_head_at(c->out, at, AS_ARRAY, n);
}

void list_remove_some(struct collection *k, enum end end, uint64_t count)
{
    struct walk w;

    for (int more = count > 0 && walk_inward(&w, k, end); more; more = count > 0 && walk_next(&w)) {
        count -= remove_outer(k, end, &w, count);
    }
}

/* The elements with one value between two positions. */
struct matches {
    struct kvs_slice value;
    uint64_t count, bounds[2];
    uint64_t outer; /* so many of them follow each other at the end where the search began */
};

static int is_match(const struct matches *m, const struct walk *w)
{
    return m->count > 0 && kvs_slice_eq(w->value, m->value) && position_of(w) >= m->bounds[LOW] &&
           position_of(w) <= m->bounds[HIGH];
}

/* Replaces a list with `count` of its elements, from an index on. */
static void keep_some(struct collection *k, uint64_t first, uint64_t count,
                      const struct matches *without)
{
    struct collection kept;
    struct packer p;
    struct walk w;

    collection_new(k->call, k->key, TYPE_LIST, &kept);
    kept.expires_at_ms = k->expires_at_ms;
    packer_begin(&p, &kept, HIGH);
    for (int more = count > 0 && walk_index(&w, k, first); more;
         more = kept.count < count && walk_next(&w)) {
        if (!is_match(without, &w)) {
            push(&p, w.value);
        }
    }
    packer_end(&p);
    collection_save(&kept);
}

void cmd_ltrim(struct call *c)
{
    uint64_t first, count, deletes;
    struct collection k;
    struct walk w;
    int copies;

    if (!range_open(c, &k, &first, &count)) {
        return;
    }
    deletes = items_for(&k, k.count - count);
    copies = count < deletes && is_worth_copying(&w, walk_index(&w, &k, first), count, deletes);
    if (count > 0 &&
        removal_postpone(&k, (struct removal){.counts = {first, k.count - first - count}},
                         copies)) {
        collection_save(&k);
    } else if (copies) {
        keep_some(&k, first, count, &(struct matches){0});
    } else if (k.exists) {
        list_remove_some(&k, HIGH, k.count - first - count);
        list_remove_some(&k, LOW, first);
        collection_save(&k);
    }
    reply_ok(c->out);
}

/* ---- elements by value ----------------------------------------------------------------------- */

/* A limit of 0 is none. */
static struct matches matches_find(struct collection *k, enum end end, struct kvs_slice value,
                                   uint64_t limit)
{
    struct matches m = {.value = value};
    uint64_t seen = 0;
    struct walk w;

    for (int more = walk_inward(&w, k, end); more; more = walk_next(&w), seen++) {
        if (kvs_slice_eq(w.value, value)) {
            m.bounds[end] = m.count == 0 ? position_of(&w) : m.bounds[end];
            m.bounds[end == LOW ? HIGH : LOW] = position_of(&w);
            m.outer += m.count == seen;
            if (++m.count == limit) {
                break;
            }
        }
    }
    return m;
}

static void matches_remove(struct collection *k, enum end end, const struct matches *m)
{
    uint64_t left = m->count - m->outer;
    char room[ORDINAL_SIZE_MAX];
    struct walk w;

    list_remove_some(k, end, m->outer);
    for (int more = left > 0 && walk_from(&w, k, name_of(m->bounds[end], room),
                                          end == HIGH ? KVS_WALK_BACKWARD : 0);
         more; more = left > 0 && walk_next(&w)) {
        if (is_match(m, &w)) {
            entry_delete(k, ORDERED, w.name);
            k->fields[IS_IRREGULAR] = 1;
            k->count--;
            left--;
        }
    }
    collection_save(k);
}

/* Whole blocks, and the loose elements around them. */
struct window {
    struct pair elements[WINDOW_COUNT + BLOCK_COUNT];
    uint32_t count, match_count, has_blocks;
    uint64_t end; /* the position after its last element; 0: the list has none there */
};

static int selects(const struct matches *m, struct pair e)
{
    uint64_t position = ordinal_take(&e.name);

    return position >= m->bounds[LOW] && position <= m->bounds[HIGH] &&
           kvs_slice_eq(e.value, m->value);
}

static void window_read(struct window *to, struct collection *k, const struct matches *m)
{
    char room[SHORT_KEY_SIZE];
    uint64_t size = 0;
    struct walk w;
    int more = walk_from(&w, k, name_of(m->bounds[LOW], room), 0);

    if (more && w.is_in_block) {
        more = walk_from(&w, k, block_key(&w.block, w.block.first, room), 0);
    }
    while (more) {
        struct pair e = {call_copy(k->call, w.name), w.value};
        int is_full;

        to->elements[to->count++] = e;
        to->match_count += (uint32_t)selects(m, e);
        to->has_blocks |= w.is_in_block;
        to->end = position_of(&w) + 1;
        size += e.value.len;
        is_full =
            to->count >= WINDOW_COUNT || size >= REMOVED_SIZE_MAX || to->end > m->bounds[HIGH];
        more = (!is_full || (w.is_in_block && w.index + 1 < w.block.end)) && walk_next(&w);
    }
}

/* Removes the matches. Dissolving their blocks would take more memory than it frees, so the other
 * elements get new ones. Returns the position of those that are left over for the next block. */
static uint64_t window_filter(struct window *w, struct collection *k, const struct matches *m)
{
    struct sorted names[KVS_ARRAY_COUNT(w->elements)];
    uint64_t count = 0, left;

    for (uint32_t i = 0; i < w->count; i++) {
        if (w->has_blocks || selects(m, w->elements[i])) {
            names[count++] = (struct sorted){0, &w->elements[i].name};
        }
    }
    entries_delete(k, names, count);
    count = 0;
    for (uint32_t i = 0; w->has_blocks && i < w->count; i++) {
        if (!selects(m, w->elements[i])) {
            w->elements[count++] = w->elements[i];
        }
    }
    left = entries_refill(k, w->elements, count);
    return left == 0 ? w->end : ordinal_take(&w->elements[count - left].name);
}

void list_remove_selected(struct collection *k)
{
    struct removal *what = &k->removal;
    struct matches m = {.bounds = {what->start, what->selector}};
    struct window *w = call_alloc(k->call, sizeof *w);
    char room[ORDINAL_SIZE_MAX];
    uint64_t next;

    if (w == NULL) {
        return;
    }
    w->count = w->match_count = w->has_blocks = 0;
    w->end = 0;
    if (entry_get(k, ORDERED, name_of(what->selector, room), &m.value)) {
        window_read(w, k, &m);
    }
    if (w->end == 0 || w->match_count > what->counts[LOW]) { /* only in a damaged list */
        what->counts[LOW] = 0;
        return;
    }
    next = w->match_count == 0 ? w->end : window_filter(w, k, &m);
    what->start = next > what->start ? next : w->end;
    what->counts[LOW] = w->end > what->selector ? 0 : what->counts[LOW] - w->match_count;
    k->count -= w->match_count;
    k->fields[IS_IRREGULAR] = 1;
}

static struct removal removal_of(const struct matches *m, enum end end)
{
    if (m->outer == m->count) {
        return (struct removal){.counts = {end == LOW ? m->count : 0, end == HIGH ? m->count : 0}};
    }
    return (struct removal){
        .counts = {m->count, 0}, .start = m->bounds[LOW], .selector = m->bounds[HIGH]};
}

void cmd_lrem(struct call *c)
{
    struct collection k;
    struct matches m;
    int64_t count;
    enum end end;
    int copies;

    if (!arg_integer(c, 2, &count) || !list_open(c, 1, &k)) {
        return;
    }
    end = count < 0 ? HIGH : LOW;
    m = matches_find(&k, end, c->argv[3], count < 0 ? 0 - (uint64_t)count : (uint64_t)count);
    copies = k.blocks.entries[ORDERED] > k.count / 2 &&
             m.count - m.outer > DISSOLVED_FEW + k.blocks.count[ORDERED] / DISSOLVED_PART;
    if (k.is_spread && m.count == k.count) { /* the cleaner deletes the entries */
        k.count = 0;
        k.is_changed = 1;
        collection_save(&k);
    } else if (removal_postpone(&k, removal_of(&m, end), copies)) {
        collection_save(&k);
    } else if (copies) {
        keep_some(&k, 0, k.count - m.count, &m);
    } else {
        matches_remove(&k, end, &m);
    }
    reply_count(c->out, m.count);
}

/* The gap that `count` elements get between two positions, or 0 if they would be too close. More
 * elements must get wider gaps, so that inserts in one place move only a few on average (Dietz and
 * Sleator, Two Algorithms for Maintaining Order in a List). */
static uint64_t gap_for(uint64_t count, uint64_t from, uint64_t to)
{
    uint64_t gap = (from < to ? to - from : from - to) / (count + 1);

    return gap >= count || gap * gap >= count ? gap : 0;
}

/* Inserts next to the element of a walk, on the side of `end`. Without a gap there, it takes out
 * the following elements until there is room, and puts all of them back with equal gaps. */
static void insert(struct collection *k, const struct walk *pivot, enum end end,
                   struct kvs_slice element)
{
    uint32_t how = KVS_WALK_AFTER | (end == LOW ? KVS_WALK_BACKWARD : 0), count = 1;
    uint64_t at = position_of(pivot), gap = 0;
    struct kvs_buf taken;
    struct walk w;

    buf_init(&taken, k->call->request->db);
    kvs_buf_append(&taken, &element, sizeof element);
    for (int more = walk_from(&w, k, pivot->name, how); more; more = walk_next(&w), count++) {
        k->fields[IS_IRREGULAR] = 1;
        gap = gap_for(count, at, position_of(&w));
        if (gap > 0) {
            break;
        }
        kvs_buf_append(&taken, &w.value, sizeof w.value);
        entry_delete(k, ORDERED, w.name);
        k->count--;
    }
    if (call_check(k->call, taken.failed ? FAILURE_MEMORY : 0)) {
        const struct kvs_slice *elements = (const void *)taken.ptr;

        if (gap == 0) {
            list_push_all(k, end, elements, count);
        }
        for (uint32_t i = 0; gap > 0 && i < count; i++, k->count++) {
            at = end == LOW ? at - gap : at + gap;
            element_put(k, at, elements[i]);
        }
    }
    kvs_buf_fini(&taken);
}

void cmd_linsert(struct call *c)
{
    enum end end = arg_is(c, 2, "before") ? LOW : HIGH;
    struct collection k;
    struct walk w;

    if (!(end == LOW || arg_is(c, 2, "after") || refuse(c, SYNTAX_ERROR)) || !list_open(c, 1, &k)) {
        return;
    }
    for (int more = walk_inward(&w, &k, LOW); more; more = walk_next(&w)) {
        if (kvs_slice_eq(w.value, c->argv[3])) {
            insert(&k, &w, end, c->argv[4]);
            collection_save(&k);
            reply_count(c->out, k.count);
            return;
        }
    }
    reply_int(c->out, k.exists ? -1 : 0);
}

struct search {
    int64_t rank, count, len_max; /* count is -1 if it is not given */
};

static int search_option(struct call *c, uint32_t i, struct search *s)
{
    if (i + 1 < c->argc && arg_is(c, i, "rank")) {
        return arg_integer(c, i + 1, &s->rank) &&
               (s->rank != INT64_MIN || refuse(c, "ERR value is out of range")) &&
               (s->rank != 0 ||
                refuse(c, "ERR RANK can't be zero: use 1 to start from the first match, 2 from the "
                          "second ... or use negative to start from the end of the list"));
    }
    if (i + 1 < c->argc && arg_is(c, i, "count")) {
        return arg_least(c, i + 1, 0, "ERR COUNT can't be negative", &s->count);
    }
    if (i + 1 < c->argc && arg_is(c, i, "maxlen")) {
        return arg_least(c, i + 1, 0, "ERR MAXLEN can't be negative", &s->len_max);
    }
    return refuse(c, SYNTAX_ERROR);
}

void cmd_lpos(struct call *c)
{
    struct search s = {.rank = 1, .count = -1};
    size_t at = c->out->buf->len;
    int64_t skipped, found = 0, n = 0;
    struct collection k;
    struct walk w;

    for (uint32_t i = 3; i < c->argc; i += 2) {
        if (!search_option(c, i, &s)) {
            return;
        }
    }
    if (!list_open(c, 1, &k)) {
        return;
    }
    skipped = s.rank < 0 ? -s.rank : s.rank;
    for (int more = walk_inward(&w, &k, s.rank < 0 ? HIGH : LOW); more;
         more = ++n != s.len_max && walk_next(&w)) {
        if (kvs_slice_eq(w.value, c->argv[2]) && --skipped <= 0) {
            reply_int(c->out, s.rank < 0 ? (int64_t)k.count - 1 - n : n);
            if (++found == s.count || s.count < 0) {
                break;
            }
        }
    }
    if (s.count >= 0) {
        reply_head_at(c->out, at, AS_ARRAY, (uint64_t)found);
    } else if (found == 0) {
        reply_null(c->out);
    }
}
