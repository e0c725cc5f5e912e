/* SPDX-License-Identifier: MIT
 *
 * Reading histories. */
#include "history_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define WORDS_OF_LINE 12
#define LINE_MAX_SIZE 4096

static void *must(void *p)
{
    if (p == NULL) {
        abort();
    }
    return p;
}

static uint32_t hash_of(const char *text)
{
    uint32_t h = 2166136261u;

    for (; *text != '\0'; text++) {
        h = (h ^ (unsigned char)*text) * 16777619u;
    }
    return h;
}

static uint32_t *slot_of(const struct history *h, const char *text)
{
    uint32_t i = hash_of(text) & (h->slot_count - 1);

    while (h->slots[i] != 0 && strcmp(h->words[h->slots[i] - 1], text) != 0) {
        i = (i + 1) & (h->slot_count - 1);
    }
    return &h->slots[i];
}

/* The number of a word. */
static uint32_t word(struct history *h, const char *text)
{
    uint32_t *slot = slot_of(h, text);

    if (*slot != 0) {
        return *slot - 1;
    }
    h->words = must(realloc(h->words, (h->word_count + 1u) * sizeof *h->words));
    h->words[h->word_count++] = must(strdup(text));
    *slot = h->word_count;
    if (h->word_count * 2 > h->slot_count) {
        free(h->slots);
        h->slot_count *= 2;
        h->slots = must(calloc(h->slot_count, sizeof *h->slots));
        for (uint32_t i = 0; i < h->word_count; i++) {
            *slot_of(h, h->words[i]) = i + 1;
        }
    }
    return h->word_count - 1;
}

void history_init(struct history *h)
{
    *h = (struct history){.mark = UINT64_MAX, .slot_count = 1024};
    h->slots = must(calloc(h->slot_count, sizeof *h->slots));
    (void)word(h, "nil");
    (void)word(h, "-");
}

void history_fini(struct history *h)
{
    for (uint32_t i = 0; i < h->word_count; i++) {
        free(h->words[i]);
    }
    free(h->words);
    free(h->slots);
    free(h->ops);
}

/* The index of the word in a list that ends with NULL; -1: not found. */
static int one_of(const char *text, const char *const *names)
{
    for (int i = 0; names[i] != NULL; i++) {
        if (strcmp(text, names[i]) == 0) {
            return i;
        }
    }
    return -1;
}

static int number(const char *text, uint64_t *ret)
{
    char *end;

    errno = 0;
    *ret = strtoull(text, &end, 10);
    return *text >= '0' && *text <= '9' && *end == '\0' && errno == 0 ? 0 : -1;
}

/* "a<sep>b": a as a number, the rest as text. */
static int split(char *text, char sep, uint64_t *ret_a, char **ret_b)
{
    char *at = strchr(text, sep);

    if (at == NULL) {
        return -1;
    }
    *at = '\0';
    *ret_b = at + 1;
    return number(text, ret_a);
}

static const char *read_place(struct history *h, struct history_op *op, char *version, char *place)
{
    uint64_t v;
    char *rest;

    op->node = HISTORY_NOTHING;
    if (strcmp(version, "-") != 0) {
        if (split(version, '-', &op->epoch, &rest) != 0 || number(rest, &op->offset) != 0) {
            return "version";
        }
        op->versioned = 1;
    }
    if (strcmp(place, "-") != 0) {
        if (split(place, '@', &v, &rest) != 0 || v > UINT32_MAX || *rest == '\0') {
            return "place";
        }
        op->partition = (uint32_t)v;
        op->node = word(h, rest);
    }
    return NULL;
}

/* Checks that the words of an operation fit together. NULL: they do; otherwise the name of the
 * wrong one. */
static const char *judge(const struct history_op *op)
{
    int reads = op->kind == HISTORY_GET || op->kind == HISTORY_ANY;
    int sets = op->kind == HISTORY_PUT || op->kind == HISTORY_CAS;

    if (op->end < op->begin || (op->end == UINT64_MAX && op->outcome != HISTORY_UNKNOWN)) {
        return "end";
    }
    if (op->key <= HISTORY_NOTHING) {
        return "key";
    }
    if (sets != (op->value > HISTORY_NOTHING)) {
        return "value";
    }
    if ((op->kind == HISTORY_CAS) != (op->expect != HISTORY_NOTHING)) {
        return "expect";
    }
    if (op->outcome == HISTORY_FAILED && op->kind != HISTORY_CAS && op->kind != HISTORY_DEL) {
        return "outcome";
    }
    return reads && (op->outcome == HISTORY_OK) == (op->seen == HISTORY_NOTHING) ? "seen" : NULL;
}

