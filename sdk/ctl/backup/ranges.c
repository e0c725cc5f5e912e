/* SPDX-License-Identifier: MIT
 *
 * Finds out which moments an archive has, and which series a restore needs; see archived.h. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/archived.h"
#include "kvs/url.h"

/* ---- texts ----------------------------------------------------------------------------------- */

const char *moment_text(struct ctl *ctl, uint64_t ms)
{
    char text[32];
    int len = (int)strlen(kvs_time_text(ms / 1000, text)) - 1; /* without the Z */

    return ms % 1000 == 0 ? textf(ctl, "%s", text)
                          : textf(ctl, "%.*s.%03uZ", len, text, (unsigned)(ms % 1000));
}

void range_texts(struct ctl *ctl, uint64_t from_ms, uint64_t until_ms, const char *ret_texts[2])
{
    uint64_t unit = until_ms - from_ms < 60000 ? 1 : 1000;

    ret_texts[0] = moment_text(ctl, (from_ms + unit - 1) / unit * unit);
    ret_texts[1] = moment_text(ctl, until_ms / unit * unit);
}

static const char *range_text(const struct archive *a, const struct range *r)
{
    uint64_t from_ms = range_named_from(a, r);
    const char *ends[2];

    range_texts(a->ctl, from_ms != 0 ? from_ms : r->from_ms, r->until_ms, ends);
    return textf(a->ctl, "from %s to %s", ends[0], ends[1]);
}

/* ---- the archive ----------------------------------------------------------------------------- */

int is_archive(struct ctl *ctl, const char *where)
{
    return kvs_url_split(where).scheme.ptr != NULL ||
           access(textf(ctl, "%s/" ARCHIVE_MARK, where), F_OK) == 0;
}

enum outcome archive_fail(const struct archive *a, int rc, const struct kvs_error *err)
{
    if (interrupted) {
        a->ctl->outcome = INTERRUPTED;
        return INTERRUPTED;
    }
    if (rc == KVS_ENOKEY) {
        enum outcome how = key_missing(a->ctl, textf(a->ctl, "%s: %s", a->where, err->msg));

        for (size_t i = 1; i < a->count; i++) {
            if (strcmp(a->ranges[i].series.cluster, a->ranges[0].series.cluster) != 0) {
                explain(a->ctl,
                        textf(a->ctl, "Or choose one of its clusters: --cluster %s or --cluster %s",
                              a->ranges[0].series.cluster, a->ranges[i].series.cluster));
                break;
            }
        }
        return how;
    }
    return fail(a->ctl,
                rc == KVS_EINVAL         ? MISUSED
                : rc == KVS_EACCES       ? DENIED
                : rc == KVS_EUNREACHABLE ? LATER
                                         : REFUSED,
                "%s: %s", a->where, err->msg);
}

static const char *option_or_empty(const struct ctl *ctl, const char *name)
{
    const char *text = option_text(ctl, name);

    return text == NULL ? "" : text;
}

enum outcome archive_open(struct ctl *ctl, const char *where, struct archive *ret)
{
    const struct store_conf conf = {.where = where,
                                    .endpoint = option_or_empty(ctl, "s3-endpoint"),
                                    .region = option_or_empty(ctl, "s3-region"),
                                    .credentials_file = option_or_empty(ctl, "s3-credentials"),
                                    .addressing =
                                        (uint32_t)option_number(ctl, "s3-style", STORE_BY_AUTO),
                                    .ca_file = "",
                                    .access_key_id = "",
                                    .secret_access_key = ""};
    const char *cluster = option_or_empty(ctl, "cluster");
    struct kvs_error err;
    json_t *names = NULL, *name;
    size_t i;
    int rc;

