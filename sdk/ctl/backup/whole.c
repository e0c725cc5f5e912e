/* SPDX-License-Identifier: MIT
 *
 * Decides which tables a restore of all tables takes from an archive; see archived.h. It may leave
 * out a table that did not exist at the moment. If it has to leave out any other, it fails. */
#include "backup/archived.h"

/* The series of one table in one cluster, among others of that name. */
struct candidate {
    const char *table, *cluster;
    const struct range *best; /* the one that has the moment, or NULL */
};

static int is_of(const struct range *r, const struct candidate *c)
{
    return strcmp(r->series.table, c->table) == 0 && strcmp(r->series.cluster, c->cluster) == 0 &&
           !range_is_void(r);
}

/* ---- one table ------------------------------------------------------------------------------- */

enum fate { FATE_RESTORED, FATE_ABSENT, FATE_MISSING };

/* The latest series that has not ended. NULL: the table was deleted or renamed. */
static const struct range *find_live(const struct archive *a, const struct candidate *c)
{
    const struct range *live = NULL;

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (is_of(r, c) && r->ended_ms == 0 &&
            strcmp(range_successor(a, r)->series.table, c->table) == 0 &&
            (live == NULL || r->until_ms > live->until_ms ||
             (r->until_ms == live->until_ms && series_is_later(&r->series, &live->series)))) {
            live = r;
        }
    }
    return live;
}

/* A split or a gap begins another series, which may have no backup yet. */
static enum fate fate_at_last(struct archive *a, const struct candidate *c)
{
    const struct range *live = find_live(a, c), *best = c->best;

    if (live == NULL || best == NULL) {
        return live == NULL ? FATE_ABSENT : FATE_MISSING;
    }
    if (live == best || range_is_wanted(a, best)) {
        return FATE_RESTORED;
    }
    if (live->series.table_id != best->series.table_id &&
        !series_precedes(&best->series, &live->series, range_definition(a, live))) {
        return FATE_MISSING; /* `best` is of a deleted table with the same name */
    }
    return FATE_RESTORED;
}

static void note_missing(struct archive *a, const char *table, const char *why)
{
    if (a->unread.code != 0) {
        return; /* it may be there after all */
    }
    ctl_warn(a->ctl, textf(a->ctl, "%s is left out: %s", table, why));
    (void)json_object_set_new(a->missing, table, json_null());
}

static void judge(struct archive *a, const struct candidate *c, uint64_t at_ms, json_t *tables)
{
    enum fate fate = c->best != NULL ? FATE_RESTORED : FATE_ABSENT;
    const struct range *r = a->ranges;

    fate = at_ms == LATEST ? fate_at_last(a, c) : fate;
    while (r < a->ranges + a->count &&
           (strcmp(r->series.table, c->table) != 0 || range_is_void(r))) {
        r++;
    }
    if (fate == FATE_RESTORED) {
        (void)json_array_append_new(tables, json_pack("{s:s}", "name", c->table));
    } else if (fate == FATE_MISSING) {
        note_missing(a, c->table,
                     c->best != NULL ? "it was created again, and has no complete backup yet"
                                     : ranges_text(a, c->table));
    } else if (r < a->ranges + a->count && json_object_get(a->missing, c->table) == NULL) {
        ctl_warn(a->ctl, textf(a->ctl, "%s is left out, because %s: %s", c->table,
                               at_ms == LATEST ? "it was deleted or renamed"
                                               : "no table had this name at that time",
                               ranges_text(a, c->table)));
    }
}

/* ---- tables that lack the moment ------------------------------------------------------------- */

/* The candidates of the cluster that is restored. */
struct choice {
    const struct candidate *all; /* [count] */
    size_t count;
    uint64_t at_ms;
};

static int is_same_table(struct archive *a, const struct range *one, const struct range *other)
{
    const struct range *later = series_is_later(&one->series, &other->series) ? one : other;
    const struct range *earlier = later == one ? other : one;

    return series_precedes(&earlier->series, &later->series, range_definition(a, later));
}

/* Whether the table of a series is restored, under any name. The first loop reads no files. */
static int is_restored(struct archive *a, const struct choice *choice, const struct range *r)
{
    const struct candidate *end = choice->all + choice->count;

    for (const struct candidate *c = choice->all; c < end; c++) {
        if (c->best != NULL && c->best->series.table_id == r->series.table_id) {
            return 1;
        }
    }
    for (const struct candidate *c = choice->all; c < end; c++) {
        if (c->best != NULL && is_same_table(a, c->best, r)) {
            return 1;
        }
    }
    return 0;
}