static const char *read_words(struct history *h, struct history_op *op, char **w)
{
    static const char *const KINDS[] = {"put", "del", "cas", "get", "any", NULL};
    static const char *const OUTCOMES[] = {"ok", "failed", "not_applied", "unknown", NULL};
    static const char *const TOLD[] = {"-", "new", "old", NULL};
    int kind = one_of(w[3], KINDS), outcome = one_of(w[7], OUTCOMES), told = one_of(w[8], TOLD);
    uint64_t client;

    if (number(w[0], &client) != 0 || client > UINT32_MAX) {
        return "client";
    }
    op->client = (uint32_t)client;
    op->end = UINT64_MAX;
    if (number(w[1], &op->begin) != 0) {
        return "begin";
    }
    if (strcmp(w[2], "-") != 0 && number(w[2], &op->end) != 0) {
        return "end";
    }
    if (kind < 0 || outcome < 0) {
        return kind < 0 ? "op" : "outcome";
    }
    op->kind = (enum history_kind)kind;
    op->outcome = (enum history_outcome)outcome;
    op->key = word(h, w[4]);
    op->value = word(h, w[5]);
    op->expect = word(h, w[6]);
    op->seen = HISTORY_NOTHING;
    if (op->kind == HISTORY_GET || op->kind == HISTORY_ANY) {
        op->seen = word(h, w[8]);
    } else if (told < 0) {
        return "seen";
    } else {
        op->told = (enum history_told)told;
    }
    op->slack_ns = HISTORY_SLACK_NS;
    if (number(w[11], &op->ttl_ms) != 0 || op->ttl_ms > UINT32_MAX) {
        return "ttl";
    }
    return read_place(h, op, w[9], w[10]);
}

static const char *read_line(struct history *h, struct history_op *op, char *line)
{
    char *w[WORDS_OF_LINE + 1], *rest = line;
    const char *wrong;
    int n = 0;

    for (char *p; n <= WORDS_OF_LINE && (p = strtok_r(rest, " \n", &rest)) != NULL;) {
        w[n++] = p;
    }
    if (n != WORDS_OF_LINE) {
        return "number of words";
    }
    wrong = read_words(h, op, w);
    return wrong != NULL ? wrong : judge(op);
}

static int by_begin(const void *a, const void *b)
{
    const struct history_op *x = a, *y = b;

    if (x->begin != y->begin) {
        return x->begin < y->begin ? -1 : 1;
    }
    return x->line < y->line ? -1 : x->line > y->line;
}

int history_read(struct history *h, FILE *f, const char *name, FILE *errors)
{
    char line[LINE_MAX_SIZE];
    uint32_t cap = h->count;

    for (uint32_t n = 1; fgets(line, sizeof line, f) != NULL; n++) {
        struct history_op op = {.line = n};
        const char *wrong;

        if (line[0] == '#' || line[0] == '\n') {
            continue;
        }
        if (line[0] == '!') {
            uint64_t at = strtoull(line + 1, NULL, 10);

            h->mark = at < h->mark ? at : h->mark;
            continue;
        }
        wrong = strchr(line, '\n') == NULL ? "end of the line" : read_line(h, &op, line);
        if (wrong != NULL) {
            (void)fprintf(errors, "%s:%u: wrong %s\n", name, n, wrong);
            return -1;
        }
        if (h->count == cap) {
            cap = cap == 0 ? 1024 : cap * 2;
            h->ops = must(realloc(h->ops, cap * sizeof *h->ops));
        }
        h->ops[h->count++] = op;
    }
    if (ferror(f)) {
        (void)fprintf(errors, "%s: %s\n", name, strerror(errno));
        return -1;
    }
    if (h->count > 0) {
        qsort(h->ops, h->count, sizeof *h->ops, by_begin);
    }
    return 0;
}
