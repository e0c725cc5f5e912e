/* SPDX-License-Identifier: MIT
 *
 * The rules that a history must fulfil: see history_file.h and invariants 1, 2, 3, 5, 6, 9 of the
 * rules of replication. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "history_file.h"
#include "linear.h"

#define MS 1000000ull

static const char *const KINDS[] = {"put", "del", "cas", "get", "any"};
static const char *const OUTCOMES[] = {"ok", "failed", "not_applied", "unknown"};

static void *must(void *p)
{
    if (p == NULL) {
        abort();
    }
    return p;
}

static void print_op(const struct history *h, const struct history_op *op, FILE *out)
{
    (void)fprintf(out, "    client %-3u %12" PRIu64 " .. ", op->client, op->begin);
    if (op->end == UINT64_MAX) {
        (void)fprintf(out, "%12s", "-");
    } else {
        (void)fprintf(out, "%12" PRIu64, op->end);
    }
    (void)fprintf(out, "  %s %s", KINDS[op->kind], h->words[op->key]);
    if (op->value > HISTORY_NOTHING) {
        (void)fprintf(out, " = %s", h->words[op->value]);
    }
    if (op->expect != HISTORY_NOTHING) {
        (void)fprintf(out, " if %s", h->words[op->expect]);
    }
    (void)fprintf(out, ": %s", OUTCOMES[op->outcome]);
    if (op->seen != HISTORY_NOTHING) {
        (void)fprintf(out, " %s", h->words[op->seen]);
    }
    if (op->told != HISTORY_TOLD_NOTHING) {
        (void)fputs(op->told == HISTORY_TOLD_NEW ? " created" : " replaced", out);
    }
    if (op->versioned) {
        (void)fprintf(out, " version %" PRIu64 "-%" PRIu64, op->epoch, op->offset);
    }
    if (op->node != HISTORY_NOTHING) {
        (void)fprintf(out, " partition %u at %s", op->partition, h->words[op->node]);
    }
    (void)fputc('\n', out);
}

/* Prints a violation: a sentence and the two operations that prove it (b may be NULL). */
static uint32_t violation(const struct history *h, FILE *out, const char *what,
                          const struct history_op *a, const struct history_op *b)
{
    (void)fprintf(out, "VIOLATION  %s\n", what);
    print_op(h, a, out);
    if (b != NULL) {
        print_op(h, b, out);
    }
    return 1;
}

static int writes(const struct history_op *op)
{
    return op->kind <= HISTORY_CAS;
}

/* ---- registers ------------------------------------------------------------------------------- */

/* Converts an operation to an access of a register: the state it needs and the state it leaves. 0:
 * it proves nothing. */
static int as_linear(const struct history_op *op, struct linear_op *ret)
{
    int maybe = op->outcome == HISTORY_UNKNOWN, ok = op->outcome == HISTORY_OK;

    *ret = (struct linear_op){.begin = op->begin, .end = op->end, .maybe = (uint8_t)maybe};
    if (op->kind == HISTORY_ANY || op->outcome == HISTORY_NOT_APPLIED ||
        (maybe && op->kind == HISTORY_GET)) {
        return 0;
    }
    ret->writes = (uint8_t)(op->kind != HISTORY_GET && op->outcome != HISTORY_FAILED);
    ret->left = op->kind == HISTORY_DEL ? LINEAR_ABSENT : op->value;
    switch (op->kind) {
    case HISTORY_PUT:
        if (op->told != HISTORY_TOLD_NOTHING) {
            ret->need = op->told == HISTORY_TOLD_NEW ? LINEAR_NEED_IS : LINEAR_NEED_IS_NOT;
        }
        break;
    case HISTORY_DEL:
        ret->need = maybe ? LINEAR_NEED_NOTHING : ok ? LINEAR_NEED_IS_NOT : LINEAR_NEED_IS;
        break;
    case HISTORY_CAS:
        ret->need = op->outcome == HISTORY_FAILED ? LINEAR_NEED_IS_NOT : LINEAR_NEED_IS;
        ret->needed = op->expect;
        break;
    default:
        ret->need = LINEAR_NEED_IS;
        ret->needed = op->seen;
    }
    return 1;
}

