/* SPDX-License-Identifier: MIT
 *
 * Copies, compares and checks the definitions of search indexes; see move.h.
 *
 * An index that cannot be copied ends the copy, unless --lose allows that.
 * An index of the target is never dropped. With --match, indexes are left alone. */
#include "redis/index_words.h"
#include "redis/move.h"

/* In all vectors of an index. An exact search takes about a tenth of a second for so many. */
#define NUMBERS_ADVISED_MAX UINT64_C(200000000)

#define IS_MISSING "is missing in the copy"
#define IS_OTHER   "has another definition"

/* An index of the source. */
struct visit {
    struct move *move;
    uint32_t from, to; /* databases */
    struct kvs_slice name;
    const char *text; /* the name, for messages */
    struct index_words words;
    void *arg;
};

/* Sends what is in s->one. */
static struct reply command_send(struct side *s, uint32_t db, enum run run)
{
    struct kvs_slice replies;

    if (s->kind == &KVS_SIDE) {
        return side_step_through(s, db, run, kvs_buf_slice(&s->one.bytes));
    }
    replies = side_run(s, db, RUN_READ, &s->one); /* a write would be put into a transaction */
    return reply_next(&replies);
}

static struct reply info_ask(struct side *s, uint32_t db, struct kvs_slice name)
{
    commands_clear(&s->one);
    commands_add(&s->one, "FT.INFO ?", &name);
    return command_send(s, db, RUN_READ);
}

/* Redis has indexes only in database 0, but lists them in every database. */
static int may_have_indexes(struct side *s, uint32_t db)
{
    return db == 0 || s->kind == &KVS_SIDE || s->is_other_kvs ||
           info_value(s->kind->info(s, "server").text, "valkey_version").len > 0;
}

static void database_visit(struct visit *v, void (*visit)(struct visit *v))
{
    struct move *m = v->move;
    struct side *s = m->source;
    struct kvs_buf list;
    struct reply names;

    if (!side_may_have(s, v->from)) {
        return;
    }
    if (s->kind == &KVS_SIDE &&
        reply_says(side_ask(s, v->from, "FT._LIST", NULL), "unknown command")) {
        return; /* its leader may not know the steps of such a command either */
    }
    buf_begin(&list);
    commands_clear(&s->one);
    commands_add(&s->one, "FT._LIST", NULL);
    names = reply_keep(&list, command_send(s, v->from, RUN_READ));
    if (names.type != '*' || names.number <= 0 || !may_have_indexes(s, v->from)) {
        names.text.len = 0;
    }
    while (names.text.len > 0 && is_fine(&m->trouble)) {
        struct reply info;

        v->name = reply_next(&names.text).text;
        v->text = key_text(m->ctl, v->name);
        info = info_ask(s, v->from, v->name);
        if (info.type == '*') {
            index_words_init(&v->words, info);
            visit(v);
            index_words_fini(&v->words);
        } else if (is_fine(&m->trouble)) {
            move_risk(m, NULL, LAPSE_INDEXES,
                      textf(m->ctl, "the index '%s' cannot be read: %s", v->text,
                            key_text(m->ctl, info.text)));
        }
    }
    kvs_buf_fini(&list);
}

static void indexes_visit(struct move *m, void (*visit)(struct visit *v), void *arg)
{
    struct visit v = {.move = m, .arg = arg};

    if (m->pattern != NULL) {
        return;
    }
    for (size_t i = 0; m->has_fixed_routes && i < m->route_count; i++) {
        v.from = m->routes[i].from;
        v.to = m->routes[i].to;
        database_visit(&v, visit);
    }
    if (m->has_fixed_routes) {
        return;
    }
    /* A database may have indexes before it has keys, and so a route. */
    database_visit(&v, visit);
    for (size_t i = 0; i < m->source->database_count; i++) {
        v.from = v.to = m->source->databases[i].number;
        if (v.from != 0) {
            database_visit(&v, visit);
        }
    }
}

/* Returns NULL if the target has the same index. */
static const char *difference_find(struct visit *v)
{
    struct side *target = v->move->target;
    struct index_words other;
    struct reply info;
    int is_same;

    if (!side_may_have(target, v->to)) {
        return IS_MISSING;
    }
    info = info_ask(target, v->to, v->name);
    if (info.type != '*') {
        return IS_MISSING;
    }
    index_words_init(&other, info);
    is_same = kvs_slice_eq(kvs_buf_slice(&other.essential), kvs_buf_slice(&v->words.essential));
    index_words_fini(&other);
    return is_same ? NULL : IS_OTHER;
}

static void index_lose(const struct visit *v, const char *why)
{
    struct move *m = v->move;

    if (is_fine(&m->trouble)) {
        move_risk(
            m, NULL, LAPSE_INDEXES,
            textf(m->ctl, "the index '%s' in database %" PRIu32 " %s", v->text, v->from, why));
    }
}

