/* SPDX-License-Identifier: MIT
 *
 * kvsctl top: cluster status, live. The whole screen is redrawn every second. Values that the
 * servers do not report are omitted. */
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/select.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#include "cluster/cluster.h"

#define CHART_COLUMNS 35u
#define CHART_MS      300000u
#define BAR_COLUMNS   18u
#define BAD_MAX       5u
#define BEHIND_MAX    3u

enum order { BY_NAME, BY_LOAD, BY_MEMORY, BY_LAG, ORDERS };

static const char *const ORDER_NAMES[] = {"name", "load", "memory", "lag"};

struct screen {
    struct ctl *ctl;
    struct termios before;
    size_t rows;
    enum order order;
    int paused, help;
    const json_t *cluster, *map, *nodes;
};

/* ---- rates ----------------------------------------------------------------------------------- */

/* Adds up a metric over all servers for the last five minutes, in CHART_COLUMNS steps. Returns the
 * highest step. */
static double chart_of(const json_t *nodes, const char *name, double *steps)
{
    uint64_t now = now_ms(), counts[CHART_COLUMNS];
    double most = 0;
    size_t i, k;
    const json_t *n, *at;

    memset(steps, 0, CHART_COLUMNS * sizeof *steps);
    json_array_foreach(nodes, i, n)
    {
        double sums[CHART_COLUMNS] = {0};

        memset(counts, 0, sizeof counts);
        json_array_foreach(json_object_get(n, "history"), k, at)
        {
            uint64_t age = now > u_of(at, "at") ? now - u_of(at, "at") : 0;
            size_t step = age >= CHART_MS ? CHART_COLUMNS : age * CHART_COLUMNS / CHART_MS;

            if (step < CHART_COLUMNS) {
                sums[CHART_COLUMNS - 1 - step] += d_of(at, name);
                counts[CHART_COLUMNS - 1 - step]++;
            }
        }
        for (k = 0; k < CHART_COLUMNS; k++) {
            steps[k] += counts[k] == 0 ? 0 : sums[k] / (double)counts[k];
            most = steps[k] > most ? steps[k] : most;
        }
    }
    return most;
}

static char *chart_text(struct ctl *ctl, const double *steps, double most)
{
    char *out = textf(ctl, "%s", "");

    for (size_t i = 0; i < CHART_COLUMNS; i++) {
        int eighth = most <= 0 ? 0 : (int)(steps[i] / most * 8 + 0.5);

        out = !ctl->utf8    ? textf(ctl, "%s%c", out, " .:-=+*#%"[eighth])
              : eighth == 0 ? textf(ctl, "%s ", out)
                            : textf(ctl, "%s\xe2\x96%c", out, 0x80 + eighth);
    }
    return out;
}

/* The mean of a latency over the servers, weighted by their number of requests. */
static double latency(const json_t *nodes, const char *name, const char *rate)
{
    double sum = 0, weight = 0;
    size_t i;
    const json_t *n;

    json_array_foreach(nodes, i, n)
    {
        sum += d_of(n, name) * d_of(n, rate);
        weight += d_of(n, rate);
    }
    return weight > 0 ? sum / weight : 0;
}

static void put_rates(struct screen *s)
{
    static const char *const KINDS[] = {"read", "write"};
    struct ctl *ctl = s->ctl;
    double steps[2][CHART_COLUMNS], most[2], sum;
    size_t i;
    const json_t *n;

    if (!has(json_array_get(s->nodes, 0), "reads_per_second")) {
        return;
    }
    for (int k = 0; k < 2; k++) {
        most[k] = chart_of(s->nodes, textf(ctl, "%ss_per_second", KINDS[k]), steps[k]);
    }
    (void)printf("%s          %-*s  %8s  %7s  %7s%s\n", paint(ctl, stdout, FAINT),
                 (int)CHART_COLUMNS, "LAST 5 MINUTES", "OPS/S", "p50 ms", "p99 ms",
                 paint(ctl, stdout, PLAIN));
    for (int k = 0; k < 2; k++) {
        const char *rate = textf(ctl, "%ss_per_second", KINDS[k]);

        sum = 0;
        json_array_foreach(s->nodes, i, n)
        {
            sum += d_of(n, rate);
        }
        (void)printf("  %-6s  %s  %8s  %7.2f  %7.2f\n", textf(ctl, "%ss", KINDS[k]),
                     chart_text(ctl, steps[k], most[0] > most[1] ? most[0] : most[1]),
                     number_text(ctl, (uint64_t)(sum + 0.5)),
                     latency(s->nodes, textf(ctl, "%s_p50_ms", KINDS[k]), rate),
                     latency(s->nodes, textf(ctl, "%s_p99_ms", KINDS[k]), rate));
    }
    (void)printf("\n");
}