/* The expiry of a value as an operation. */
static int expiry(const struct history_op *op, struct linear_op *ret)
{
    if (op->ttl_ms == 0 || op->value <= HISTORY_NOTHING || op->outcome == HISTORY_FAILED ||
        op->outcome == HISTORY_NOT_APPLIED) {
        return 0;
    }
    *ret = (struct linear_op){.begin = op->begin + op->ttl_ms * MS - op->slack_ns,
                              .end = op->end + op->ttl_ms * MS + op->slack_ns,
                              .need = LINEAR_EXPIRES,
                              .needed = op->value,
                              .maybe = op->outcome == HISTORY_UNKNOWN};
    if (op->ttl_ms * MS < op->slack_ns) {
        ret->begin = op->begin;
    }
    return 1;
}

static void explain(const struct history *h, const struct history_op *const *of,
                    const struct linear_op *lin, const struct linear_report *report, FILE *out)
{
    (void)fprintf(out, "VIOLATION  key %s: no order of these explains their answers\n",
                  h->words[of[report->window[0]]->key]);
    for (uint32_t i = 0; i < report->window_count; i++) {
        uint32_t k = report->window[i];

        if (lin[k].need == LINEAR_EXPIRES) {
            (void)fprintf(out, "    %-10s %12" PRIu64 " .. the deadline of %s\n", "", lin[k].begin,
                          h->words[of[k]->value]);
        } else {
            print_op(h, of[k], out);
        }
    }
}

static uint32_t check_key(const struct history *h, const struct history_op *const *ops, uint32_t n,
                          const struct history_limits *limits, struct history_verdict *v, FILE *out)
{
    static struct linear_op lin[LINEAR_OPS_MAX];
    static const struct history_op *of[LINEAR_OPS_MAX]; /* each operation can result in two */
    struct linear_report report;
    enum linear_verdict verdict;
    uint32_t count = 0;

    if (n > HISTORY_KEY_OPS) {
        (void)fprintf(out, "UNDECIDED  key %s: %u operations, more than %u\n",
                      h->words[ops[0]->key], n, HISTORY_KEY_OPS);
        v->undecided++;
        return 0;
    }
    for (uint32_t i = 0; i < n; i++) {
        of[count] = ops[i];
        count += (uint32_t)as_linear(ops[i], &lin[count]);
        if (ops[i]->ttl_ms != 0) {
            of[count] = ops[i];
            count += (uint32_t)expiry(ops[i], &lin[count]);
        }
    }
    verdict = linear_explain(lin, count, limits->steps_max, &report);
    v->steps += report.steps;
    if (verdict == LINEAR_UNDECIDED) {
        (void)fprintf(out, "UNDECIDED  key %s: not within %" PRIu64 " steps\n",
                      h->words[ops[0]->key], limits->steps_max);
        v->undecided++;
    }
    if (verdict == LINEAR_BAD) {
        explain(h, of, lin, &report, out);
        free(report.window);
    }
    return verdict == LINEAR_BAD;
}

static int by_key(const void *a, const void *b)
{
    const struct history_op *x = *(const struct history_op *const *)a;
    const struct history_op *y = *(const struct history_op *const *)b;

    if (x->key != y->key) {
        return x->key < y->key ? -1 : 1;
    }
    return x < y ? -1 : x > y;
}

/* Pointers to the operations, sorted by key and begin. */
static const struct history_op **ops_by_key(const struct history *h)
{
    const struct history_op **all = must(calloc(h->count + 1u, sizeof *all));

    for (uint32_t i = 0; i < h->count; i++) {
        all[i] = &h->ops[i];
    }
    qsort(all, h->count, sizeof *all, by_key);
    return all;
}

uint32_t history_check_keys(const struct history *h, const struct history_limits *limits,
                            struct history_verdict *v, FILE *out)
{
    const struct history_op **all = ops_by_key(h);
    uint32_t bad = 0;

