/* SPDX-License-Identifier: MIT
 *
 * kvsctl items transact, batch. The server gets the file as it is, and judges it. kvsctl reads it
 * only to name its operations. */
#include <errno.h>
#include <inttypes.h>
#include <sys/random.h>

#include "items/items.h"

#define READ_SIZE 65536u

/* The table of a batch; NULL for a transaction, in which each operation names its own. */
static const char *batch_table(const struct ctl *ctl)
{
    return strcmp(ctl->line.command->verb, "batch") == 0 ? ctl->line.words[0] : NULL;
}

static const char *noun_of(const struct ctl *ctl)
{
    return batch_table(ctl) != NULL ? "batch" : "transaction";
}

static const char *table_in(const struct ctl *ctl, const json_t *operation)
{
    return batch_table(ctl) != NULL ? batch_table(ctl) : s_of(operation, "table");
}

/* Returns DONE, or another outcome after printing the reason. */
static enum outcome read_file(struct ctl *ctl, const char *path, struct kvs_buf *b)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rb");
    char chunk[READ_SIZE];
    size_t n;
    int error;

    if (file == NULL) {
        return fail(ctl, MISUSED, "cannot read %s: %s", path, strerror(errno));
    }
    do {
        n = fread(chunk, 1, sizeof chunk, file);
        kvs_buf_append(b, chunk, n);
    } while (n == sizeof chunk && b->len <= KVS_BATCH_BODY_SIZE_MAX);
    error = ferror(file) ? errno : 0;
    if (file != stdin) {
        (void)fclose(file);
    }
    if (error != 0) {
        return fail(ctl, MISUSED, "cannot read %s: %s", path, strerror(error));
    }
    if (b->len > KVS_BATCH_BODY_SIZE_MAX) {
        return fail(ctl, REFUSED, "nothing was changed: a %s has at most %s", noun_of(ctl),
                    bytes_text(ctl, KVS_BATCH_BODY_SIZE_MAX));
    }
    return DONE;
}

/* Returns the first character that is not white space, or 0. */
static char first_of(struct kvs_slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (strchr(" \t\r\n", text.ptr[i]) == NULL) {
            return text.ptr[i];
        }
    }
    return '\0';
}

/* Parses an array, or lines with one value each. The result is kept until the program ends. */
static json_t *list_in(struct ctl *ctl, struct kvs_slice text)
{
    int is_array = first_of(text) == '[';
    json_t *list = is_array ? exact_parse(text) : json_array();

    while (!is_array && text.len > 0) {
        const char *end = memchr(text.ptr, '\n', text.len);
        size_t len = end == NULL ? text.len : (size_t)(end - text.ptr) + 1;

        if (first_of(kvs_slice(text.ptr, len)) != '\0') {
            json_t *one = exact_parse(kvs_slice(text.ptr, len));

            (void)json_array_append_new(list, one == NULL ? json_null() : one);
        }
        text = kvs_slice(text.ptr + len, text.len - len);
    }
    (void)json_array_append_new(ctl->documents, list);
    return list;
}

static const char *key_in(const json_t *operation)
{
    return s_of(operation, has(operation, "key") ? "key" : "key_base64");
}

static const char *code_in(const json_t *result)
{
    return s_of(json_object_get(result, "problem"), "code");
}

static const char *value_in(struct ctl *ctl, const json_t *result)
{
    const json_t *o = has(result, "item") ? json_object_get(result, "item") : result;

    if (json_object_get(o, "json") != NULL) {
        return exact_json(ctl, json_object_get(o, "json"));
    }
    return has(o, "value_base64") ? "(binary)" : s_of(o, "value");
}

static void print_results(struct ctl *ctl, const json_t *operations, const json_t *results)
{
    struct table t;

    table_begin(&t, ctl, "OPERATION|TABLE|KEY|RESULT|VERSION|VALUE");
    for (size_t i = 0; i < json_array_size(results); i++) {
        const json_t *operation = json_array_get(operations, i), *r = json_array_get(results, i);
        const char *code = code_in(r);

        if (for_people(ctl)) {
            TABLE_ROW(&t, ' ', s_of(operation, "op"), table_in(ctl, operation), key_in(operation),
                      *code == '\0' ? "ok" : code, s_of(r, "version"), value_in(ctl, r));
        } else if (ctl->output == OUTPUT_NAME) {
            (void)puts(shown(ctl, key_in(operation)));
        } else {
            put_json(ctl, r);
        }
    }
    if (t.row_count > 0 && (!ctl->quiet || option_set(ctl, "read"))) {
        table_print(&t);
    }
}