/* Whether a table that is restored is known to have had the name. */
static int is_taken(const struct choice *choice, const char *name)
{
    for (const struct candidate *c = choice->all; c < choice->all + choice->count; c++) {
        if (c->best != NULL && strcmp(c->table, name) == 0 &&
            archive_knows_name(c->best->chain.definition, choice->at_ms)) {
            return 1;
        }
    }
    return 0;
}

/* Whether the table of a series existed at the moment; in doubt, it did. */
static int has_existed(struct archive *a, const struct range *r, uint64_t at_ms)
{
    return range_has_moment(r, at_ms) ||
           ((at_ms <= r->until_ms || r->ended_ms == 0 || at_ms < r->ended_ms) &&
            u_of(range_definition(a, r), "created_at") <= at_ms);
}

/* Says which moments the archive has of a table, which may have got another name since. */
static const char *moments_text(const struct archive *a, const char *name, const struct range *last)
{
    const char *text = ranges_text(a, last->series.table);

    return strcmp(name, last->series.table) == 0
               ? text
               : textf(a->ctl, "it was renamed to %s later, and %s", last->series.table, text);
}

/* Notes the table of a series as missing if it existed at the moment, but is not restored. This
 * goes by the table and not by its name, which the archive may never have seen. */
static void check_restored(struct archive *a, const struct choice *choice, const struct range *r)
{
    const struct range *last = range_successor(a, r);
    const json_t *definition;
    const char *name;

    if (!has_existed(a, r, choice->at_ms) || is_restored(a, choice, r)) {
        return;
    }
    definition = range_definition(a, last);
    name = definition == NULL ? r->series.table : archive_name_at(definition, choice->at_ms);
    if (range_has_moment(r, choice->at_ms) || !archive_knows_name(definition, choice->at_ms)) {
        name = last->series.table;
    } else if (is_taken(choice, name)) {
        return; /* it was deleted, and another table has got its name */
    }
    if (json_object_get(a->missing, name) == NULL) {
        note_missing(a, name,
                     range_has_moment(r, choice->at_ms)
                         ? "the archive cannot tell its name at that time"
                         : moments_text(a, name, last));
    }
}

/* ---- all tables ------------------------------------------------------------------------------ */

/* Whether the archive has this series, or a later one of a table with its name. */
static int is_accounted_for(const struct archive *a, const struct series *s)
{
    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (is_of(r, &(struct candidate){s->table, s->cluster, NULL}) &&
            !series_is_later(s, &r->series)) {
            return 1;
        }
    }
    return 0;
}

/* Finds the tables that the file of a cluster still promises, but of which no file is left. */
static void find_lost(struct archive *a, const char *cluster, const json_t *tables)
{
    json_t *all = json_object_get(json_object_get(a->progress, cluster), "series"), *progress;
    const char *name;
    struct series s;

    json_object_foreach(all, name, progress)
    {
        if (has(progress, "ended") || !series_parse(name, &s) || is_accounted_for(a, &s)) {
            continue;
        }
        if (find_in(tables, "name", s.table) == NULL) { /* otherwise see range_shortfall */
            note_missing(a, s.table, textf(a->ctl, "'" ARCHIVE_TABLES "/%s' is missing", name));
        }
    }
}

static void add_name(json_t *tables, const char *name)
{
    if (find_in(tables, "name", name) == NULL) {
        (void)json_array_append_new(tables, json_pack("{s:s}", "name", name));
    }
}

/* Whether the command names tables, and all are in the list. */
static int are_listed(struct ctl *ctl, const json_t *tables)
{
    for (size_t i = 1; i < ctl->line.word_count; i++) {
        const char *word = ctl->line.words[i];

        if (find_in(tables, "name", textf(ctl, "%.*s", (int)strcspn(word, "="), word)) == NULL) {
            return 0;
        }
    }
    return ctl->line.word_count > 1;
}

const json_t *archive_names(struct archive *a, uint64_t at_ms)
{
    json_t *tables = json_array();

    (void)json_array_append_new(a->ctl->documents, tables);
    for (size_t i = 0; i < a->count; i++) {
        add_name(tables, a->ranges[i].series.table);
    }
    if (at_ms == LATEST || are_listed(a->ctl, tables)) {
        return tables;
    }
    if (ranges_survey(a) != DONE) {
        return NULL;
    }
    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (range_has_moment(r, at_ms)) {
            add_name(tables, range_name_at(r, at_ms));
        }
    }
    return tables;
}