    for (uint32_t i = 0, end; i < h->count; i = end) {
        for (end = i + 1; end < h->count && all[end]->key == all[i]->key;) {
            end++;
        }
        bad += check_key(h, &all[i], end - i, limits, v, out);
        v->keys++;
    }
    free(all);
    return bad;
}

/* ---- reads of any replica -------------------------------------------------------------------- */

/* The operation that wrote each value: [word], or NULL. */
static const struct history_op **writers_of(const struct history *h, uint32_t *bad, FILE *out)
{
    const struct history_op **by = must(calloc(h->word_count, sizeof *by));

    for (uint32_t i = 0; i < h->count; i++) {
        const struct history_op *op = &h->ops[i];

        if (op->value <= HISTORY_NOTHING) {
            continue;
        }
        if (by[op->value] != NULL) {
            *bad += violation(h, out, "the history itself is wrong: one value written twice",
                              by[op->value], op);
        }
        by[op->value] = op;
    }
    return by;
}

/* Checks a read from any replica against the operation that wrote the value. */
static uint32_t check_source(const struct history *h, const struct history_op *read,
                             const struct history_op *w, FILE *out)
{
    if (w == NULL || w->key != read->key || w->outcome == HISTORY_NOT_APPLIED ||
        w->outcome == HISTORY_FAILED) {
        return violation(h, out, "a value is read that was never written", read, w);
    }
    if (w->begin > read->end) {
        return violation(h, out, "a value is read before it was written", read, w);
    }
    if (w->ttl_ms != 0 && w->outcome == HISTORY_OK &&
        read->begin > w->end + w->ttl_ms * MS + w->slack_ns) {
        return violation(h, out, "a value is read after its deadline", w, read);
    }
    return 0;
}

/* Checks the operations of one key, sorted by begin: no replica returns a value that does not exist
 * at that time, and no session goes back in time. */
static uint32_t check_key_sessions(const struct history *h, const struct history_op *const *ops,
                                   uint32_t n, FILE *out)
{
    uint32_t bad = 0;

    for (uint32_t i = 0; i < n; i++) {
        const struct history_op *a = ops[i];

        if (a->kind != HISTORY_ANY || a->outcome != HISTORY_OK || !a->versioned) {
            continue;
        }
        for (uint32_t k = i + 1; k < n; k++) {
            const struct history_op *b = ops[k];

            if (b->begin <= a->end || b->outcome != HISTORY_OK || !b->versioned ||
                b->offset >= a->offset || writes(b)) {
                continue;
            }
            if (b->kind == HISTORY_GET) {
                bad += violation(h, out, "a replica showed what was not committed", a, b);
                break;
            }
            if (b->client == a->client) {
                bad += violation(h, out, "reads of one session go back", a, b);
                break;
            }
        }
    }
    return bad;
}

uint32_t history_check_sessions(const struct history *h, FILE *out)
{
    uint32_t bad = 0;
    const struct history_op **by = writers_of(h, &bad, out), **all = ops_by_key(h);

    for (uint32_t i = 0, end; i < h->count; i = end) {
        for (end = i; end < h->count && all[end]->key == all[i]->key; end++) {
            const struct history_op *op = all[end];

            if (op->kind == HISTORY_ANY && op->seen > HISTORY_NOTHING) {
                bad += check_source(h, op, by[op->seen], out);
            }
        }
        bad += check_key_sessions(h, &all[i], end - i, out);
    }
    free(by);
    free(all);
    return bad;
}

/* ---- versions: one log per partition --------------------------------------------------------- */

/* Whether the position of the write in the log is known. */
static int placed(const struct history_op *op)
{
    return writes(op) && op->outcome == HISTORY_OK && op->versioned && op->node != HISTORY_NOTHING;
}