/* ---- servers --------------------------------------------------------------------------------- */

static char *replicas_bar(struct ctl *ctl, const struct standing *st, uint64_t per_column)
{
    const char *parts[] = {ctl->utf8 ? "\xe2\x96\x88" : "#", ctl->utf8 ? "\xe2\x96\x91" : "-",
                           ctl->utf8 ? "\xe2\x95\xb3" : "x"};
    uint64_t counts[] = {(st->leads + per_column - 1) / per_column, 0,
                         (st->behind + per_column - 1) / per_column};
    uint64_t all = (st->holds + per_column - 1) / per_column;
    char *out = textf(ctl, "%s", "");

    counts[1] = all > counts[0] + counts[2] ? all - counts[0] - counts[2] : 0;
    for (int k = 0; k < 3; k++) {
        for (uint64_t i = 0; i < counts[k]; i++) {
            out = textf(ctl, "%s%s", out, parts[k]);
        }
    }
    return out;
}

static double weight_of(const json_t *n, enum order order)
{
    return order == BY_LOAD     ? d_of(n, "reads_per_second") + d_of(n, "writes_per_second")
           : order == BY_MEMORY ? d_of(n, "memory_bytes")
                                : d_of(n, "lag");
}

/* Returns the next server in the chosen order. This is a selection sort, because there are few. */
static const json_t *next_node(const struct screen *s, char *taken)
{
    const json_t *n, *best = NULL;
    size_t i, at = 0;

    json_array_foreach(s->nodes, i, n)
    {
        if (!taken[i] && (best == NULL || (s->order != BY_NAME &&
                                           weight_of(n, s->order) > weight_of(best, s->order)))) {
            best = n;
            at = i;
        }
    }
    taken[at] = 1;
    return best;
}

static void put_nodes(struct screen *s, size_t most)
{
    struct ctl *ctl = s->ctl;
    const char *head = ctl->utf8 ? "\xe2\x96\x88 LEADS \xe2\x96\x91 FOLLOWS \xe2\x95\xb3 BEHIND"
                                 : "# LEADS - FOLLOWS x BEHIND";
    size_t count = json_array_size(s->nodes);
    char *taken = kvs_arena_alloc(&ctl->arena, count + 1), mark;
    uint64_t widest = 1;
    struct table t;

    memset(taken, 0, count + 1);
    table_begin(&t, ctl, textf(ctl, "SERVER|%s|>MEMORY|>OPS/S|>BEHIND", head));
    for (size_t i = 0; i < count; i++) {
        uint64_t holds = standing_of(s->map, s_of(json_array_get(s->nodes, i), "id")).holds;

        widest = holds > widest ? holds : widest;
    }
    for (size_t i = 0; i < count && i < most; i++) {
        const json_t *n = next_node(s, taken);
        struct standing st = standing_of(s->map, s_of(n, "id"));
        const char *cells[COLUMNS_MAX];

        mark = node_cells(ctl, s->map, n, cells);
        TABLE_ROW(&t, mark, cells[0],
                  replicas_bar(ctl, &st, (widest + BAR_COLUMNS - 1) / BAR_COLUMNS), cells[5],
                  cells[6], cells[7]);
    }
    table_print(&t);
    if (count > most) {
        (void)printf("  %zu more\n", count - most);
    }
}

/* ---- the screen ------------------------------------------------------------------------------ */

static void put_head(const struct screen *s, const struct troubles *t)
{
    struct ctl *ctl = s->ctl;
    const char *headline = troubles_headline(ctl, s->cluster, t);
    char *line = textf(ctl, "%s: %s%s", cluster_name(ctl),
                       s->cluster == NULL  ? "no response"
                       : *headline == '\0' ? "healthy"
                                           : headline,
                       s->paused ? " (paused)" : "");
    const char *time = time_text(ctl, now_ms());
    size_t used = width_of(line) + width_of(time);

    (void)printf("%s%s%s%*s%s\n\n", paint(ctl, stdout, BOLD), line, paint(ctl, stdout, PLAIN),
                 (int)(ctl->width > used ? ctl->width - used : 1), "", time);
}

