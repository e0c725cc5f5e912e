/* SPDX-License-Identifier: MIT
 *
 * kvsctl redis verify: compares the keys of both sides by digests; see move.h. A key that differs
 * is compared again a little later, because it may have expired, or a copy may be following. */
#include "redis/move.h"

#define DEADLINE_SLACK_MS 2000u
#define SUSPECTS_MAX      10000u      /* further keys that differ get no second look */
#define TTL_SLACK_MS      200u        /* of a server that cannot give a deadline itself */
#define SAMPLE_COUNT      10000u      /* keys of each database */
#define SAMPLE_BYTES      (32u << 20) /* of large keys; others are compared by their sizes */
#define SHOWN_MAX         20u
#define HLL_HEADER_SIZE   16u

struct digest {
    uint64_t expires_ms, size, value, groups;
    /* Of the fields that expire: their first deadline, the sum of their digests, and that of each
     * digest times its deadline. Clocks may differ, but the distances between deadlines do not. */
    uint64_t first_ms, timed, weighted;
    uint64_t document; /* of a text that may be compared as JSON, and is valid; otherwise 0 */
    enum kind kind;
    int is_outline;
};

struct comparison;

struct digester {
    struct sink sink; /* must be first */
    const struct comparison *comparison;
    struct digest *at;
    const struct digest *original; /* of the same key in the source; NULL while that is read */
    struct key key;
    struct kvs_buf ids; /* of the entries of that stream, in their order */
    uint64_t group;     /* digest of its name */
};

struct comparison {
    struct move *move;
    int is_sample; /* what --lose allows is no difference, and groups are left out */
    int is_glance; /* differences are only counted, and get no second look */
    uint64_t left; /* keys that may still be compared */
    uint64_t compared, different;
    struct commands suspects; /* database and name of each */
    int is_final;
    int is_of_merge; /* the target is no copy yet, and the source may be a file */
    int has_evicted; /* the source, during a sample */
    json_t *shown;
};

/* ---- digests --------------------------------------------------------------------------------- */

static void on_begin(struct sink *s, const struct key *key)
{
    struct digester *d = (struct digester *)s;

    *d->at = (struct digest){.kind = key->kind,
                             .expires_ms = key->expires_ms,
                             .size = key->size,
                             .is_outline = key->is_outline};
    d->key = *key;
    kvs_buf_clear(&d->ids);
}

static int has_entry(const struct digester *d, struct id id)
{
    return d->ids.len > 0 &&
           bsearch(&id, d->ids.ptr, d->ids.len / sizeof id, sizeof id, id_compare) != NULL;
}

/* PFCOUNT stores its result in the second half of the header, although it counts as a read. */
static int is_hyperloglog(const struct key *key, struct kvs_slice value)
{
    return key->kind == KIND_STRING && !is_long_string(key) && value.len > HLL_HEADER_SIZE &&
           (memcmp(value.ptr, "HYLL\0\0\0", HLL_HEADER_SIZE / 2) == 0 ||
            memcmp(value.ptr, "HYLL\1\0\0", HLL_HEADER_SIZE / 2) == 0);
}

static void on_lose(struct sink *s, enum loss loss);

static void deadline_add(struct digester *d, struct kvs_slice field, uint64_t ms)
{
    uint64_t weight = digest_of(0, &field, 1) | 1;
    struct digest *at = d->at;

    if (move_lacks(d->comparison->move, LOSS_FIELD_DEADLINES)) {
        if (at->first_ms == 0) {
            on_lose(&d->sink, LOSS_FIELD_DEADLINES);
        }
        weight = 0;
    }
    at->first_ms = at->first_ms == 0 || ms < at->first_ms ? ms : at->first_ms;
    at->timed += weight;
    at->weighted += weight * ms;
}

static int may_be_document(const struct digester *d)
{
    return d->key.kind == KIND_DOCUMENT ||
           (d->key.kind == KIND_STRING && !is_long_string(&d->key) &&
            (d->original != NULL ? d->original->document != 0
                                 : move_matches_as_json(d->comparison->move, d->key.name)));
}