static int by_offset(const void *a, const void *b)
{
    const struct history_op *x = *(const struct history_op *const *)a;
    const struct history_op *y = *(const struct history_op *const *)b;

    if (x->partition != y->partition) {
        return x->partition < y->partition ? -1 : 1;
    }
    if (x->offset != y->offset) {
        return x->offset < y->offset ? -1 : 1;
    }
    return x < y ? -1 : x > y;
}

/* Checks neighbours in the log of a partition. */
static uint32_t check_neighbours(const struct history *h, const struct history_op *a,
                                 const struct history_op *b, FILE *out)
{
    if (a->offset == b->offset) {
        return violation(h, out, "two acknowledged writes at one place of the log", a, b);
    }
    if (b->epoch < a->epoch) {
        return violation(h, out, "the epoch goes back along the log", a, b);
    }
    if (a->epoch == b->epoch && a->node != b->node) {
        return violation(h, out, "two leaders in one epoch", a, b);
    }
    return 0;
}

/* A write acknowledged before another one began precedes it in the log. ops: sorted by offset. */
static uint32_t check_order(const struct history *h, const struct history_op *const *ops,
                            uint32_t n, FILE *out)
{
    const struct history_op *first = NULL; /* the earliest end of those further on in the log */

    for (uint32_t i = n; i-- > 0;) {
        if (first != NULL && first->end < ops[i]->begin) {
            return violation(h, out, "the high watermark went back: a later write is nearer", first,
                             ops[i]);
        }
        first = first == NULL || ops[i]->end < first->end ? ops[i] : first;
    }
    return 0;
}

/* A version that is read must be the version that was acknowledged. */
static uint32_t check_read_versions(const struct history *h, FILE *out)
{
    uint32_t bad = 0;
    const struct history_op **by = must(calloc(h->word_count, sizeof *by));

    for (uint32_t i = 0; i < h->count; i++) {
        const struct history_op *op = &h->ops[i];

        if (op->value > HISTORY_NOTHING && op->outcome == HISTORY_OK && op->versioned) {
            by[op->value] = op;
        }
    }
    for (uint32_t i = 0; i < h->count; i++) {
        const struct history_op *op = &h->ops[i], *w = by[op->seen];

        if (!writes(op) && op->seen > HISTORY_NOTHING && op->versioned && w != NULL &&
            (w->epoch != op->epoch || w->offset != op->offset)) {
            bad += violation(h, out, "a value is read with another version than was told", w, op);
        }
    }
    free(by);
    return bad;
}

uint32_t history_check_versions(const struct history *h, FILE *out)
{
    const struct history_op **all = must(calloc(h->count + 1u, sizeof *all));
    uint32_t n = 0, bad = check_read_versions(h, out);

    for (uint32_t i = 0; i < h->count; i++) {
        if (placed(&h->ops[i])) {
            all[n++] = &h->ops[i];
        }
    }
    qsort(all, n, sizeof *all, by_offset);
    for (uint32_t i = 0, end; i < n; i = end) {
        for (end = i + 1; end < n && all[end]->partition == all[i]->partition; end++) {
            bad += check_neighbours(h, all[end - 1], all[end], out);
        }
        bad += check_order(h, &all[i], end - i, out);
    }
    free(all);
    return bad;
}

/* ---- all ------------------------------------------------------------------------------------- */

void history_check(const struct history *h, const struct history_limits *limits,
                   struct history_verdict *ret, FILE *out)
{
    uint32_t before = 0;

    *ret = (struct history_verdict){0};
    for (uint32_t i = 0; i < h->count; i++) {
        const struct history_op *op = &h->ops[i];

        if (writes(op)) {
            ret->acknowledged += op->outcome == HISTORY_OK;
            before += op->outcome == HISTORY_OK && op->end < h->mark;
        }
        ret->unknown += op->outcome == HISTORY_UNKNOWN;
        ret->not_applied += op->outcome == HISTORY_NOT_APPLIED;
    }
    ret->light = before < limits->load_min;
    ret->violations = history_check_keys(h, limits, ret, out);
    ret->violations += history_check_sessions(h, out);
    ret->violations += history_check_versions(h, out);
}
