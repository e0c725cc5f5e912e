/* SPDX-License-Identifier: MIT
 *
 * The checks and unique indexes of tables, for kvsctl tables and kvsctl restore; see items.h. */
#include <time.h>

#include "items/items.h"
#include "table_indexes.h"

#define LOOK_PAUSE_NS 200000000

/* ---- the option --unique --------------------------------------------------------------------- */

static json_t *index_in(const json_t *body, const char *member, const char *name)
{
    json_t *index;
    size_t i;

    json_array_foreach(json_object_get(body, member), i, index)
    {
        if (strcmp(s_of(index, "name"), name) == 0) {
            return index;
        }
    }
    return NULL;
}

/* The value of `unique` for an option such as "seat:partition_key". */
static const char *scope_of(const char *given)
{
    const char *colon = strchr(given, ':');

    return colon == NULL ? "table" : colon + 1;
}

/* An index that exists becomes unique if the list of all indexes is sent again. */
static enum outcome existing_list(struct ctl *ctl, json_t *body, const char *name)
{
    const char *table = ctl->line.words[0];
    const json_t *described = ctl_get(ctl, path_of(ctl, "/v1/tables/%s", table));
    const json_t *index = index_in(described, "indexes", name);

    if (described == NULL) {
        return ctl->outcome;
    }
    if (index != NULL && !has(index, "path")) {
        return fail(ctl, REFUSED,
                    "the index %s has no path, so it cannot be built again as a unique one. Add "
                    "another index, and write the items again",
                    name);
    }
    if (!has(body, "indexes")) {
        (void)json_object_set(body, "indexes", json_object_get(described, "indexes"));
    }
    return DONE;
}

static enum outcome unique_set(struct ctl *ctl, json_t *body, const char *given)
{
    size_t len = strcspn(given, ":");
    const char *name = textf(ctl, "%.*s", (int)len, given);
    json_t *index = index_in(body, "add_indexes", name);
    int is_change = strcmp(ctl->line.command->verb, "change") == 0;

    if (index == NULL && is_change && existing_list(ctl, body, name) != DONE) {
        return ctl->outcome;
    }
    index = index != NULL ? index : index_in(body, "indexes", name);
    if (index == NULL) {
        return fail(ctl, MISUSED, "--unique names no index of the table: define %s with %s",
                    quoted(ctl, name), is_change ? "--add-index" : "--index");
    }
    (void)json_object_set_new(index, "unique", json_string(scope_of(given)));
    return DONE;
}

enum outcome unique_apply(struct ctl *ctl, json_t *body)
{
    enum outcome how = DONE;
    const char *given;
    size_t at = 0;

    while (how == DONE && (given = option_next(ctl, "unique", &at)) != NULL) {
        how = unique_set(ctl, body, given);
    }
    return how;
}

/* ---- waiting for the stored items ------------------------------------------------------------ */

/* Returns the table once it lacks this member, or NULL after printing why not. */
static const json_t *table_without(struct ctl *ctl, const char *table, const char *member,
                                   const char *progress)
{
    const char *path = path_of(ctl, "/v1/tables/%s", table);
    const json_t *described;

    while ((described = ctl_get(ctl, path)) != NULL && has(described, member)) {
        if (interrupted) {
            live(ctl, "");
            (void)fail(ctl, INTERRUPTED, "the cluster goes on %s. To see the result:", progress);
            (void)advise(ctl, "kvsctl tables show %s", quoted(ctl, table));
            return NULL;
        }
        live(ctl, progress);
        (void)nanosleep(&(struct timespec){.tv_nsec = LOOK_PAUSE_NS}, NULL);
    }
    live(ctl, "");
    return described;
}

enum outcome refusal_report(struct ctl *ctl, const json_t *refusal)
{
    const char *name = s_of(refusal, "name");

    return fail(ctl, REFUSED, "%s, because %s. The change was undone",
                strcmp(name, CHECK_NAME) == 0
                    ? "the check was not set"
                    : textf(ctl, "the index '%s' was not made unique", name),
                s_of(refusal, "reason"));
}

/* Whether the table has what the options have asked for. */
static int has_rules(struct ctl *ctl, const json_t *table)
{
    const char *given, *check = NULL;
    size_t at = 0;

    while ((given = option_next(ctl, "unique", &at)) != NULL) {
        size_t len = strcspn(given, ":");
        const json_t *index = index_in(table, "indexes", textf(ctl, "%.*s", (int)len, given));

        if (strcmp(s_of(index, "unique"), scope_of(given)) != 0) {
            return 0;
        }
    }
    for (at = 0; (given = option_next(ctl, "check", &at)) != NULL;) {
        check = strcmp(given, "none") == 0 ? "" : given;
    }
    return check == NULL || strcmp(s_of(table, "check"), check) == 0;
}

enum outcome rules_await(struct ctl *ctl, const json_t *changed)
{
    const char *name = ctl->line.words[0];
    const json_t *table = changed;

    if (!option_set(ctl, "check") && !option_set(ctl, "unique")) {
        return DONE;
    }
    if (has(changed, "unchecked_from")) {
        table =
            table_without(ctl, name, "unchecked_from", textf(ctl, "testing the items of %s", name));
    }
    if (table == NULL) {
        return ctl->outcome;
    }
    if (has_rules(ctl, table)) {
        return DONE;
    }
    if (!has(table, "refused_indexes")) {
        return fail(ctl, REFUSED, "somebody else has changed %s meanwhile", name);
    }
    return refusal_report(ctl, json_array_get(json_object_get(table, "refused_indexes"), 0));
}

enum outcome duplicates_await(struct ctl *ctl, const char *table)
{
    const json_t *described =
        table_without(ctl, table, "scan", textf(ctl, "scanning the unique indexes of %s", table));
    const json_t *pairs = json_object_get(described, "duplicates"), *pair;
    size_t i;

    if (described == NULL) {
        return ctl->outcome;
    }
    if (pairs == NULL) {
        return DONE;
    }
    (void)ctl_lose(ctl, NULL, "%s has all its items, but some break a unique index:", table);
    json_array_foreach(pairs, i, pair)
    {
        explain(ctl, textf(ctl, "In the index %s, %s.", s_of(pair, "index"), s_of(pair, "reason")));
    }
    explain(ctl, textf(ctl, "%sChange or delete one item of each pair, and then scan again:",
                       json_array_size(pairs) == DUPLICATES_MAX ? "There may be more. " : ""));
    (void)advise(ctl, "kvsctl tables change %s --scan-indexes", quoted(ctl, table));
    return DONE;
}

/* ---- showing --------------------------------------------------------------------------------- */

void rules_show(struct ctl *ctl, const json_t *table)
{
    const json_t *pair;
    size_t i;

    if (has(table, "check")) {
        (void)printf("\nEvery new value must pass this check%s:\n  %s\n",
                     has(table, "check_id") ? ", against which the stored items are being tested"
                                            : "",
                     shown(ctl, s_of(table, "check")));
    }
    if (has(table, "scan")) {
        (void)printf("\nIts unique indexes are being scanned for duplicates.\n");
    }
    if (!has(table, "duplicates")) {
        return;
    }
    (void)printf("\n");
    json_array_foreach(json_object_get(table, "duplicates"), i, pair)
    {
        (void)printf("In the unique index %s, %s.\n", s_of(pair, "index"),
                     shown(ctl, s_of(pair, "reason")));
    }
    (void)printf("Change or delete one item of each pair, and then scan again:\n");
    suggest(ctl, "kvsctl tables change %s --scan-indexes", s_of(table, "name"));
}
