/* SPDX-License-Identifier: MIT
 *
 * Finds out which backups and changes a series has, with those of the series that it continues;
 * see archive.h. */
#include "archive/archive.h"

/* Adds the names of the complete backups of a series in front of those that the chain has. */
static int add_backups(struct store *store, struct chain *c, struct stretch *s,
                       struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    struct archive_backup b;
    json_t *names = NULL, *name;
    size_t i;
    int rc = store_list(store, series_folder(&s->series, SERIES_BACKUPS, path), "", SIZE_MAX,
                        &names, err);

    json_array_foreach(names, i, name)
    {
        if (rc == 0 && archive_backup_parse(json_string_value(name), &b) &&
            json_array_insert(c->backups, s->backup_count++, name) != 0) {
            rc = kvs_err(err, KVS_ENOMEM, "cannot list '%s': out of memory", path);
        }
    }
    json_decref(names);
    return rc;
}

/* Adds the series that the first one of the chain continues. Returns KVS_ENOTFOUND if there is
 * none, also if the file that would say so is pruned or damaged. */
static int add_former(struct store *store, struct chain *c, struct kvs_error *err)
{
    const struct series *s = &c->stretches[0].series;
    char path[STORE_NAME_SIZE];
    struct stretch former = {0};
    json_t *head = NULL;
    int rc = c->count == CHAIN_COUNT_MAX
                 ? KVS_ENOTFOUND
                 : archive_get(store, series_changes(s, 0, path), &head, NULL, err);
    const json_t *link = json_object_get(head, "former");

    if (rc == 0 && series_parse(archive_text(link, "series"), &former.series) &&
        series_precedes(&former.series, s, json_object_get(head, "table"))) {
        former.end = archive_number(link, "next");
        if (c->count == 1) {
            c->joined_ms = archive_number(head, "until");
            c->definition = json_incref(json_object_get(head, "table"));
        }
        memmove(c->stretches + 1, c->stretches, c->count++ * sizeof former);
        c->stretches[0] = former;
    } else if (rc == 0 || rc == KVS_ECORRUPT) {
        rc = KVS_ENOTFOUND;
    }
    json_decref(head);
    return rc;
}

int chain_read(struct store *store, const struct series *s, uint32_t lowest_id, struct chain *c,
               struct kvs_error *err)
{
    struct kvs_error why = {0};
    int rc = 0;

    *c = (struct chain){.stretches[0].series = *s, .count = 1, .backups = json_array()};
    while (rc == 0) {
        rc = add_backups(store, c, &c->stretches[0], err);
        if (rc != 0) {
            return rc;
        }
        rc = c->stretches[0].series.table_id > lowest_id ? add_former(store, c, &why)
                                                         : KVS_ENOTFOUND;
    }
    /* The moments after its own backup do not need the key with which the series began. */
    return rc == KVS_ENOTFOUND || (rc == KVS_ENOKEY && chain_backup_count(c) > 0)
               ? 0
               : kvs_err(err, rc, "%s", why.msg);
}

void chain_fini(struct chain *c)
{
    json_decref(c->backups);
    json_decref(c->definition);
    c->backups = c->definition = NULL;
}

struct archive_backup chain_backup(const struct chain *c, size_t i)
{
    const char *name = json_string_value(json_array_get(c->backups, i));
    struct archive_backup b;

    return name != NULL && archive_backup_parse(name, &b) ? b : (struct archive_backup){0};
}

const struct stretch *chain_stretch(const struct chain *c, size_t i)
{
    const struct stretch *s = c->stretches;

    for (; s < chain_last(c) && i >= s->backup_count; s++) {
        i -= s->backup_count;
    }
    return s;
}

int chain_find_end(struct store *store, struct chain *c, struct kvs_error *err)
{
    struct stretch *last = &c->stretches[c->count - 1];

    /* The file before the first one of the newest backup did exist, so older ones do not matter. */
    last->end = last->backup_count == 0 ? 0 : chain_backup(c, chain_backup_count(c) - 1).first;
    return series_end(store, &last->series, &last->end, err);
}
