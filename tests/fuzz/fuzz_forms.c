/* SPDX-License-Identifier: MIT
 *
 * Eight lines: a value, a filter, a merge patch, a JSON Patch, a selection, the path of an index,
 * and the paths of statistics and of their groups. Each form is tried on the value. Jansson judges
 * what is JSON, and makes the same merge. */
#include <jansson.h>

#include "fuzz_world.h"
#include "index_paths.h"
#include "pointer.h"
#include "json/forms.h"
#include "json/stats.h"

#define FLAGS      (JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL)
#define VALUE_SIZE 65536u

static struct kvs_slice line_take(struct kvs_slice *rest)
{
    const char *end = memchr(rest->ptr, '\n', rest->len);
    struct kvs_slice line =
        kvs_slice(rest->ptr, end == NULL ? rest->len : (size_t)(end - rest->ptr));
    size_t taken = line.len + (end != NULL);

    *rest = kvs_slice(rest->ptr + taken, rest->len - taken);
    return line;
}

static json_t *load(struct kvs_slice text)
{
    return json_loadb(text.ptr, text.len, FLAGS | JSON_REJECT_DUPLICATES, NULL);
}

static void json_check(struct kvs_slice text)
{
    json_error_t error;
    json_t *tree = text.ptr == NULL ? json_null() : json_loadb(text.ptr, text.len, FLAGS, &error);

    FUZZ_CHECK(tree != NULL || json_error_code(&error) == json_error_numeric_overflow ||
                   json_error_code(&error) == json_error_null_byte_in_key,
               "a result is not JSON");
    json_decref(tree);
}

static enum forms_outcome apply(struct kvs_arena *arena, struct forms forms, struct kvs_slice value,
                                struct forms_result *ret)
{
    struct parsed_forms *parsed;
    enum forms_outcome outcome = forms_parse(arena, &forms, &parsed, ret);

    if (outcome == FORMS_DONE) {
        outcome = forms_apply(arena, parsed, value, TEXT_UNKNOWN, VALUE_SIZE, ret);
    }
    if (ret->state != TEXT_UNKNOWN && outcome != FORMS_TOO_COSTLY) {
        struct forms_result again;

        FUZZ_CHECK(forms_apply(arena, parsed, value, ret->state, VALUE_SIZE, &again) == outcome &&
                       kvs_slice_eq(again.selected, ret->selected),
                   "a value that was checked before gives another result");
        FUZZ_CHECK(forms_examine(arena->host, value) == ret->state, "a put finds another state");
    }
    FUZZ_CHECK(outcome != FORMS_NO_MEMORY, "a failure has no reason");
    FUZZ_CHECK((outcome != FORMS_MALFORMED && outcome != FORMS_MISFIT) || ret->detail[0] != '\0',
               "a refusal has no message");
    FUZZ_CHECK(ret->patched.len <= VALUE_SIZE, "a result is too large");
    json_check(ret->patched);
    json_check(ret->selected);
    return outcome;
}

/* A filter and its negation do not both hold. */
static void filter_try(struct kvs_arena *arena, struct kvs_slice value, struct kvs_slice where)
{
    char *negation = kvs_arena_xcalloc(arena, where.len + 3);
    struct forms_result result;

    if (apply(arena, (struct forms){.where = where}, value, &result) != FORMS_DONE) {
        return;
    }
    negation[0] = '!';
    negation[1] = '(';
    memcpy(negation + 2, where.ptr, where.len);
    negation[where.len + 2] = ')';
    where = kvs_slice(negation, where.len + 3);
    FUZZ_CHECK(apply(arena, (struct forms){.where = where}, value, &result) != FORMS_DONE,
               "a filter and its negation hold");
}

/* Takes the reference to `target`, which may be NULL. */
static json_t *merged(json_t *target, json_t *patch)
{
    const char *name;
    json_t *member;

    if (!json_is_object(patch) || !json_is_object(target)) {
        json_decref(target);
        target = json_is_object(patch) ? json_object() : json_incref(patch);
    }
    json_object_foreach(patch, name, member)
    {
        if (json_is_null(member)) {
            (void)json_object_del(target, name);
        } else {
            (void)json_object_set_new(
                target, name, merged(json_deep_copy(json_object_get(target, name)), member));
        }
    }
    return target;
}

