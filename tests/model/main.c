/* SPDX-License-Identifier: MIT
 *
 * Checks the rules of replication, and that every known way to break one is detected. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "disks.h"
#include "lease.h"
#include "loans.h"
#include "state.h"

#define STATES_MAX 60000000u

struct bounds bounds;
enum variant wrong;

static const struct wrong_rule {
    const char *name, *what, *bounds;
} WRONG[VARIANT_COUNT] = {
#define VARIANT(id, name, what, bounds) [id] = {name, what, bounds},
#include "variants.h"
#undef VARIANT
};

static const struct wrong_rule WRONG_DISKS[DISK_VARIANT_COUNT] = {
#define DISK_VARIANT(id, name, what, bounds) [id] = {name, what, bounds},
    DISK_VARIANTS(DISK_VARIANT)
#undef DISK_VARIANT
};

static const struct wrong_lease {
    const char *name, *what;
} WRONG_LEASE[LEASE_VARIANT_COUNT] = {
#define LEASE_VARIANT(id, name, what) [id] = {name, what},
    LEASE_VARIANTS(LEASE_VARIANT)
#undef LEASE_VARIANT
};

static const struct wrong_lease WRONG_LOANS[LOAN_VARIANT_COUNT] = {
#define LOAN_VARIANT(id, name, what) [id] = {name, what},
    LOAN_VARIANTS(LOAN_VARIANT)
#undef LOAN_VARIANT
};

/* All schedules within these bounds are tried. CI should need less than a minute. */
static const char *const SHORT[] = {
    "writes=1 crashes=1 fences=1 changes=1 epochs=2 progress=1",
    "writes=1 crashes=3 epochs=3 progress=1",
    "writes=1 fences=1 changes=1 old_maps=1 returns=1 epochs=2 progress=1",
    "writes=1 crashes=1 wipes=1 changes=1 late=1 epochs=2 progress=1",
    "writes=1 crashes=1 changes=2 added=1 epochs=2 progress=1",
};
static const char *const LONG[] = {
    "writes=2 crashes=1 fences=1 epochs=3 progress=1",
    "writes=1 fences=2 changes=2 epochs=2 progress=1",
    "writes=1 crashes=1 fences=1 changes=1 epochs=3 progress=1",
    "writes=1 fences=1 changes=1 old_maps=1 returns=1 epochs=3 progress=1",
    "writes=1 fences=1 changes=2 added=1 epochs=2 progress=8",
    "writes=3 crashes=1 fences=1 epochs=2 progress=64",
    "writes=2 crashes=2 moves=1 epochs=3 progress=64",
};

static const char *const DISKS_SHORT[] = {
    "crashes=3 harms=1 doubts=1 misses=1 epochs=4",
    "writes=1 crashes=2 harms=1 doubts=1 misses=1 epochs=4",
    "crashes=2 harms=1 swaps=1 misses=1 epochs=4",
    "writes=1 crashes=1 drops=1 swaps=1 unmended=1 epochs=3",
    "crashes=3 failures=1 epochs=4",
    "crashes=2 harms=1 partial=1 epochs=4",
    "crashes=1 swaps=1 orders=1 epochs=4",
    "crashes=1 harms=1 partial=1 orders=1 epochs=3",
    "crashes=2 harms=2 drops=1 cut_off=1 epochs=3",
};
static const char *const DISKS_LONG[] = {
    "writes=1 crashes=3 drops=1 harms=1 doubts=1 misses=1 epochs=4",
    "crashes=4 harms=1 doubts=2 misses=2 epochs=5",
    "crashes=3 harms=1 swaps=1 misses=1 epochs=5",
};

/* ---- bounds ---------------------------------------------------------------------------------- */