    *ret = (struct archive){.ctl = ctl,
                            .where = where,
                            .progress = json_object(),
                            .missing = json_object(),
                            .folded = {.path = "a temporary file", .fd = -1, .is_folded = 1},
                            .traces = {.path = "a temporary file", .fd = -1}};
    rc = store_open(&ctl_heap, &conf, &interrupted, &ret->store, &err);
    if (rc == 0 && (rc = archive_check(ret->store, &err)) == KVS_ENOTFOUND) {
        return fail(ctl, REFUSED, "there is no archive at %s: it has no file '" ARCHIVE_MARK "'",
                    where);
    }
    rc = rc != 0 ? rc : store_list(ret->store, ARCHIVE_TABLES, "", SIZE_MAX, &names, &err);
    if (rc != 0) {
        return archive_fail(ret, rc, &err);
    }
    ret->store->keys = keys_given(ctl);
    ret->ranges = kvs_arena_alloc(&ctl->arena, (json_array_size(names) + 1) * sizeof *ret->ranges);
    json_array_foreach(names, i, name)
    {
        struct range *r = &ret->ranges[ret->count];

        *r = (struct range){0};
        ret->count += series_parse(json_string_value(name), &r->series) &&
                      strncmp(r->series.cluster, cluster, strlen(cluster)) == 0;
    }
    json_decref(names);
    return ret->count > 0 || *cluster == '\0' || option_set(ctl, "no-tables")
               ? DONE
               : fail(ctl, MISSING, "%s has no tables of a cluster '%s'", where, cluster);
}

void archive_close(struct archive *a)
{
    store_close(a->store);
    for (size_t i = 0; i < AHEAD_COUNT; i++) {
        store_close(a->twins[i]);
    }
    for (size_t i = 0; i < a->count; i++) {
        chain_fini(&a->ranges[i].chain);
    }
    json_decref(a->progress);
    json_decref(a->missing);
    if (a->traces.fd >= 0) {
        (void)close(a->traces.fd);
    }
    if (a->folded.fd >= 0) {
        (void)close(a->folded.fd);
    }
}

/* ---- one series ------------------------------------------------------------------------------ */

/* Reads the head of a file that only says how far a series goes. If it is damaged, a restore can
 * still use the moments before, so *ret_head is then NULL, and *ret_damage says why. */
static int get_head(struct archive *a, const char *path, json_t **ret_head, const char **ret_damage,
                    struct kvs_error *err)
{
    int rc = archive_get(a->store, path, ret_head, NULL, err);

    if (rc == KVS_ECORRUPT) {
        *ret_damage = textf(a->ctl, "%s", err->msg);
    }
    if (rc != 0) {
        *ret_head = NULL;
    }
    return rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT ? 0 : rc;
}

static int find_progress(struct archive *a, struct range *r, const json_t **ret_progress,
                         struct kvs_error *err)
{
    const struct series *s = &r->series;
    char path[STORE_NAME_SIZE], name[ARCHIVE_SERIES_SIZE];
    json_t *head = json_object_get(a->progress, s->cluster);
    int rc = 0;

    if (head == NULL) {
        rc = get_head(a, archive_progress(s->cluster, path), &head, &r->damage, err);
        head = head != NULL ? head : json_pack("{s:s*}", "damage", r->damage);
        (void)json_object_set_new(a->progress, s->cluster, head);
    }
    r->damage = json_string_value(json_object_get(head, "damage"));
    *ret_progress = json_object_get(json_object_get(head, "series"), series_name(s, name));
    return rc;
}

static int has_later(const struct archive *a, const struct series *s)
{
    for (const struct range *o = a->ranges; o < a->ranges + a->count; o++) {
        if (strcmp(o->series.cluster, s->cluster) == 0 && series_is_later(&o->series, s) &&
            (o->series.table_id == s->table_id || strcmp(o->series.table, s->table) == 0)) {
            return 1;
        }
    }
    return 0;
}

enum outcome range_survey(struct archive *a, struct range *r)
{
    char path[STORE_NAME_SIZE];
    json_t *head = NULL;
    const json_t *progress;
    struct kvs_error err;
    int rc;

