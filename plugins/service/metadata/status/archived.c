/* SPDX-License-Identifier: MIT
 *
 * What the status says about the archives (archives.c), and which tables they cover.
 *
 * A table leaves an archive with a new name, or with new settings of a server. Both are allowed,
 * and easily overlooked. So the state marks each table that was archived, and the status names it
 * until it is archived again, or an operator forgets the archives. */
#include "health.h"
#include "kvs/url.h"

#define STATUS_COMMAND "kvsctl archive status"

void look_archives(struct look *l)
{
    json_t *archives = archives_current(l->self), *report;
    char text[128];
    size_t i;

    json_array_foreach(archives, i, report)
    {
        const char *server = status_text(report, "server");

        if (json_is_true(json_object_get(report, "forked"))) {
            look_add(
                l, "warn", server, "archive_forked",
                "has a second history in its archive: a copy of this cluster may be writing to it",
                STATUS_COMMAND);
        } else if (json_is_true(json_object_get(report, "late"))) {
            look_add(l, "warn", server, "archive_late",
                     "is late with the archive: recent changes or backups are missing from it",
                     STATUS_COMMAND);
        }
        if (json_is_true(json_object_get(report, "incomplete"))) {
            look_add(l, "warn", server, "archive_incomplete",
                     "has a gap or a damaged file in its archive, and is taking a new backup",
                     STATUS_COMMAND);
        }
        if (json_object_get(report, "missing_key") != NULL) {
            (void)snprintf(text, sizeof text,
                           "lacks key %.16s, without which its archive cannot be restored",
                           status_text(report, "missing_key"));
            look_add(l, "warn", server, "archive_key_missing", text,
                     "put the key back, or take a new backup: kvsctl encryption rewrite");
        }
    }
    json_decref(archives);
}

/* ---- tables ---------------------------------------------------------------------------------- */

struct id_key {
    char text[12];
};

static struct id_key id_key(uint32_t first_id)
{
    struct id_key key;

    (void)snprintf(key.text, sizeof key.text, "%u", first_id);
    return key;
}

/* The tables that some server archives, as a set of id_key. */
static json_t *covered_new(const struct metadata *self)
{
    json_t *covered = json_object(), *report, *id;
    const char *server;
    size_t i;

    json_object_foreach(self->archives, server, report)
    {
        json_array_foreach(json_object_get(report, "first_ids"), i, id)
        {
            (void)json_object_set_new(covered, id_key((uint32_t)json_integer_value(id)).text,
                                      json_true());
        }
    }
    return covered;
}

static int is_covered(const json_t *covered, const struct meta_table *t)
{
    return t != NULL && json_object_get(covered, id_key(state_first_id(t)).text) != NULL;
}

void archived_mark(struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    json_t *covered, *ids;

    if (!status_may_note(self) || self->noting_archived || json_object_size(self->archives) == 0) {
        return;
    }
    covered = covered_new(self);
    ids = json_array();
    for (uint32_t k = 0; k < s->table_count; k++) {
        if (!s->tables[k]->was_archived && is_covered(covered, s->tables[k])) {
            (void)json_array_append_new(ids, json_integer(s->tables[k]->id));
        }
    }
    if (json_array_size(ids) > 0) {
        metadata_propose_own(self, json_pack("{s:s, s:O}", "op", "archived.note", "tables", ids),
                             &self->noting_archived);
    }
    json_decref(ids);
    json_decref(covered);
}

/* Whether it is what a restore has replaced, and kept for an undo. */
static int is_replaced(const struct meta_state *s, const struct meta_table *t)
{
    return table_name_uncopied(kvs_slice_str(t->name)).len < strlen(t->name) &&
           state_table(s, t->former_names[0].name) != NULL;
}

static void suggest_left(json_t *list, const struct metadata *self, const char *globs)
{
    const struct meta_state *s = &self->view->state;
    json_t *covered = covered_new(self);
    struct name_list left = {0};

    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        if (t->was_archived && !is_covered(covered, t) && !is_replaced(s, t) &&
            table_is_in(t, globs)) {
            name_list_add(&left, t->name);
        }
    }
    if (left.count > 0) {
        suggest(list, "left_archive",
                json_sprintf("%s %s no longer archived", left.text, left.count > 1 ? "are" : "is"),
                "advice",
                json_string("extend plugins.service.backup.tables or, if that is intended, run "
                            "`kvsctl archive forget`"));
    }
    json_decref(covered);
}

/* ---- servers --------------------------------------------------------------------------------- */

/* A bucket is written by whichever member leads. */
static void suggest_successors(json_t *list, const struct metadata *self, const char *writer)
{
    const struct meta_state *s = &self->view->state;
    const json_t *keys = json_object_get(checkup_of(self, writer), "keys");
    const char *key = json_string_value(json_array_get(keys, 0));
    struct name_list unfit = {0};

    for (uint32_t i = 0; i < s->member_count; i++) {
        const json_t *checkup = checkup_of(self, s->members[i].id);

        if (checkup != NULL &&
            (!checkup_has_plugin(checkup, "service", "backup") ||
             (key != NULL && !names_have(json_object_get(checkup, "keys"), key)))) {
            name_list_add(&unfit, s->members[i].id);
        }
    }
    if (unfit.count > 0) {
        suggest(list, "archive_would_stop",
                json_sprintf("the archive would stop under the metadata leader %s", unfit.text),
                "advice",
                json_sprintf("set plugins.service.backup%s there as on %s",
                             key != NULL ? " and the keys" : "", writer));
    }
}

static void suggest_for_report(json_t *list, const struct metadata *self, const json_t *report)
{
    const char *server = status_text(report, "server");

    if (json_is_true(json_object_get(report, "failing"))) {
        suggest(list, "archive_failing",
                json_sprintf("the archive of %s may be falling behind (%s)", server,
                             status_text(report, "error")),
                "command", json_string(STATUS_COMMAND));
    } else if (json_object_get(report, "lag") != NULL) {
        suggest(list, "archive_behind",
                json_sprintf("the archive of %s lacks the last %" JSON_INTEGER_FORMAT " s", server,
                             json_integer_value(json_object_get(report, "lag")) / 1000),
                "command", json_string(STATUS_COMMAND));
    }
    if (json_object_get(report, "unmatched") != NULL) {
        suggest(list, "archive_pattern",
                json_sprintf("%s is to archive '%s', which matches no table", server,
                             status_text(report, "unmatched")),
                "advice", json_string("check plugins.service.backup.tables"));
    }
    if (kvs_url_split(status_text(report, "to")).scheme.ptr != NULL &&
        strcmp(server, self->host->node_id) == 0) {
        suggest_successors(list, self, server);
    }
}

void archived_suggest(json_t *list, struct metadata *self, const char *globs)
{
    json_t *archives = self->leading ? archives_current(self) : NULL, *report;
    size_t i;

    json_array_foreach(globs == NULL ? archives : NULL, i, report)
    {
        suggest_for_report(list, self, report);
    }
    if (json_array_size(archives) > 0 && archives_name_tables(self)) {
        suggest_left(list, self, globs);
    }
    json_decref(archives);
}