static int disk_bound_set(const char *name, size_t len, int value)
{
    struct disk_bounds *b = &disk_bounds;
    const struct {
        const char *name;
        int *number;
    } known[] = {{"writes", &b->writes},     {"crashes", &b->crashes}, {"drops", &b->drops},
                 {"epochs", &b->epochs},     {"harms", &b->harms},     {"doubts", &b->doubts},
                 {"misses", &b->misses},     {"swaps", &b->swaps},     {"unmended", &b->unmended},
                 {"failures", &b->failures}, {"orders", &b->orders},   {"partial", &b->partial},
                 {"cut_off", &b->cut_off}};

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (strlen(known[i].name) == len && memcmp(known[i].name, name, len) == 0) {
            *known[i].number = value;
            return 0;
        }
    }
    return -1;
}

static int bound_set(const char *name, size_t len, int value)
{
    const struct {
        const char *name;
        uint8_t *times;
        int *number;
    } known[] = {{"writes", &bounds.max.writes, NULL},   {"crashes", &bounds.max.crashes, NULL},
                 {"wipes", &bounds.max.wipes, NULL},     {"fences", &bounds.max.fences, NULL},
                 {"changes", &bounds.max.changes, NULL}, {"late", &bounds.max.late, NULL},
                 {"moves", &bounds.max.moves, NULL},     {"old_maps", &bounds.max.old_maps, NULL},
                 {"returns", &bounds.max.returns, NULL}, {"added", &bounds.max.added, NULL},
                 {"epochs", NULL, &bounds.epochs},       {"progress", NULL, &bounds.progress}};

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (strlen(known[i].name) == len && memcmp(known[i].name, name, len) == 0) {
            if (known[i].times != NULL) {
                *known[i].times = (uint8_t)value;
            } else {
                *known[i].number = value;
            }
            return 0;
        }
    }
    return -1;
}

/* For example "writes=1 epochs=2". Events that are not named do not happen. */
static void bounds_read(const char *text, int (*set)(const char *name, size_t len, int value))
{
    memset(&disk_bounds, 0, sizeof disk_bounds);
    memset(&bounds, 0, sizeof bounds);
    while (*text != '\0') {
        const char *equals = strchr(text, '=');
        char *end = NULL;
        long value = equals == NULL ? -1 : strtol(equals + 1, &end, 10);

        if (equals == NULL || end == equals + 1 || value < 0 || value > 255 ||
            set(text, (size_t)(equals - text), (int)value) != 0) {
            (void)fprintf(stderr, "replication_model: invalid bound '%s'\n", text);
            exit(2);
        }
        text = end + strspn(end, " ");
    }
    if (bounds.max.writes + disk_bounds.writes > 3 || bounds.epochs + disk_bounds.epochs < 1 ||
        bounds.epochs + disk_bounds.epochs > 7) {
        (void)fprintf(stderr, "replication_model: writes must be 0 to 3, epochs 1 to 7\n");
        exit(2);
    }
}

/* ---- runs ------------------------------------------------------------------------------------ */

static struct search_result run(const char *text, int trace)
{
    static struct state first;
    const struct model m = {.size = sizeof first,
                            .first = &first,
                            .steps = steps_all,
                            .forget = order_forget,
                            .order = order_nodes,
                            .broken = properties_broken,
                            .show = show_state};
    uint8_t replicas;

    bounds_read(text, bound_set);
    replicas = bounds.max.added > 0 ? ALL & ~(1 << 2) : ALL;
    memset(&first, 0, sizeof first);
    first.map = (struct map){
        .leader_epoch = 1, .partition_epoch = 1, .isr = replicas, .replicas = replicas};
    for (int n = 0; n < NODES; n++) {
        first.node_epochs[n] = 1;
        first.nodes[n] = (struct node){.life = UP, .node_epoch = 1, .map = first.map, .placed = 1};
    }
    return search_run(&m, STATES_MAX, trace);
}

static struct search_result run_disks(const char *text, int trace)
{
    bounds_read(text, disk_bound_set);
    return search_run(&DISK_MODEL, STATES_MAX, trace);
}

static int tell(const char *what, struct search_result r, int expected)
{
    (void)printf("%s %9u states, %2u steps: %s\n      %s\n", expected ? "ok  " : "FAIL", r.states,
                 r.depth,
                 r.broken != NULL ? r.broken
                 : r.exhausted    ? "holds"
                                  : "nothing found, but the search is incomplete",
                 what);
    (void)fflush(stdout);
    return expected ? 0 : 1;
}