    if (r->chain.count > 0) {
        return DONE;
    }
    rc = find_progress(a, r, &progress, &err);
    rc = rc != 0 ? rc : chain_read(a->store, &r->series, 0, &r->chain, &err);
    rc = rc != 0 ? rc : chain_find_end(a->store, &r->chain, &err);
    if (rc == 0 && range_end(r) > u_of(progress, "next")) {
        rc = get_head(a, series_changes(&r->series, range_end(r) - 1, path), &head, &r->damage,
                      &err);
    } else if (rc == 0) {
        r->chain.stretches[r->chain.count - 1].end = u_of(progress, "next");
    }
    if (rc == KVS_ENOKEY && r->chain.count > 0 && has_later(a, &r->series)) {
        ctl_warn(a->ctl, textf(a->ctl, "%s, so earlier restore points are left out", err.msg));
        return DONE;
    }
    if (rc != 0) {
        return archive_fail(a, rc, &err);
    }
    r->history = archive_history(head != NULL ? head : progress);
    r->ended_ms = u_of(progress, "ended");
    r->twice_from_ms = u_of(progress, "twice_from");
    r->twice_until_ms = u_of(progress, "twice_until");
    r->until_ms = u_of(head, "until") > u_of(progress, "until") ? u_of(head, "until")
                                                                : u_of(progress, "until");
    r->from_ms = chain_backup(&r->chain, 0).finished_ms;
    /* The former series has the earlier moments. Once `until` has moved on from there, all
     * partitions have been read past the split, so no atomic batch is cut off in some of them. */
    if (r->from_ms != 0 && r->from_ms <= r->chain.joined_ms) {
        r->from_ms = r->chain.joined_ms + 1;
    }
    r->from_ms = r->from_ms <= r->until_ms ? r->from_ms : 0;
    json_decref(head);
    return DONE;
}

enum outcome ranges_survey(struct archive *a)
{
    enum outcome how = DONE;

    for (size_t i = 0; i < a->count && how == DONE; i++) {
        how = range_survey(a, &a->ranges[i]);
    }
    return how;
}

/* ---- keys ------------------------------------------------------------------------------------ */

/* The last time at which a chain has used a key that was not given; or 0. */
static uint64_t locked_until(const struct archive *a, const struct chain *c)
{
    uint64_t last_ms = 0;

    for (const struct stretch *s = c->stretches; s <= chain_last(c); s++) {
        const json_t *all =
            json_object_get(json_object_get(a->progress, s->series.cluster), "series");
        char name[ARCHIVE_SERIES_SIZE];
        json_t *keys = json_object_get(json_object_get(all, series_name(&s->series, name)), "keys");
        const char *text;
        json_t *unused;

        json_object_foreach(keys, text, unused)
        {
            uint64_t id = strtoull(text, NULL, 16);

            if (id != 0 && id != KVS_KEY_UNKNOWN && !kvs_key_is_stored(a->store->keys, id) &&
                u_of(keys, text) > last_ms) {
                last_ms = u_of(keys, text);
            }
        }
    }
    return last_ms;
}

/* Damage is for a restore to report, which may then use another backup. */
static int file_try(struct archive *a, const char *path, struct kvs_error *err)
{
    json_t *head = NULL;
    int rc = archive_get(a->store, path, &head, NULL, err);

    json_decref(head);
    return rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT ? 0 : rc;
}

/* The cluster's file may not know all keys, so this also tries the files of a backup. */
static int backup_try(struct archive *a, const struct chain *c, size_t i, struct kvs_error *err)
{
    const struct series *s = &chain_stretch(c, i)->series;
    struct archive_backup b = chain_backup(c, i);
    char path[STORE_NAME_SIZE];
    int rc;

    if (b.begun_ms <= locked_until(a, c)) {
        return KVS_ENOKEY;
    }
    rc = file_try(a, series_manifest(s, &b, path), err);
    return rc != 0 ? rc : file_try(a, series_changes(s, b.first, path), err);
}

enum outcome range_unlocked(struct archive *a, struct range *r, int *ret_is_cut)
{
    size_t first = 0, count = chain_backup_count(&r->chain);
    struct kvs_error err = {0};
    uint64_t from_ms;
    int rc = 0;

    while (r->from_ms != 0 && a->store->is_encrypted && first < count &&
           (rc = backup_try(a, &r->chain, first, &err)) == KVS_ENOKEY) {
        first++;
    }
    if (rc != 0 && rc != KVS_ENOKEY) {
        return archive_fail(a, rc, &err);
    }
    from_ms = chain_backup(&r->chain, first).finished_ms;
    if (first > 0 && (from_ms == 0 || from_ms > r->from_ms)) {
        r->from_ms = from_ms <= r->until_ms ? from_ms : 0;
        *ret_is_cut = 1;
    }
    return DONE;
}

/* ---- choosing -------------------------------------------------------------------------------- */

/* N6: a series begins before the renamings that it follows, by as long as the archive was late. */
const char *range_name_at(const struct range *r, uint64_t at_ms)
{
    return r->chain.definition == NULL
               ? r->series.table
               : archive_name_at(r->chain.definition, at_ms == LATEST ? r->until_ms : at_ms);
}