/* Where the order is not defined, digests are added up. */
static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct digester *d = (struct digester *)s;
    struct digest *at = d->at;
    struct document document;

    if (may_be_document(d) && document_inspect(words[0], &document)) {
        at->document = document.digest;
        move_see_document(d->comparison->move, &d->key);
    } else if (at->kind == KIND_STRING && d->original == NULL) {
        move_see_string(d->comparison->move, &d->key, words[0]);
    }
    if (part == PART_MEMBER && at->kind == KIND_STREAM && !d->comparison->is_sample) {
        struct id id = id_of(words[0]);

        kvs_buf_append(&d->ids, &id, sizeof id);
    }
    if (has_field_deadline(&d->key, count)) {
        deadline_add(d, words[0], number_of(words[--count]));
    }
    if (part == PART_RESET) {
        at->value = at->first_ms = at->timed = at->weighted = 0;
    } else if (part == PART_GROUP) {
        at->groups += d->group = digest_of(0, words, 2);
    } else if (part == PART_CONSUMER) {
        at->groups += digest_of(d->group, words, 1);
    } else if (part == PART_PENDING) { /* no copy can make a deleted entry pending */
        at->groups += has_entry(d, id_of(words[0]))
                          ? digest_of(d->group, WORDS(words[0], words[2], words[3]), 3)
                          : 0;
    } else if (at->kind == KIND_ZSET) {
        double score = score_of(words[0]) + 0.0; /* -0 is 0 */

        at->value +=
            digest_of(0, WORDS(kvs_slice((const char *)&score, sizeof score), words[1]), 2);
    } else if (at->kind == KIND_SET || at->kind == KIND_HASH) {
        at->value += digest_of(0, words, count);
    } else if (is_hyperloglog(&d->key, words[0])) {
        at->value = digest_of(
            0,
            WORDS(kvs_slice(words[0].ptr, HLL_HEADER_SIZE / 2),
                  kvs_slice(words[0].ptr + HLL_HEADER_SIZE, words[0].len - HLL_HEADER_SIZE)),
            2);
    } else {
        at->value = digest_of(at->value, words, part == PART_LAST_ID ? 1 : count);
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    const struct digester *d = (struct digester *)s;

    if (!d->comparison->is_sample && !d->comparison->is_final) {
        move_lose(d->comparison->move, &d->key, loss);
    }
}

static int on_end(struct sink *s)
{
    struct digester *d = (struct digester *)s;

    d->at++;
    d->original = d->original == NULL ? NULL : d->original + 1;
    return 1;
}

static void read_digests(const struct comparison *c, struct side *s, uint32_t db,
                         const struct kvs_slice *names, size_t count,
                         const struct digest *originals, struct digest *ret)
{
    struct digester d = {.sink = {on_begin, on_part, on_lose, on_end},
                         .comparison = c,
                         .at = ret,
                         .original = originals};

    memset(ret, 0, count * sizeof *ret);
    buf_begin(&d.ids);
    read_keys(c->move, s, db, names, count, &d.sink);
    kvs_buf_fini(&d.ids);
}

/* ---- comparing ------------------------------------------------------------------------------- */

