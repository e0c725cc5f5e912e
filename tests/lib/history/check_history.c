/* SPDX-License-Identifier: MIT
 *
 *   check_history [-s STEPS] [-m WRITES] FILE ..
 *
 * Checks histories (history_file.h) of one table. Exit status: 0 if the history is valid; 1 if it
 * violates a rule, with the operations that prove it; 2 if the input cannot be read; 3 if the
 * result is undecided, because a key has too many operations or needs more than STEPS steps; 4 if
 * fewer than WRITES writes were acknowledged before the first mark, so that the run proves
 * little. */
#define _GNU_SOURCE /* getopt */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "history_file.h"
#include "linear.h"

static int read_all(struct history *h, int count, char **names)
{
    for (int i = 0; i < count; i++) {
        FILE *f = fopen(names[i], "re");
        int rc;

        if (f == NULL) {
            (void)fprintf(stderr, "%s: %s\n", names[i], strerror(errno));
            return -1;
        }
        rc = history_read(h, f, names[i], stderr);
        (void)fclose(f);
        if (rc != 0) {
            return -1;
        }
    }
    return 0;
}

int main(int argc, char **argv)
{
    struct history_limits limits = {.steps_max = LINEAR_STEPS_MAX};
    struct history_verdict v = {0};
    struct history h;
    int rc = 2;

    for (int o; (o = getopt(argc, argv, "s:m:")) != -1;) {
        if (o == 's') {
            limits.steps_max = strtoull(optarg, NULL, 10);
        } else if (o == 'm') {
            limits.load_min = (uint32_t)strtoul(optarg, NULL, 10);
        } else {
            optind = argc;
        }
    }
    if (optind >= argc) {
        (void)fputs("usage: check_history [-s STEPS] [-m WRITES] FILE ..\n", stderr);
        return 2;
    }
    history_init(&h);
    if (read_all(&h, argc - optind, argv + optind) == 0) {
        history_check(&h, &limits, &v, stdout);
        rc = v.violations != 0 ? 1 : v.undecided != 0 ? 3 : v.light ? 4 : 0;
        (void)printf(
            "check_history: %u operations on %u keys, %u writes acknowledged, %u unknown, %u "
            "not applied; %" PRIu64 " steps; %u violations%s%s\n",
            h.count, v.keys, v.acknowledged, v.unknown, v.not_applied, v.steps, v.violations,
            v.undecided != 0 ? "; some keys undecided" : "",
            v.light ? "; VOID: too few writes before the mark" : "");
    }
    history_fini(&h);
    return rc;
}