static int has_namesake(const struct archive *a, const struct range *r, const json_t *definition)
{
    for (const struct range *o = a->ranges; o < a->ranges + a->count; o++) {
        if (series_is_namesake(&o->series, &r->series, definition)) {
            return 1;
        }
    }
    return 0;
}

uint64_t range_named_from(const struct archive *a, const struct range *r)
{
    uint64_t renamed_ms = archive_renamed_at(r->chain.definition);

    if (r->from_ms == 0 || r->from_ms >= renamed_ms || !has_namesake(a, r, r->chain.definition)) {
        return r->from_ms;
    }
    return renamed_ms <= r->until_ms ? renamed_ms : 0;
}

static int is_continued_by(const struct series *s, const struct range *later)
{
    int is_it = s->table_id == later->series.table_id;

    for (size_t i = 0; i < later->chain.count; i++) {
        is_it |= s->table_id == later->chain.stretches[i].series.table_id;
    }
    return is_it && series_is_later(&later->series, s) &&
           strcmp(s->cluster, later->series.cluster) == 0;
}

const struct range *range_successor(const struct archive *a, const struct range *r)
{
    for (const struct range *o = a->ranges; o < a->ranges + a->count;) {
        if (is_continued_by(&r->series, o)) {
            r = o;
            o = a->ranges;
        } else {
            o++;
        }
    }
    return r;
}

/* Whether the series has this name, or follows one that has. */
static int may_be_named(const struct archive *a, const struct range *r, const char *name)
{
    for (const struct range *o = a->ranges; r->series.number > 1 && o < a->ranges + a->count; o++) {
        if (o->series.table_id == r->series.table_id && o->series.number < r->series.number &&
            strcmp(o->series.cluster, r->series.cluster) == 0 &&
            strcmp(o->series.table, name) == 0) {
            return 1;
        }
    }
    return strcmp(r->series.table, name) == 0;
}

const json_t *range_definition(struct archive *a, const struct range *r)
{
    char path[STORE_NAME_SIZE];
    json_t *head = NULL;
    struct kvs_error err;
    int rc;

    if (r->definition != NULL || a->unread.code != 0) {
        return r->definition;
    }
    rc = archive_get(a->store, series_changes(&r->series, range_end(r) - 1, path), &head, NULL,
                     &err);
    if (rc == 0) {
        (void)json_array_append_new(a->ctl->documents, head);
        a->ranges[r - a->ranges].definition = json_object_get(head, "table");
    } else if (rc != KVS_ENOTFOUND && rc != KVS_ECORRUPT && rc != KVS_ENOKEY) {
        a->unread = err;
    }
    return r->definition;
}

static void cluster_offer(struct archive *a, const char *cluster, const char *label)
{
    struct ctl *ctl = a->ctl;
    const struct range *latest = NULL;
    json_t *names = json_object();

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (strcmp(r->series.cluster, cluster) == 0) {
            (void)json_object_set_new(names, r->series.table, json_null());
            if (r->from_ms != 0 && (latest == NULL || r->until_ms > latest->until_ms)) {
                latest = r;
            }
        }
    }
    if (latest != NULL) {
        (void)advise(ctl, "%s  # %s%s; %s %s", again(ctl, textf(ctl, " --cluster %.8s", cluster)),
                     label, plural(ctl, json_object_size(names), "table", "tables"),
                     latest->series.table, range_text(a, latest));
    }
    json_decref(names);
}

/* The present cluster comes last, because after a loss it is the wrong choice. */
enum outcome clusters_offer(struct archive *a)
{
    struct ctl *ctl = a->ctl;
    const char *own = ctl->client == NULL
                          ? ""
                          : s_of(ctl_peek(ctl, NULL, "/v1/cluster", ctl->timeout_ms), "cluster_id");
    json_t *offered = json_object();

    (void)fail(ctl, MISUSED, "%s has tables of several clusters. Choose one:", a->where);
    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (strcmp(r->series.cluster, own) != 0 && !has(offered, r->series.cluster)) {
            (void)json_object_set_new(offered, r->series.cluster, json_true());
            cluster_offer(a, r->series.cluster, "");
        }
    }
    cluster_offer(a, own, "this cluster: ");
    json_decref(offered);
    return MISUSED;
}