/* Reports a failure that concerns the file, and not the way to the server. */
static enum outcome fail_refused(struct ctl *ctl, const json_t *operations,
                                 const struct kvs_result *r)
{
    const json_t *failed = json_array_get(operations, r->operation);
    const char *lead = option_set(ctl, "read") ? "" : "nothing was changed: ";

    if (fails_as_json(ctl)) {
        json_decref(ctl->answered);
        ctl->answered = json_loadb(r->body.ptr, r->body.len, 0, NULL); /* used by fail */
    }
    if (!r->has_operation) {
        return fail(ctl, outcome_of(r), "%s%s", lead, r->detail);
    }
    if (!has(failed, "op") || *table_in(ctl, failed) == '\0' || *key_in(failed) == '\0') {
        return fail(ctl, outcome_of(r), "%soperation %" PRIu32 ", counted from 0: %s", lead,
                    r->operation, r->detail);
    }
    return fail(ctl, outcome_of(r), "%soperation %" PRIu32 " (%s of '%s' in %s): %s", lead,
                r->operation, s_of(failed, "op"), key_in(failed), table_in(ctl, failed), r->detail);
}

/* A get or delete that finds no item has not failed. */
static enum outcome outcome_in(const json_t *operation, const json_t *result)
{
    const char *text = exact_text(json_object_get(result, "status")), *op = s_of(operation, "op");
    uint64_t status;

    if (kvs_u64_parse(kvs_slice_str(text == NULL ? "" : text), &status) != 0) {
        return REFUSED;
    }
    if (status == 404) {
        return strcmp(op, "get") == 0 || strcmp(op, "delete") == 0 ? DONE : MISSING;
    }
    if (json_is_true(json_object_get(json_object_get(result, "problem"), "retryable"))) {
        return LATER;
    }
    return status < 300 ? DONE : status == 412 ? CONDITION : REFUSED;
}

/* Reports the worst failure among the operations of a batch. In an atomic one, those that have not
 * caused it have the code "conflict". */
static enum outcome judge_results(struct ctl *ctl, const json_t *operations, const json_t *results,
                                  const char *key)
{
    size_t failed_count = 0, worst = 0;
    enum outcome how = DONE;

    for (size_t i = 0; i < json_array_size(results); i++) {
        enum outcome one = outcome_in(json_array_get(operations, i), json_array_get(results, i));

        failed_count += one != DONE;
        if (one > how ||
            (one == how && strcmp(code_in(json_array_get(results, worst)), "conflict") == 0)) {
            worst = i;
            how = one;
        }
    }
    if (how == DONE) {
        return DONE;
    }
    (void)fail(ctl, how, "%s: operation %zu, counted from 0: %s",
               option_set(ctl, "atomic")
                   ? "the batch has failed"
                   : textf(ctl, "%zu of %zu failed", failed_count, json_array_size(results)),
               worst, s_of(json_object_get(json_array_get(results, worst), "problem"), "detail"));
    if (how == LATER && !option_set(ctl, "read")) {
        explain(ctl, textf(ctl, "To retry safely, repeat the command with --idempotency-key %s",
                           quoted(ctl, key)));
    }
    return how;
}

static enum outcome report(struct ctl *ctl, const json_t *operations, struct kvs_result r)
{
    if (r.code == 0) {
        const json_t *results = list_in(ctl, r.body);

        print_results(ctl, operations, results);
        return batch_table(ctl) != NULL ? judge_results(ctl, operations, results, r.idempotency_key)
                                        : DONE;
    }
    if (option_set(ctl, "read")) {
        r.fate = KVS_FATE_NONE;
    } else if (r.fate == KVS_FATE_APPLIED) {
        ctl_warn(ctl, textf(ctl, "the %s has taken effect, but its results are missing: %s",
                            noun_of(ctl), r.detail));
        return DONE;
    } else if (option_set(ctl, "idempotency-key") && outcome_of(&r) == LATER) {
        r.fate = KVS_FATE_UNKNOWN; /* an earlier command may have applied it */
    }
    if (r.fate != KVS_FATE_UNKNOWN &&
        (r.has_operation || strcmp(r.problem, "table_not_found") == 0)) {
        return fail_refused(ctl, operations, &r);
    }
    return fail_result(ctl, &r);
}