/* If it has no search, the index is lost. */
static int target_searches(const struct visit *v, const char *act)
{
    struct move *m = v->move;

    if (side_knows(m->target, "FT._LIST")) {
        return 1;
    }
    index_lose(v, textf(m->ctl, "is not %s, because %s lacks FT.CREATE%s", act, m->target->label,
                        m->target->kind == &KVS_SIDE ? ": " SEARCH_PLUGIN_ADVICE : ""));
    return 0;
}

/* ---- copy ------------------------------------------------------------------------------------ */

static void index_create(struct visit *v)
{
    struct move *m = v->move;
    struct side *target = m->target;
    struct reply r;

    target->kind->create(target, v->to);
    commands_clear(&target->one);
    commands_begin(&target->one, 2 + v->words.all.count);
    word_add(&target->one.bytes, kvs_slice_str("FT.CREATE"));
    word_add(&target->one.bytes, v->name);
    kvs_buf_append(&target->one.bytes, v->words.all.bytes.ptr, v->words.all.bytes.len);
    r = command_send(target, v->to, RUN_REPEATABLE);
    if (r.type == '-' && !reply_says(r, "already exists") && !side_is_unavailable(target, r)) {
        index_lose(v, textf(m->ctl, "is not copied, because %s refuses it: %s", target->label,
                            key_text(m->ctl, r.text)));
    }
}

/* Returns whether the target lacks the index, and may take it. */
static int index_is_due(struct visit *v)
{
    struct move *m = v->move;
    const char *difference;

    if (m->target == NULL) {
        index_lose(v, "is not written to the file. Create it again with FT.CREATE");
        return 0;
    }
    if (v->to >= m->target->database_limit || !target_searches(v, "copied")) {
        return 0;
    }
    difference = difference_find(v);
    if (difference == NULL) {
        return 0;
    }
    if (strcmp(difference, IS_MISSING) == 0) {
        return 1;
    }
    index_lose(v, textf(m->ctl,
                        "is not copied, because %s has another one of that name. To "
                        "replace that, send it FT.DROPINDEX, and copy again",
                        m->target->label));
    return 0;
}

static void index_foresee(struct visit *v)
{
    (void)index_is_due(v); /* it sets the trouble */
}

void indexes_foresee(struct move *m)
{
    if (!move_allows(m, LAPSE_INDEXES)) {
        indexes_visit(m, index_foresee, NULL);
    }
}

static void index_copy(struct visit *v)
{
    if (index_is_due(v)) {
        index_create(v);
    }
}

void indexes_copy(struct move *m)
{
    indexes_visit(m, index_copy, NULL);
}

/* ---- verify ---------------------------------------------------------------------------------- */

struct listener {
    void (*differs)(void *arg, uint32_t db, const char *name, const char *how);
    void *arg;
};

static void index_compare(struct visit *v)
{
    const struct listener *listener = v->arg;
    const char *difference;

    if (!target_searches(v, "compared")) {
        return;
    }
    difference = difference_find(v);
    if (difference != NULL && is_fine(&v->move->trouble)) {
        listener->differs(listener->arg, v->from, v->text, difference);
    }
}

void indexes_compare(struct move *m,
                     void (*differs)(void *arg, uint32_t db, const char *name, const char *how),
                     void *arg)
{
    indexes_visit(m, index_compare, &(struct listener){differs, arg});
}

/* ---- check ----------------------------------------------------------------------------------- */

struct findings {
    json_t *notes;
    size_t index_count;
};

static void index_check(struct visit *v)
{
    const struct index_words *w = &v->words;
    struct findings *findings = v->arg;
    struct ctl *ctl = v->move->ctl;
    const char *text = NULL;

    findings->index_count++;
    if (w->unsupported.len > 0) {
        text = textf(ctl, "the index '%s' cannot be copied, because kvs does not support %s",
                     v->text, key_text(ctl, w->unsupported));
    } else if (w->dimensions > 0 && w->document_count > NUMBERS_ADVISED_MAX / w->dimensions) {
        text =
            textf(ctl,
                  "the index '%s' has %s vectors of %" PRIu64 " numbers. Vector search in kvs is "
                  "exact, so a query without a filter has to read all of them",
                  v->text, number_text(ctl, w->document_count), w->dimensions);
    }
    if (text != NULL) {
        (void)json_array_append_new(findings->notes, json_string(shown(ctl, text)));
    }
}

size_t indexes_check(struct move *m, json_t *notes)
{
    struct findings findings = {.notes = notes};

    indexes_visit(m, index_check, &findings);
    return findings.index_count;
}