static int is_rival(const struct range *one, const struct range *other, uint64_t at_ms)
{
    return strcmp(one->series.table, other->series.table) == 0 && range_has_moment(other, at_ms) &&
           one->series.table_id == other->series.table_id && one->history != other->history;
}

/* Refuses to choose between histories that were written at the same time. If the other one had
 * ended before, as after an unclean election, a warning names it. */
static enum outcome check_history(struct archive *a, const struct range *best, uint64_t at_ms)
{
    struct ctl *ctl = a->ctl;
    uint64_t from_ms = best->from_ms;
    int is_contested = 0;

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (strcmp(r->series.table, best->series.table) == 0 && range_has_moment(r, at_ms) &&
            r->series.table_id == best->series.table_id && r->history == best->history &&
            r->from_ms < from_ms) {
            from_ms = r->from_ms;
        }
    }
    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        is_contested |= is_rival(best, r, at_ms) && r->until_ms >= from_ms;
    }
    if (is_contested) {
        (void)fail(ctl, MISUSED,
                   "%s has several histories of %s: copies of one cluster have written to it. "
                   "Choose one, or restore each under another name and compare them:",
                   a->where, best->series.table);
    }
    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (is_contested && (r == best || is_rival(best, r, at_ms))) {
            (void)advise(ctl, "%s  # %s", again(ctl, textf(ctl, " --history %" PRIu64, r->history)),
                         range_text(a, r));
        } else if (is_rival(best, r, at_ms)) {
            ctl_warn(a->ctl,
                     textf(ctl,
                           "%s has an earlier history, %s, with changes that the latest one "
                           "lacks. To restore that, add --history %" PRIu64,
                           r->series.table, range_text(a, r), r->history));
        }
    }
    return is_contested ? MISUSED : DONE;
}

int range_is_wanted(const struct archive *a, const struct range *r)
{
    return r->history == option_number(a->ctl, "history", 0);
}

static int is_better(const struct archive *a, const struct range *r, const struct range *than,
                     uint64_t at_ms)
{
    int knows_name = archive_knows_name(r->chain.definition, at_ms);

    if (knows_name != archive_knows_name(than->chain.definition, at_ms)) {
        return knows_name;
    }
    return range_is_wanted(a, r) == range_is_wanted(a, than) ? r->until_ms > than->until_ms
                                                             : range_is_wanted(a, r);
}

/* Like range_find, among the series that are surveyed. */
static enum outcome find_surveyed(struct archive *a, const char *table, uint64_t at_ms,
                                  const struct range **ret_range)
{
    const struct range *best = NULL;

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (!range_has_moment(r, at_ms) || strcmp(range_name_at(r, at_ms), table) != 0) {
            continue;
        }
        if (best != NULL && strcmp(best->series.cluster, r->series.cluster) != 0) {
            return clusters_offer(a);
        }
        if (best == NULL || is_better(a, r, best, at_ms)) {
            best = r;
        }
    }
    *ret_range = best;
    return DONE;
}

enum outcome range_find(struct archive *a, const char *table, uint64_t at_ms,
                        const struct range **ret_range)
{
    enum outcome how = DONE;

    for (struct range *r = a->ranges; r < a->ranges + a->count && how == DONE; r++) {
        how = may_be_named(a, r, table) ? range_survey(a, r) : DONE;
    }
    how = how == DONE ? find_surveyed(a, table, at_ms, ret_range) : how;
    if (how != DONE || *ret_range != NULL || at_ms == LATEST) {
        return how;
    }
    /* Any series may begin with names that the archive has not seen. */
    how = ranges_survey(a);
    return how == DONE ? find_surveyed(a, table, at_ms, ret_range) : how;
}

const char *ranges_text(const struct archive *a, const char *table)
{
    const char *text = NULL;

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (strcmp(r->series.table, table) == 0 && range_named_from(a, r) != 0) {
            text = textf(a->ctl, "%s %s",
                         text == NULL ? "the archive has it" : textf(a->ctl, "%s, and", text),
                         range_text(a, r));
        }
    }
    return text != NULL ? text : "the archive has no complete backup of it yet";
}

/* A split, a gap or a new table with the name begins another series. That may have no backup yet,
 * or its folder may be lost, which only the file of the cluster shows. */