static int rules_check(struct search_result (*search)(const char *text, int trace),
                       const char *const *list, size_t n)
{
    int failed = 0;

    for (size_t i = 0; i < n; i++) {
        struct search_result r = search(list[i], 1);

        failed |= tell(list[i], r, r.exhausted != 0);
    }
    return failed;
}

static int variants_check(void)
{
    int failed = 0;

    for (wrong = 1; wrong < VARIANT_COUNT; wrong++) {
        struct search_result r = run(WRONG[wrong].bounds, 0);

        failed |= tell(WRONG[wrong].name, r, r.broken != NULL);
    }
    wrong = NONE;
    lease_times = LEASE_DEFAULTS;
    for (lease_wrong = 1; lease_wrong < LEASE_VARIANT_COUNT; lease_wrong++) {
        struct search_result r = search_run(&LEASE_MODEL, STATES_MAX, 0);

        failed |= tell(WRONG_LEASE[lease_wrong].name, r, r.broken != NULL);
    }
    lease_wrong = LEASE_RIGHT;
    return failed;
}

static int disk_rules_check(void)
{
    return rules_check(run_disks, DISKS_SHORT, sizeof DISKS_SHORT / sizeof *DISKS_SHORT);
}

static int disks_check(void)
{
    int failed = disk_rules_check();

    for (disk_wrong = 1; disk_wrong < DISK_VARIANT_COUNT; disk_wrong++) {
        struct search_result r = run_disks(WRONG_DISKS[disk_wrong].bounds, 0);

        failed |= tell(WRONG_DISKS[disk_wrong].name, r, r.broken != NULL);
    }
    return failed;
}

/* The inequalities of R14 are exact: times that satisfy them are safe, and one tick less is not. */
static int lease_check(void)
{
    struct search_result defaults;
    int failed;

    lease_times = LEASE_DEFAULTS;
    defaults = search_run(&LEASE_MODEL, STATES_MAX, 1);
    failed = tell("lease: the default times", defaults, defaults.exhausted != 0);
    for (int i = 0; i < 2 * 2 * 2 * 4; i++) {
        struct lease_times *t = &lease_times;
        int too_short = i / 8; /* which of the times lacks a tick; 0: none */
        struct search_result r;

        t->lease = 1 + i % 2;
        t->drift = i / 2 % 2;
        t->horizon = t->lease + 1 + i / 4 % 2;
        t->silence = t->lease + t->drift + (too_short != 1);
        t->waiting = t->horizon + t->drift + (too_short != 2);
        t->lag = t->horizon + t->drift + (too_short != 3);
        r = search_run(&LEASE_MODEL, STATES_MAX, 0);
        if ((r.broken == NULL) != lease_times_safe(t)) {
            (void)printf(
                "FAIL lease %d, drift %d, horizon %d, silence %d, waiting %d, lag %d: %s\n",
                t->lease, t->drift, t->horizon, t->silence, t->waiting, t->lag,
                r.broken != NULL ? r.broken : "holds");
            failed = 1;
        }
    }
    return failed;
}

static int loans_check(void)
{
    struct search_result r = search_run(&LOAN_MODEL, STATES_MAX, 1);
    int failed = tell("loans", r, r.exhausted != 0);

    for (loan_wrong = 1; loan_wrong < LOAN_VARIANT_COUNT; loan_wrong++) {
        r = search_run(&LOAN_MODEL, STATES_MAX, 0);
        failed |= tell(WRONG_LOANS[loan_wrong].name, r, r.broken != NULL);
    }
    return failed;
}