static uint64_t distance(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

static int deadlines_differ(const struct digest *a, const struct digest *b, uint64_t slack_ms)
{
    return a->timed != b->timed ||
           (a->timed != 0 && distance(a->first_ms, b->first_ms) > slack_ms) ||
           a->weighted - a->timed * a->first_ms != b->weighted - b->timed * b->first_ms;
}

static enum kind kind_in_kvs(const struct digest *d)
{
    return d->kind == KIND_DOCUMENT ? KIND_STRING : d->kind;
}

static int values_differ(const struct digest *a, const struct digest *b)
{
    if (a->document != 0 && b->document != 0) {
        return a->document != b->document;
    }
    return a->is_outline || b->is_outline ? a->size != b->size : a->value != b->value;
}

/* Returns what differs, or NULL. */
static const char *difference(const struct comparison *c, const struct digest *a,
                              const struct digest *b)
{
    const struct move *m = c->move;
    uint64_t slack_ms = DEADLINE_SLACK_MS;

    if (c->is_glance) {
        slack_ms = m->source->is_version_7 && m->target->is_version_7 ? 0 : TTL_SLACK_MS;
    }
    if (c->is_glance && a->kind == KIND_NONE && b->expires_ms != 0 &&
        b->expires_ms < now_ms() + (uint64_t)m->target->clock_ms + DEADLINE_SLACK_MS) {
        return NULL; /* it has expired */
    }
    if (kind_in_kvs(a) != kind_in_kvs(b)) {
        int may_be_lost = (a->kind == KIND_NONE && c->has_evicted) ||
                          (b->kind == KIND_NONE && c->is_sample &&
                           m->tally.losses[LOSS_MODULES] + m->tally.losses[LOSS_LARGE] > 0);

        return may_be_lost            ? NULL
               : a->kind == KIND_NONE ? "is only in the copy"
               : b->kind == KIND_NONE ? "is missing in the copy"
                                      : "has another type";
    }
    if (!c->is_sample && !c->is_of_merge && !m->source->is_other_kvs && a->kind == KIND_STRING &&
        a->document != 0) {
        return "is only a string, although --as-json names it";
    }
    if (values_differ(a, b)) {
        return "has another value";
    }
    /* Scripts read these texts in the JSON output, so they keep their released words. */
    if (a->kind != KIND_NONE && distance(a->expires_ms, b->expires_ms) > slack_ms) {
        return "has another deadline";
    }
    if (!a->is_outline && !b->is_outline && deadlines_differ(a, b, slack_ms)) {
        return "has other deadlines of fields";
    }
    return a->groups != b->groups && !c->is_sample ? "has other consumer groups" : NULL;
}

static void report(struct comparison *c, const struct key *key, const char *what)
{
    struct ctl *ctl = c->move->ctl;
    struct kvs_buf b;

    if (c->different++ >= SHOWN_MAX && !option_set(ctl, "all")) {
        return;
    }
    if (c->shown != NULL) {
        (void)json_array_append_new(c->shown,
                                    json_pack("{s:I, s:s, s:s}", "database", (json_int_t)key->db,
                                              "key", key_text(ctl, key->name), "difference", what));
        return;
    }
    buf_begin(&b);
    key_describe(&b, key);
    live(ctl, "");
    (void)fprintf(c->is_sample ? stderr : stdout, "%.*s %s\n", (int)b.len, b.ptr, what);
    kvs_buf_fini(&b);
}

static void index_report(void *comparison, uint32_t db, const char *name, const char *how)
{
    struct comparison *c = comparison;

    c->different++;
    if (c->shown != NULL) {
        (void)json_array_append_new(c->shown,
                                    json_pack("{s:I, s:s, s:s}", "database", (json_int_t)db,
                                              "index", name, "difference", how));
        return;
    }
    live(c->move->ctl, "");
    (void)printf("index '%s' in database %" PRIu32 " %s\n", name, db, how);
}

static void compare(void *comparison, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct comparison *c = comparison;
    struct move *m = c->move;
    struct digest a[NAMES_MAX], b[NAMES_MAX];
    const struct route *route = move_route(m, db);
    char text[ID_SIZE];

    read_digests(c, m->source, db, names, count, NULL, a);
    read_digests(c, m->target, route == NULL ? db : route->to, names, count, a, b);
    c->has_evicted = c->has_evicted || (c->is_sample && move_has_evicted(m));
    for (size_t i = 0; i < count && is_fine(&m->trouble); i++) {
        const char *what = difference(c, &a[i], &b[i]);

        if (c->is_glance) {
            c->different += what != NULL;
        } else if (what != NULL && !c->is_final && c->suspects.count < SUSPECTS_MAX) {
            commands_add(&c->suspects, "? ?", WORDS(number_word(db, text), names[i]));
        } else if (what != NULL) {
            report(c, &(struct key){.db = db, .name = names[i]}, what);
        }
    }
    if (!c->is_final) {
        m->progress.done = c->compared += count;
        c->left -= c->left < count ? c->left : count;
        m->has_enough = c->left == 0;
        progress_show(m->ctl, &m->progress);
    }
}

static void compare_suspects(struct comparison *c)
{
    struct kvs_slice rest = kvs_buf_slice(&c->suspects.bytes), names[NAMES_MAX];
    size_t count = 0;
    uint32_t db = 0;

    c->is_final = 1;
    pause_ms(rest.len > 0 && is_fine(&c->move->trouble) ? DEADLINE_SLACK_MS : 0);
    while (rest.len > 0) {
        struct reply suspect = reply_next(&rest);
        uint32_t next_db = (uint32_t)number_of(reply_at(suspect, 0).text);

        if (count == NAMES_MAX || (count > 0 && next_db != db)) {
            compare(c, db, names, count);
            count = 0;
        }
        db = next_db;
        names[count++] = reply_at(suspect, 1).text;
    }
    if (count > 0) {
        compare(c, db, names, count);
    }
}

/* Whether the numbers of keys prove a difference, which a sample could miss. */
static int counts_differ(const struct move *m, const struct route *route)
{
    static const struct database EMPTY = {0};
    const struct database *a = side_database(m->source, route->from),
                          *b = side_database(m->target, route->to);
    uint64_t slack;

    a = a != NULL ? a : &EMPTY;
    b = b != NULL ? b : &EMPTY;
    slack = a->expiring_count + b->expiring_count + m->tally.losses[LOSS_MODULES] +
            m->tally.losses[LOSS_LARGE];
    return m->pattern == NULL &&
           (a->key_count > b->key_count + slack || b->key_count > a->key_count + slack);
}

static void compare_all(struct comparison *c, uint64_t max)
{
    struct move *m = c->move;
    int has_other_keys = m->source->is_cluster_node || option_set(m->ctl, "merge");

    buf_begin(&c->suspects.bytes);
    move_progress(m, "comparing");
    for (size_t i = 0; i < m->route_count; i++) {
        if (c->is_sample && m->routes[i].to >= m->target->database_limit) {
            continue;
        }
        c->left = !c->is_glance && counts_differ(m, &m->routes[i]) ? UINT64_MAX : max;
        read_names(m, m->source, m->routes[i].from, compare, c);
        if (!m->has_enough && !has_other_keys) {
            read_extra_names(m, &m->routes[i], compare, c);
        }
        m->has_enough = 0;
    }
    compare_suspects(c);
    m->progress.subject = NULL;
    kvs_buf_fini(&c->suspects.bytes);
}

static void compare_sample(struct comparison *c)
{
    struct move *m = c->move;

    side_list_databases(m->source);
    side_list_databases(m->target);
    m->source->inspect_bytes_left = m->target->inspect_bytes_left = SAMPLE_BYTES;
    compare_all(c, SAMPLE_COUNT);
    m->source->inspect_bytes_left = m->target->inspect_bytes_left = UINT64_MAX;
}

uint64_t verify_sample(struct move *m, uint64_t *ret_compared)
{
    struct comparison c = {.move = m, .is_sample = 1};

    compare_sample(&c);
    *ret_compared = c.compared;
    return c.different;
}

uint64_t verify_sample_us(struct move *m)
{
    uint64_t begin_us = mono_us();

    compare_sample(&(struct comparison){.move = m, .is_sample = 1, .is_glance = 1});
    return mono_us() - begin_us;
}

int verify_keys_differ(struct move *m, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct comparison c = {.move = m, .is_sample = 1, .is_glance = 1, .is_final = 1};

    compare(&c, db, names, count);
    return c.different > 0;
}

int verify_any_differs(struct move *m)
{
    struct comparison c = {.move = m, .is_sample = 1, .is_glance = 1};

    compare_all(&c, UINT64_MAX);
    return c.different > 0;
}

/* ---- before a merge -------------------------------------------------------------------------- */

struct conflicts {
    struct digester digester; /* must be first; for the keys of a file */
    struct comparison comparison;
    struct digest originals[NAMES_MAX];
    struct commands names; /* of those digests */
    uint32_t db;           /* of the target */
    const char *example;
};

static void conflicts_count(struct conflicts *all, const struct kvs_slice *names, size_t count)
{
    struct comparison *c = &all->comparison;
    struct move *m = c->move;
    struct digest rivals[NAMES_MAX];

    read_digests(c, m->target, all->db, names, count, all->originals, rivals);
    for (size_t i = 0; i < count && is_fine(&m->trouble); i++) {
        const char *what = difference(c, &all->originals[i], &rivals[i]);

        if (what == NULL || all->originals[i].kind == KIND_NONE || rivals[i].kind == KIND_NONE) {
            continue;
        }
        if (c->different++ == 0) {
            all->example = textf(m->ctl, "'%.200s' in database %" PRIu32 ", which %s there",
                                 key_text(m->ctl, names[i]), all->db, what);
        }
    }
}

static void conflicts_flush(struct conflicts *all)
{
    struct kvs_slice rest = kvs_buf_slice(&all->names.bytes), names[NAMES_MAX];
    struct move *m = all->comparison.move;
    const int has_begun = m->has_begun;
    size_t count = 0;

    while (rest.len > 0) {
        names[count++] = reply_at(reply_next(&rest), 0).text;
    }
    m->has_begun = 0; /* reading the target must not take back the key in the gate */
    if (count > 0) {
        conflicts_count(all, names, count);
    }
    m->has_begun = has_begun;
    commands_clear(&all->names);
    all->digester.at = all->originals;
}

static void on_file_key(struct sink *s, const struct key *key)
{
    struct conflicts *all = (struct conflicts *)s;

    if (all->names.count == NAMES_MAX || key->db != all->db) {
        conflicts_flush(all);
    }
    all->db = key->db;
    commands_add(&all->names, "?", &key->name);
    on_begin(s, key);
}

struct sink *conflicts_new(struct move *m)
{
    struct conflicts *all = kvs_arena_calloc(&m->ctl->arena, sizeof *all);

    all->comparison = (struct comparison){.move = m, .is_final = 1, .is_of_merge = 1};
    all->digester = (struct digester){.sink = {on_file_key, on_part, on_lose, on_end},
                                      .comparison = &all->comparison,
                                      .at = all->originals};
    buf_begin(&all->digester.ids);
    buf_begin(&all->names.bytes);
    return &all->digester.sink;
}

void conflicts_look_up(struct sink *s, const struct route *route, const struct kvs_slice *names,
                       size_t count)
{
    struct conflicts *all = (struct conflicts *)s;
    struct comparison *c = &all->comparison;

    all->db = route->to;
    read_digests(c, c->move->source, route->from, names, count, NULL, all->originals);
    conflicts_count(all, names, count);
}

uint64_t conflicts_end(struct sink *take_sink, const char **ret_example)
{
    struct conflicts *all = (struct conflicts *)take_sink;

    conflicts_flush(all);
    kvs_buf_fini(&all->digester.ids);
    kvs_buf_fini(&all->names.bytes);
    *ret_example = all->example;
    return all->comparison.different;
}

/* ---- the command ----------------------------------------------------------------------------- */

enum outcome verify_run(struct ctl *ctl)
{
    struct move *m = move_open(ctl, ctl->line.words[0][0] == '\0' ? "?" : ctl->line.words[0], "");
    struct comparison c = {.move = m, .shown = for_people(ctl) ? NULL : json_array()};
    enum outcome how;

    move_check_link(m, 1);
    m->is_survey = 1;
    for (size_t i = 0;
         !m->has_fixed_routes && !m->source->is_cluster_node && i < m->target->database_count;
         i++) {
        m->source->kind->try_database(m->source, m->target->databases[i].number);
        (void)move_route(m, m->target->databases[i].number);
    }
    move_probe(m);
    if (!m->source->is_other_kvs && side_has_json(m->source)) {
        m->string_note = "holds JSON, but as a plain string. After a copy with --to, name the keys "
                         "that must be JSON with --as-json";
    }
    compare_all(&c, UINT64_MAX);
    indexes_compare(m, index_report, &c);
    move_note_unused_patterns(m);
    m->is_survey = 0;
    move_check_link(m, 1);
    how = move_close(m);
    if (how == DONE && !for_people(ctl)) {
        put_new(ctl,
                json_pack("{s:I, s:I, s:O}", "compared", (json_int_t)c.compared, "different",
                          (json_int_t)c.different, "keys", c.shown),
                "different");
    } else if (how == DONE && c.different == 0) {
        tell(ctl, "compared %s: %s and kvs agree", plural(ctl, c.compared, "key", "keys"),
             m->source->label);
    } else if (how == DONE) {
        tell(ctl, "compared %s: %s%s", plural(ctl, c.compared, "key", "keys"),
             plural(ctl, c.different, "differs", "differ"),
             c.different > SHOWN_MAX && !option_set(ctl, "all") ? "; --all lists them" : "");
    }
    json_decref(c.shown);
    return how == DONE && c.different > 0 ? TROUBLE : how;
}