const char *range_shortfall(const struct archive *a, const struct range *best)
{
    const struct series *s = &best->series;
    json_t *all = json_object_get(json_object_get(a->progress, s->cluster), "series"), *progress;
    const char *name;
    struct series other;

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (strcmp(r->series.table, s->table) == 0 && strcmp(r->series.cluster, s->cluster) == 0 &&
            !range_is_void(r) && r->until_ms > best->until_ms) {
            return "it has no backup since a split, a gap in the archive or its re-creation";
        }
    }
    json_object_foreach(all, name, progress)
    {
        if (series_parse(name, &other) && strcmp(other.table, s->table) == 0 &&
            series_is_later(&other, s) && u_of(progress, "until") > best->until_ms) {
            return textf(a->ctl, "'" ARCHIVE_TABLES "/%s' is missing", name);
        }
    }
    return best->damage;
}

/* The latest series of a cluster that has this name, or NULL. */
static const struct range *last_named(const struct archive *a, const char *cluster,
                                      const char *table)
{
    const struct range *named = NULL;

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (strcmp(r->series.table, table) == 0 && strcmp(r->series.cluster, cluster) == 0 &&
            !range_is_void(r) && (named == NULL || series_is_later(&r->series, &named->series))) {
            named = r;
        }
    }
    return named;
}

/* N6: whether the table of a series gets this name later, and no other table has had it. */
static int gets_name(struct archive *a, const struct range *r, const char *table)
{
    const struct range *named = last_named(a, r->series.cluster, table);
    const json_t *definition = named == NULL ? NULL : range_definition(a, named);

    return has(definition, "former_names") && !has_namesake(a, named, definition) &&
           (r == named || series_precedes(&r->series, &named->series, definition));
}

/* Finds the moment among the series from before a table got this name. All are surveyed. */
static enum outcome follow_back(struct archive *a, const char *table, uint64_t at_ms,
                                const struct range **ret_range)
{
    const struct range *best = NULL;

    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (!range_has_moment(r, at_ms) || !gets_name(a, r, table)) {
            continue;
        }
        if (best != NULL && strcmp(best->series.cluster, r->series.cluster) != 0) {
            return clusters_offer(a);
        }
        best = best == NULL || is_better(a, r, best, at_ms) ? r : best;
    }
    if (a->unread.code != 0) {
        return archive_fail(a, a->unread.code, &a->unread);
    }
    *ret_range = best;
    return DONE;
}

static enum outcome check_name(struct archive *a, const struct range *r, const char *table,
                               uint64_t at_ms)
{
    if (archive_knows_name(r->chain.definition, at_ms) || strcmp(table, r->series.table) == 0) {
        return DONE;
    }
    return ctl_lose(a->ctl, "--lose names",
                    "%s may have had another name at that time: the archive has missed too many "
                    "renamings. Later it was named %s",
                    table, r->series.table);
}

static int has_wanted_range(const struct archive *a)
{
    for (const struct range *r = a->ranges; r < a->ranges + a->count; r++) {
        if (range_is_wanted(a, r)) {
            return 1;
        }
    }
    return 0;
}

const struct range *range_choose(struct archive *a, const char *table, uint64_t at_ms)
{
    const struct range *r = NULL;

    if (range_find(a, table, at_ms, &r) == DONE && r == NULL &&
        (at_ms == LATEST || follow_back(a, table, at_ms, &r) == DONE) && r == NULL) {
        (void)fail(a->ctl, REFUSED, "%s cannot be restored%s%s: %s", table,
                   at_ms == LATEST ? "" : " to ", at_ms == LATEST ? "" : moment_text(a->ctl, at_ms),
                   ranges_text(a, table));
    }
    if (r != NULL && check_name(a, r, table, at_ms) != DONE) {
        return NULL;
    }
    if (r == NULL || range_is_wanted(a, r)) {
        return r;
    }
    if (option_set(a->ctl, "history")) {
        if (a->ctl->line.word_count > 1 || !has_wanted_range(a)) {
            (void)fail(a->ctl, MISSING,
                       "%s has no history %s with this point in time. To list them:", table,
                       option_text(a->ctl, "history"));
            (void)advise(a->ctl, "kvsctl archive status %s", quoted(a->ctl, a->where));
            return NULL;
        }
        ctl_warn(a->ctl,
                 textf(a->ctl, "%s has no history %s with this point in time, only %" PRIu64, table,
                       option_text(a->ctl, "history"), r->history));
    }
    return check_history(a, r, at_ms) == DONE ? r : NULL;
}
