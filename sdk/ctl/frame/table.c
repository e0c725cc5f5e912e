/* SPDX-License-Identifier: MIT
 *
 * Tables on a terminal. A line consists of a mark and the columns, separated by two spaces. */
#include "frame/ctl.h"

#define TEXT_MIN 16u /* columns of text are not shortened further */
#define LAST_MIN 8u  /* minimum width of the last column */

void table_begin(struct table *t, struct ctl *ctl, const char *columns)
{
    size_t n = 0, len;

    memset(t, 0, sizeof *t);
    t->ctl = ctl;
    do {
        t->right[n] = *columns == '>';
        t->whole[n] = *columns == '>' || *columns == '=';
        columns += t->whole[n];
        len = strcspn(columns, "|");
        t->heads[n++] = textf(ctl, "%.*s", (int)len, columns);
        columns += len;
    } while (*columns++ == '|' && n < COLUMNS_MAX);
    t->column_count = n;
}

void table_row(struct table *t, char mark, const char *const *cells)
{
    struct cell_row *row = kvs_arena_alloc(&t->ctl->arena, sizeof *row);

    *row = (struct cell_row){.mark = mark};
    for (size_t i = 0; i < t->column_count; i++) {
        row->cells[i] = cells[i] == NULL ? NULL : shown(t->ctl, cells[i]);
    }
    if (t->last == NULL) {
        t->first = row;
    } else {
        t->last->next = row;
    }
    t->last = row;
    t->row_count++;
}

/* Shortens the widest columns of text until all columns fit. The last one counts with its minimum
 * width, because measure() shortens it later. */
static void cut_widest(struct table *t)
{
    size_t last = t->column_count - 1, sum = 0;

    for (size_t i = 0; i <= last; i++) {
        int least = i == last && !t->whole[i] && t->widths[i] > LAST_MIN;

        sum += t->widths[i] == 0 ? 0 : 2 + (least ? LAST_MIN : t->widths[i]);
    }
    while (sum > t->ctl->width) {
        size_t widest = last;

        for (size_t i = 0; i < last; i++) {
            if (!t->whole[i] && (widest == last || t->widths[i] > t->widths[widest])) {
                widest = i;
            }
        }
        if (widest == last || t->widths[widest] <= TEXT_MIN) {
            return;
        }
        t->widths[widest]--;
        sum--;
    }
}

static void omit_from(struct table *t, size_t first)
{
    t->omitted = t->heads[first];
    t->widths[first] = 0;
    for (size_t i = first + 1; i < t->column_count; i++) {
        if (t->widths[i] > 0) {
            t->omitted = textf(t->ctl, "%s, %s", t->omitted, t->heads[i]);
        }
        t->widths[i] = 0;
    }
}

static void measure(struct table *t)
{
    size_t sum = 0;

    for (size_t i = 0; i < t->column_count; i++) {
        size_t widest = 0;

        for (const struct cell_row *row = t->first; row != NULL; row = row->next) {
            size_t w = row->cells[i] == NULL ? 0 : width_of(row->cells[i]);

            widest = w > widest ? w : widest;
        }
        if (t->headed) { /* later rows keep the widths of the first ones */
            continue;
        }
        t->widths[i] = widest;
        if (widest > 0 && width_of(t->heads[i]) > widest) {
            t->widths[i] = width_of(t->heads[i]);
        }
    }
    if (t->headed || !t->ctl->cuts) {
        return;
    }
    cut_widest(t);
    /* Omits the columns that do not fit. If only the last one does not, it is shortened, unless too
     * little space is left. */
    for (size_t i = 0; i < t->column_count; i++) {
        size_t left = t->ctl->width > sum + 2 ? t->ctl->width - sum - 2 : 0;

        if (t->widths[i] == 0) {
            continue;
        }
        if (t->widths[i] > left && i > 0) {
            int cut = i + 1 == t->column_count && !t->whole[i] && left >= LAST_MIN;

            if (cut) {
                t->widths[i] = left;
            } else {
                omit_from(t, i);
            }
            return;
        }
        sum += t->widths[i] + 2;
    }
}

/* Prints at most `width` columns of a cell; a longer one ends with "..". */
static void put_cell(const struct table *t, size_t i, const char *cell, int last)
{
    size_t width = t->widths[i], w = cell == NULL ? 0 : width_of(cell), pad, len;
    char cut[512];

    cell = cell == NULL ? "" : cell;
    if (w > width && t->ctl->cuts) {
        len = strlen(cell) < sizeof cut ? strlen(cell) : sizeof cut - 1;
        do {
            while (len > 0 && ((unsigned char)cell[--len] & 0xc0u) == 0x80u) {
            }
            (void)snprintf(cut, sizeof cut, "%.*s", (int)len, cell);
        } while (len > 0 && width_of(cut) + 2 > width);
        (void)snprintf(cut + len, sizeof cut - len, "..");
        cell = cut;
        w = width_of(cut);
    }
    pad = width > w ? width - w : 0;
    if (t->right[i]) {
        (void)printf("%*s%s", (int)pad, "", cell);
    } else {
        (void)printf("%s%*s", cell, last ? 0 : (int)pad, "");
    }
}

static void put_line(const struct table *t, char mark, const char *const *cells)
{
    size_t last = 0;

    for (size_t i = 0; i < t->column_count; i++) {
        if (t->widths[i] > 0 && cells[i] != NULL && *cells[i] != '\0') {
            last = i;
        }
    }
    (void)printf("%s ", mark == ' ' ? " " : painted(t->ctl, mark));
    for (size_t i = 0, any = 0; i <= last; i++) {
        if (t->widths[i] > 0) {
            (void)fputs(any ? "  " : "", stdout);
            put_cell(t, i, cells[i], i == last);
            any = 1;
        }
    }
}

const char *next_line(struct ctl *ctl, size_t width, const char **text)
{
    const char *from = shown(ctl, *text);
    size_t len = strlen(from) > width ? width : 0;

    while (len > 0 && from[len] != ' ') {
        len--;
    }
    *text = len > 0 ? from + len + 1 : NULL;
    return len > 0 ? textf(ctl, "%.*s", (int)len, from) : from;
}

static void put_row(const struct table *t, const struct cell_row *row)
{
    size_t last = t->column_count - 1;
    const char *cells[COLUMNS_MAX] = {NULL};
    const char *left = t->wraps && t->widths[last] > 0 ? row->cells[last] : NULL;
    char mark = row->mark;

    memcpy(cells, row->cells, t->column_count * sizeof *cells);
    do {
        cells[last] = left == NULL ? cells[last] : next_line(t->ctl, t->widths[last], &left);
        put_line(t, mark, cells);
        (void)fputc('\n', stdout);
        memset(cells, 0, sizeof cells);
        mark = ' ';
    } while (left != NULL);
}

void table_print(struct table *t)
{
    if (t->first == NULL) {
        return;
    }
    measure(t);
    if (!t->headed) {
        (void)fputs(paint(t->ctl, stdout, FAINT), stdout);
        put_line(t, ' ', t->heads);
        (void)printf("%s\n", paint(t->ctl, stdout, PLAIN));
        t->headed = 1;
    }
    for (const struct cell_row *row = t->first; row != NULL; row = row->next) {
        put_row(t, row);
    }
    t->first = t->last = NULL;
}

void table_print_below(struct table *t)
{
    (void)fputs(t->first == NULL ? "" : "\n", stdout);
    table_print(t);
    if (t->omitted != NULL) {
        (void)printf("  A wider terminal would also show %s.\n", t->omitted);
        t->omitted = NULL;
    }
}
