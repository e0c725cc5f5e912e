/* SPDX-License-Identifier: MIT
 *
 * What a turn leaves for the report: the moments that can be restored, and what is wrong. */
#include "backup.h"

#define DELETED_MAX 100u /* tables in a report */

static int has_namesake(const struct archiver *a, const struct table *t)
{
    const char *name;
    json_t *unused;
    struct series s;

    json_object_foreach(a->progress, name, unused)
    {
        if (series_parse(name, &s) && series_is_namesake(&s, &t->series, t->definition)) {
            return 1;
        }
    }
    return 0;
}

uint64_t first_moment(const struct archiver *a, const struct table *t)
{
    uint64_t from_ms = t->oldest.finished_ms, renamed_ms = archive_renamed_at(t->definition);

    return from_ms != 0 && from_ms < renamed_ms && has_namesake(a, t) ? renamed_ms : from_ms;
}

static json_t *if_known(uint64_t number)
{
    return number == 0 ? NULL : json_integer((json_int_t)number);
}

static json_t *table_status(const struct archiver *a, const struct table *t)
{
    int fails = a->outcome.error.code != 0 &&
                (a->store == NULL || !t->is_loaded || (t->copy.has_failed && !t->copy.is_waiting));
    json_t *o =
        json_pack("{s:s, s:o*, s:o*}", "name", t->series.table, "failing",
                  fails ? json_true() : NULL, "shares_transactions_with", shares_names(a, t));
    uint64_t from_ms = first_moment(a, t);

    if (from_ms != 0 && from_ms <= t->saved_ms) {
        (void)json_object_set_new(o, "from", json_integer((json_int_t)from_ms));
        (void)json_object_set_new(o, "until", json_integer((json_int_t)t->saved_ms));
        (void)json_object_set_new(o, "backup_at", json_integer((json_int_t)t->newest.finished_ms));
        (void)json_object_update_new(
            o, json_pack(
                   "{s:I, s:o*, s:o*}", "backup_began_at", (json_int_t)t->newest.begun_ms,
                   "verified_at", if_known(is_unverified(t) ? 0 : t->verified_ms), "restore_bytes",
                   knows_extent(t) && t->extent.changes_bytes > 0
                       ? json_integer((json_int_t)t->extent.bytes + (json_int_t)tail_bytes_of(t))
                       : NULL));
    }
    return o;
}

/* A shortcut for lives_on, which most series take. */
static int is_archived(const struct archiver *a, const struct series *s)
{
    const struct table *t = a->tables;

    while (t != NULL && t->series.table_id != s->table_id) {
        t = t->next;
    }
    return t != NULL;
}

/* Whether the table of a series still exists, perhaps after a split or with another name. */
static int lives_on(const struct archiver *a, const struct series *s)
{
    const json_t *definition;
    size_t i;

    json_array_foreach(json_object_get(a->map, "tables"), i, definition)
    {
        struct series own = *s;

        own.table_id = (uint32_t)archive_number(definition, "id");
        (void)snprintf(own.table, sizeof own.table, "%s", archive_text(definition, "name"));
        if (own.table_id == s->table_id || series_precedes(s, &own, definition)) {
            return 1;
        }
    }
    return s->table_id >= archive_number(a->map, "next_table_id"); /* it is newer than the map */
}

/* Keeps the list short, at the expense of the table that was deleted first. */
static void deleted_trim(json_t *by_table)
{
    const char *name, *first = NULL;
    uint64_t first_ms = UINT64_MAX;
    json_t *o;

    json_object_foreach(json_object_size(by_table) > DELETED_MAX ? by_table : NULL, name, o)
    {
        first = archive_number(o, "until") < first_ms ? name : first;
        first_ms = archive_number(json_object_get(by_table, first), "until");
    }
    if (first != NULL) {
        (void)json_object_del(by_table, first);
    }
}

/* Whether a later entry of that name covers its last moment, as the one after a split does. */
static int is_continued(json_t *by_table, const json_t *entry)
{
    uint64_t until_ms = archive_number(entry, "until");
    const char *key;
    json_t *o;

    json_object_foreach(by_table, key, o)
    {
        if (archive_number(o, "from") <= until_ms && until_ms < archive_number(o, "until") &&
            strcmp(archive_text(o, "name"), archive_text(entry, "name")) == 0) {
            return 1;
        }
    }
    return 0;
}

/* The deleted tables that can be restored, of which several may have one name; NULL if there
 * are none. An entry without `from` was written by release 0.10 or earlier. */