static const char *path_for(struct ctl *ctl)
{
    const char *read = option_set(ctl, "read") ? "/read" : "";

    if (batch_table(ctl) == NULL) {
        return textf(ctl, "/v1/transactions%s", read);
    }
    return textf(ctl, "/v1/tables/%s/batch%s%s", encoded(ctl, kvs_slice_str(batch_table(ctl))),
                 read, option_set(ctl, "atomic") ? "?atomic=true" : "");
}

static enum outcome send_operations(struct ctl *ctl, struct kvs_slice body, const char *key)
{
    int only_reads = option_set(ctl, "read");
    const char *const headers[] = {textf(ctl, "Idempotency-Key: %s", key), NULL};
    const struct kvs_ask ask = {.verb = "POST",
                                .path = path_for(ctl),
                                .body = body,
                                .content_type = first_of(body) == '[' ? "application/json"
                                                                      : "application/x-ndjson",
                                .headers = only_reads ? NULL : headers,
                                .flags = KVS_ASK_REPEATABLE,
                                .try_timeout_ms = ctl->timeout_ms / 3};
    struct kvs_result *r = ctl_run(ctl, &ask), keyed = *r;
    enum outcome how;

    keyed.idempotency_key = key;
    ctl->act = textf(ctl, "the %s took effect", noun_of(ctl));
    how = report(ctl, list_in(ctl, body), keyed);
    kvs_result_free(r);
    return how;
}

static enum outcome transact_run(struct ctl *ctl)
{
    const char *key = option_text(ctl, "idempotency-key");
    const struct line *line = &ctl->line;
    int has_file = line->word_count > 1 || batch_table(ctl) == NULL;
    uint64_t random[2];
    struct kvs_buf body;
    enum outcome how;

    if (key != NULL && *key == '\0') {
        return fail(ctl, MISUSED, "the idempotency key is empty");
    }
    if (key == NULL) {
        if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random) {
            return fail(ctl, REFUSED, "cannot make an idempotency key: %s", strerror(errno));
        }
        key = textf(ctl, "%016" PRIx64 "%016" PRIx64, random[0], random[1]);
    }
    kvs_buf_init(&body, &ctl_heap, &ctl_memory);
    how = read_file(ctl, has_file ? line->words[line->word_count - 1] : "-", &body);
    if (how == DONE && first_of(kvs_buf_slice(&body)) == '\0') {
        how = fail(ctl, MISUSED, "there are no operations. Give a JSON array, or one on each line");
    }
    if (how == DONE) {
        how = send_operations(ctl, kvs_buf_slice(&body), key);
    }
    kvs_buf_fini(&body);
    return how;
}

static const struct option_row TRANSACT_OPTIONS[] = {
    {"read", NULL, "only gets and checks, as of one moment;\na viewer's token is enough",
     OPTION_FLAG},
    {OPTION_IDEMPOTENCY},
    {NULL, NULL, NULL, 0},
};

static const struct option_row BATCH_OPTIONS[] = {
    {"atomic", NULL, "all operations take effect, or none", OPTION_FLAG},
    {"read", NULL, "only gets; a viewer's token is enough", OPTION_FLAG},
    {OPTION_IDEMPOTENCY},
    {NULL, NULL, NULL, 0},
};

const struct command TRANSACT_COMMANDS[] = {
    {"items", "batch", "TABLE [FILE]", "run many operations on one table", BATCH_OPTIONS,
     "kvsctl items batch stock new.json  # a JSON array, or one operation per line\n"
     "echo '{\"op\":\"add\",\"key\":\"tea\"}' | kvsctl items batch stock --atomic",
     transact_run, COMMAND_READS_STDIN, NULL},
    {"items", "transact", "FILE", "run operations on any tables, all or none", TRANSACT_OPTIONS,
     "kvsctl items transact order.json  # a JSON array, or one operation per line\n"
     "echo '{\"op\":\"add\",\"table\":\"stock\",\"key\":\"tea\"}' | kvsctl items transact -\n"
     "kvsctl items transact --read balances.ndjson",
     transact_run, 0, NULL},
    {.noun = NULL},
};