static void draw(struct screen *s)
{
    struct ctl *ctl = s->ctl;
    struct troubles t = troubles_find(ctl, s->cluster);
    size_t used = 18 + (t.count > BAD_MAX ? BAD_MAX + 1 : t.count);

    /* Synchronized output, if the terminal supports it, to avoid flicker. */
    (void)printf("\033[?2026h\033[H\033[2J");
    put_head(s, &t);
    for (size_t i = 0; i < t.count; i++) {
        t.list[i].advice = ""; /* only kvsctl cluster status prints advice */
    }
    if (t.count > 0) {
        troubles_print(ctl, &t, BAD_MAX);
        (void)printf("\n");
    }
    put_rates(s);
    put_nodes(s, s->rows > used + 3 ? s->rows - used : 3);
    behind_print(ctl, s->map, BEHIND_MAX);
    if (s->help) {
        (void)printf("\nSorted by %s. X: requests fail. !: requests work, but there is a problem.\n"
                     "To see what to do: kvsctl cluster status",
                     ORDER_NAMES[s->order]);
    }
    (void)printf("\n%sq quit   s sort   space pause   ? help%s\033[?2026l",
                 paint(ctl, stdout, FAINT), paint(ctl, stdout, PLAIN));
    (void)fflush(stdout);
}

/* Returns 0 if the user wants to quit. */
static int take_key(struct screen *s, int key)
{
    switch (key) {
    case 'q':
    case 'Q':
        return 0;
    case 's':
        s->order = (s->order + 1) % ORDERS;
        break;
    case ' ':
        s->paused = !s->paused;
        break;
    case '?':
    case 'h':
        s->help = !s->help;
        break;
    default:
        break;
    }
    return 1;
}

/* Waits for a second, or until a key is pressed. */
static int pause_for_key(struct screen *s)
{
    struct timespec t = {1, 0};
    fd_set fds;
    char key;

    FD_ZERO(&fds);
    FD_SET(STDIN_FILENO, &fds);
    if (pselect(STDIN_FILENO + 1, &fds, NULL, NULL, &t, NULL) <= 0) {
        return 1;
    }
    return read(STDIN_FILENO, &key, 1) == 1 ? take_key(s, key) : 0;
}

static void look(struct screen *s)
{
    struct winsize w;

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &w) == 0 && w.ws_row > 0) {
        s->rows = w.ws_row;
        s->ctl->width = w.ws_col;
    }
    s->cluster = ctl_peek(s->ctl, NULL, "/v1/cluster", 2000);
    s->map = ctl_peek(s->ctl, NULL, "/v1/metadata", 2000);
    s->nodes = json_object_get(ctl_peek(s->ctl, NULL, "/v1/nodes", 2000), "nodes");
}

static void run(struct screen *s)
{
    struct ctl *ctl = s->ctl;
    struct kvs_arena kept = ctl->arena; /* the arena of the command; each screen has its own */
    int goes_on = 1;

    while (goes_on && !interrupted) {
        kvs_arena_init(&ctl->arena, &ctl_heap, NULL, 0);
        look(s);
        do {
            draw(s);
            goes_on = pause_for_key(s);
        } while (goes_on && s->paused && !interrupted);
        (void)json_array_clear(ctl->documents);
        kvs_arena_fini(&ctl->arena);
    }
    ctl->arena = kept;
}

static enum outcome top_run(struct ctl *ctl)
{
    struct screen s = {.ctl = ctl, .rows = 24};
    struct termios raw;

    if (!ctl->out_tty || tcgetattr(STDIN_FILENO, &s.before) != 0) {
        (void)fail(ctl, MISUSED, "top needs a terminal. For programs:");
        return advise(ctl, "kvsctl nodes -o json");
    }
    if (ctl_get(ctl, "/v1/cluster") == NULL) {
        return ctl->outcome;
    }
    (void)cluster_name(ctl);
    catch_interrupt();
    raw = s.before;
    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &raw);
    (void)printf("\033[?1049h\033[?25l");
    run(&s);
    (void)printf("\033[?25h\033[?1049l");
    (void)fflush(stdout);
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &s.before);
    return DONE;
}

const struct command TOP_COMMANDS[] = {
    {"top", NULL, NULL, "watch the cluster live", NULL, "kvsctl top", top_run, 0, NULL},
    {.noun = NULL},
};