static json_t *deleted_status(const struct archiver *a)
{
    json_t *by_table = json_object(), *list = NULL, *progress, *o;
    char key[ARCHIVE_SERIES_SIZE];
    const char *name;
    struct series s;

    json_object_foreach(a->map == NULL ? NULL : a->progress, name, progress)
    {
        uint64_t from_ms = archive_number(progress, "from");
        uint64_t until_ms = archive_number(progress, "until");

        if ((from_ms == 0 && json_object_get(progress, "from") != NULL) || from_ms > until_ms ||
            !series_parse(name, &s)) {
            continue;
        }
        (void)snprintf(key, sizeof key, "%s.%" PRIu32, s.table, s.table_id);
        if (until_ms > archive_number(json_object_get(by_table, key), "until") &&
            !is_archived(a, &s) && !lives_on(a, &s)) {
            (void)json_object_set_new(by_table, key,
                                      json_pack("{s:s, s:o*, s:I}", "name", s.table, "from",
                                                if_known(from_ms), "until", (json_int_t)until_ms));
            deleted_trim(by_table);
        }
    }
    json_object_foreach(by_table, name, o)
    {
        if (!is_continued(by_table, o)) {
            list = list != NULL ? list : json_array();
            (void)json_array_append(list, o);
        }
    }
    json_decref(by_table);
    return list;
}

/* Whether another history went on after the table's own had begun. One that an unclean election has
 * ended did not. */
static int runs_beside(const json_t *progress, const struct table *t)
{
    return archive_history(progress) != t->history && t->oldest.finished_ms != 0 &&
           archive_number(progress, "until") > t->oldest.begun_ms;
}

/* Returns a table of which another history was archived within late_after, or NULL. */
static const struct table *find_fork(const struct archiver *a)
{
    uint64_t now_ms = kvs_now_ms(a->host);
    const char *name;
    json_t *progress;
    struct series s;

    json_object_foreach(a->progress, name, progress)
    {
        if (archive_number(progress, "until") + a->conf->late_after_ms < now_ms ||
            !series_parse(name, &s)) {
            continue;
        }
        for (const struct table *t = a->tables; t != NULL; t = t->next) {
            if (is_same_table(&s, &t->series) && t->is_loaded && runs_beside(progress, t)) {
                return t;
            }
        }
    }
    return NULL;
}

/* A pattern of `tables` that matches nothing, although there are tables left; or NULL. */
static const char *pattern_unmatched(const struct archiver *a)
{
    for (uint64_t i = 0; i < a->conf->tables.count; i++) {
        const char *pattern = a->conf->tables.items[i];
        const struct table *t = a->tables;
        size_t count = 0;

        for (; t != NULL && !pattern_matches(pattern, t->series.table); t = t->next) {
            count++;
        }
        if (t == NULL && count < json_array_size(json_object_get(a->map, "tables"))) {
            return pattern;
        }
    }
    return NULL;
}

void outcome_sum_up(struct archiver *a)
{
    struct outcome *o = &a->outcome;
    json_t *tables = json_array(), *ids = a->map == NULL ? NULL : json_array(), *members;
    const struct table *forked = find_fork(a);
    int has_gap = 0;

    o->error.code = 0;
    o->is_forked = forked != NULL;
    o->is_encrypted = a->store != NULL && a->store->is_encrypted;
    if (forked != NULL) {
        (void)kvs_err(&o->error, KVS_ECONFLICT,
                      "the archive has a second history of %s. If a copy of this cluster writes to "
                      "it, give the copy another plugins.service.backup.to",
                      forked->series.table);
    }
    for (enum job job = 0; job < JOB_COUNT && o->error.code == 0; job++) {
        o->error = a->errors[job];
    }
    /* An audit clears its errors, although the budget may not allow another read yet. */
    for (const struct table *t = a->tables; t != NULL && o->error.code == 0; t = t->next) {
        if (is_unverified(t)) {
            o->error = t->pass.error;
            (void)kvs_err_wrap(&o->error, "check of %s", t->series.table);
        }
    }
    o->overdue_ms = UINT64_MAX;
    o->safe_ms = a->tables != NULL || o->error.code == 0 ? kvs_now_ms(a->host) : o->safe_ms;
    o->proven_ms = a->tables != NULL || o->error.code == 0 ? o->safe_ms : 0;
    for (const struct table *t = a->tables; t != NULL; t = t->next) {
        uint64_t proven_ms = is_restorable(t) ? t->saved_ms : 0;
        uint64_t overdue_ms =
            t->newest.finished_ms == 0 ? UINT64_MAX : t->newest.finished_ms + 2 * a->conf->every_ms;

        o->safe_ms = t->safe_ms < o->safe_ms ? t->safe_ms : o->safe_ms;
        o->proven_ms = proven_ms < o->proven_ms ? proven_ms : o->proven_ms;
        o->overdue_ms = overdue_ms < o->overdue_ms ? overdue_ms : o->overdue_ms;
        has_gap |= (int)t->has_gap;
        (void)json_array_append_new(tables, table_status(a, t));
        (void)json_array_append_new(ids, json_integer(first_id_of(t)));
    }
    members = json_pack("{s:o, s:o*, s:o*, s:s*, s:o*}", "tables", tables, "deleted_tables",
                        deleted_status(a), "first_ids", ids, "unmatched", pattern_unmatched(a),
                        "incomplete", has_gap ? json_true() : NULL);
    o->tables = json_dumps(members, JSON_COMPACT | JSON_EMBED);
    json_decref(members);
}