/* Finds the series with the moment for each candidate, and the one cluster that they are of.
 * *ret_cluster is "" if no table has the moment. */
static enum outcome find_all(struct archive *a, struct candidate *all, size_t count, uint64_t at_ms,
                             const char **ret_cluster)
{
    const struct range *first = NULL, *any = NULL;

    for (struct candidate *c = all; c < all + count; c++) {
        if (range_find(a, c->table, at_ms, &c->best) != DONE) {
            return a->ctl->outcome;
        }
        any = c->best != NULL ? c->best : any;
        if (c->best == NULL) {
            continue;
        }
        c->cluster = c->best->series.cluster;
        if (at_ms == LATEST && find_live(a, c) == NULL) {
            continue;
        }
        first = first != NULL ? first : c->best;
        if (strcmp(first->series.cluster, c->cluster) != 0) {
            return clusters_offer(a);
        }
    }
    first = first != NULL ? first : any;
    *ret_cluster = first == NULL ? "" : first->series.cluster;
    return DONE;
}

const json_t *whole_tables(struct archive *a, uint64_t at_ms)
{
    struct ctl *ctl = a->ctl;
    const json_t *names = archive_names(a, at_ms);
    size_t count = json_array_size(names);
    struct candidate *all = kvs_arena_alloc(&ctl->arena, (count + 1) * sizeof *all);
    json_t *tables = json_array();
    const char *cluster = "";

    (void)json_array_append_new(ctl->documents, tables);
    for (size_t i = 0; i < count; i++) {
        all[i] = (struct candidate){.table = s_of(json_array_get(names, i), "name")};
    }
    if (names == NULL || find_all(a, all, count, at_ms, &cluster) != DONE) {
        return NULL;
    }
    for (struct candidate *c = all; c < all + count; c++) {
        c->best = c->best != NULL && strcmp(c->best->series.cluster, cluster) == 0 ? c->best : NULL;
        c->cluster = cluster;
    }
    for (const struct range *r = a->ranges; at_ms != LATEST && r < a->ranges + a->count; r++) {
        if (strcmp(r->series.cluster, cluster) == 0 && !range_is_void(r)) {
            check_restored(a, &(struct choice){all, count, at_ms}, r);
        }
    }
    for (const struct candidate *c = all; c < all + count; c++) {
        judge(a, c, at_ms, tables);
    }
    if (a->unread.code != 0) {
        (void)archive_fail(a, a->unread.code, &a->unread);
        return NULL;
    }
    if (json_array_size(tables) == 0) {
        (void)fail(ctl, REFUSED, "%s has no table that can be restored%s%s", a->where,
                   at_ms == LATEST ? "" : " to ", at_ms == LATEST ? "" : moment_text(ctl, at_ms));
        return NULL;
    }
    find_lost(a, cluster, tables);
    return tables;
}

static const char *status_command(const struct archive *a)
{
    static const struct option_row ACCESS[] = {OPTIONS_KEYS, OPTIONS_S3};
    const char *text = textf(a->ctl, "kvsctl archive status %s", quoted(a->ctl, a->where));

    for (const struct option_row *o = ACCESS; o < ACCESS + KVS_ARRAY_COUNT(ACCESS); o++) {
        if (option_set(a->ctl, o->name)) {
            text = textf(a->ctl, "%s --%s %s", text, o->name,
                         quoted(a->ctl, option_text(a->ctl, o->name)));
        }
    }
    return text;
}

enum outcome whole_conclude(struct archive *a)
{
    struct ctl *ctl = a->ctl;
    const char *names = NULL, *name;
    json_t *unused;

    json_object_foreach(a->missing, name, unused)
    {
        names = names == NULL ? name : textf(ctl, "%s, %s", names, name);
    }
    if (names == NULL) {
        return DONE;
    }
    (void)ctl_lose(
        ctl, NULL,
        "the restore is incomplete: %s cannot be restored, unlike the other tables. Look for "
        "another point in time, and restore %s by name:",
        names, json_object_size(a->missing) == 1 ? "it" : "them");
    return advise(ctl, "%s", status_command(a));
}