static void merge_try(struct kvs_arena *arena, struct kvs_slice value, struct kvs_slice patch)
{
    json_t *expected = load(value), *change = load(patch), *got = NULL;
    struct forms_result result;

    if (apply(arena, (struct forms){.patch = patch}, value, &result) == FORMS_DONE &&
        expected != NULL && change != NULL) {
        expected = merged(expected, change);
        got = load(result.patched);
        FUZZ_CHECK(json_equal(got, expected), "a merge has another result");
    }
    json_decref(expected);
    json_decref(change);
    json_decref(got);
}

/* A selection of a selection changes nothing. */
static void selection_try(struct kvs_arena *arena, struct kvs_slice value, struct kvs_slice select)
{
    struct forms_result once, twice;

    if (apply(arena, (struct forms){.select = select}, value, &once) == FORMS_DONE &&
        once.selected.ptr != NULL &&
        apply(arena, (struct forms){.select = select}, once.selected, &twice) == FORMS_DONE) {
        FUZZ_CHECK(kvs_slice_eq(once.selected, twice.selected), "a selection is not stable");
    }
}

static int on_index_value(void *arg, const struct kvs_json_value *v)
{
    const struct kvs_slice *value = arg;

    FUZZ_CHECK(v->type != KVS_JSON_STRING || (v->text.ptr > value->ptr &&
                                              v->text.ptr + v->text.len < value->ptr + value->len),
               "an indexed string is outside its document");
    return 0;
}

static void index_try(struct kvs_arena *arena, struct kvs_slice value, struct kvs_slice path)
{
    const char *text = kvs_arena_strdup(arena, path);
    struct pointer_document document;
    struct index_paths paths;
    struct kvs_error err = {0};

    if (text[0] != '$' || strlen(text) >= INDEX_PATH_SIZE) {
        return;
    }
    if (index_paths_parse(arena, text, "", &paths, &err) != 0) {
        FUZZ_CHECK(err.msg[0] != '\0', "a refused path has no message");
        return;
    }
    for (uint32_t i = 0; i < paths.count && pointer_open(value, &document); i++) {
        (void)pointer_follow(&document, index_member_steps(&paths, i), on_index_value, &value);
    }
}

/* The statistics of a value are JSON, whatever its numbers are. */
static void stats_try(struct kvs_arena *arena, struct kvs_slice value, struct kvs_slice of,
                      struct kvs_slice group_by)
{
    const char *detail;
    struct stats *stats =
        stats_parse(arena, of, group_by.len > 0 ? group_by : kvs_slice(NULL, 0), &detail);
    struct forms_result all;
    struct kvs_buf b;

    if (stats == NULL || !stats_begin(stats, arena) ||
        apply(arena, (struct forms){.select = kvs_slice_str("$")}, value, &all) != FORMS_DONE) {
        return;
    }
    if (stats_add(stats, all.selected, NULL, &detail) &&
        stats_add(stats, all.selected, NULL, &detail)) {
        kvs_buf_init(&b, arena->host, &(struct kvs_mem_tag){"fuzz"});
        stats_put(stats, &b);
        json_check(kvs_buf_slice(&b));
        kvs_buf_fini(&b);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kvs_slice rest = size == 0 ? kvs_slice_str("") : kvs_slice(data, size);
    struct kvs_slice value = line_take(&rest), of;
    struct forms operations = {.patch_format = PATCH_OPERATIONS};
    struct forms_result result;
    struct fuzz_world world;
    struct kvs_arena arena;

    fuzz_world_open(&world);
    kvs_arena_init(&arena, world.host, NULL, 0);
    filter_try(&arena, value, line_take(&rest));
    merge_try(&arena, value, line_take(&rest));
    operations.patch = line_take(&rest);
    (void)apply(&arena, operations, value, &result);
    selection_try(&arena, value, line_take(&rest));
    index_try(&arena, value, line_take(&rest));
    of = line_take(&rest);
    stats_try(&arena, value, of, line_take(&rest));
    kvs_arena_fini(&arena);
    fuzz_world_close(&world);
    return 0;
}