/* Shows how a wrong rule leads to a violation. */
static int trace(const char *name)
{
    for (wrong = 1; wrong < VARIANT_COUNT; wrong++) {
        if (strcmp(WRONG[wrong].name, name) == 0) {
            (void)printf("%s\n'2x' is write x in leader epoch 2, '-' a no-op, '|' the high "
                         "watermark known to a node,\n'*' a node that believes it is the leader\n",
                         WRONG[wrong].what);
            (void)tell(name, run(WRONG[wrong].bounds, 1), 1);
            return 0;
        }
    }
    lease_times = LEASE_DEFAULTS;
    for (lease_wrong = 1; lease_wrong < LEASE_VARIANT_COUNT; lease_wrong++) {
        if (strcmp(WRONG_LEASE[lease_wrong].name, name) == 0) {
            (void)printf("%s\n", WRONG_LEASE[lease_wrong].what);
            (void)tell(name, search_run(&LEASE_MODEL, STATES_MAX, 1), 1);
            return 0;
        }
    }
    for (disk_wrong = 1; disk_wrong < DISK_VARIANT_COUNT; disk_wrong++) {
        if (strcmp(WRONG_DISKS[disk_wrong].name, name) == 0) {
            (void)printf("%s\n", WRONG_DISKS[disk_wrong].what);
            (void)tell(name, run_disks(WRONG_DISKS[disk_wrong].bounds, 1), 1);
            return 0;
        }
    }
    for (loan_wrong = 1; loan_wrong < LOAN_VARIANT_COUNT; loan_wrong++) {
        if (strcmp(WRONG_LOANS[loan_wrong].name, name) == 0) {
            (void)printf("%s\n", WRONG_LOANS[loan_wrong].what);
            (void)tell(name, search_run(&LOAN_MODEL, STATES_MAX, 1), 1);
            return 0;
        }
    }
    (void)fprintf(stderr, "replication_model: unknown variant '%s'; --list shows all\n", name);
    return 2;
}

static int list(void)
{
    for (int i = 1; i < VARIANT_COUNT; i++) {
        (void)printf("%-28s %s\n", WRONG[i].name, WRONG[i].what);
    }
    for (int i = 1; i < DISK_VARIANT_COUNT; i++) {
        (void)printf("%-28s %s\n", WRONG_DISKS[i].name, WRONG_DISKS[i].what);
    }
    for (int i = 1; i < LEASE_VARIANT_COUNT; i++) {
        (void)printf("%-28s %s\n", WRONG_LEASE[i].name, WRONG_LEASE[i].what);
    }
    for (int i = 1; i < LOAN_VARIANT_COUNT; i++) {
        (void)printf("%-28s %s\n", WRONG_LOANS[i].name, WRONG_LOANS[i].what);
    }
    return 0;
}

int main(int argc, char **argv)
{
    const char *what = argc > 1 ? argv[1] : "";

    if (argc == 2 && strcmp(what, "--rules") == 0) {
        return rules_check(run, SHORT, sizeof SHORT / sizeof *SHORT) | lease_check();
    }
    if (argc == 2 && strcmp(what, "--long") == 0) {
        return rules_check(run, LONG, sizeof LONG / sizeof *LONG) |
               rules_check(run_disks, DISKS_LONG, sizeof DISKS_LONG / sizeof *DISKS_LONG);
    }
    if (argc == 2 && strcmp(what, "--loans") == 0) {
        return loans_check();
    }
    if (argc == 2 && strcmp(what, "--wrong") == 0) {
        return variants_check();
    }
    if (argc == 2 && strcmp(what, "--list") == 0) {
        return list();
    }
    if (argc == 3 && strcmp(what, "--trace") == 0) {
        return trace(argv[2]);
    }
    if (argc == 2 && strcmp(what, "--disks") == 0) {
        return disks_check();
    }
    if (argc == 2 && strcmp(what, "--disk-rules") == 0) {
        return disk_rules_check();
    }
    if (argc == 3 && (strcmp(what, "--bounds") == 0 || strcmp(what, "--disks") == 0)) {
        const char *const own[] = {argv[2]};

        return rules_check(strcmp(what, "--disks") == 0 ? run_disks : run, own, 1);
    }
    (void)fprintf(stderr,
                  "usage: replication_model --rules | --long | --bounds 'writes=1 ..'\n"
                  "       replication_model --disk-rules | --disks ['harms=1 ..']\n"
                  "       replication_model --loans | --wrong | --list | --trace VARIANT\n");
    return 2;
}
