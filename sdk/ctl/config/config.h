/* SPDX-License-Identifier: MIT
 *
 * Shared by the files of `kvsctl config`. */
#ifndef CTL_CONFIG_H
#define CTL_CONFIG_H

#include "frame/ctl.h"

/* ---- config.c -------------------------------------------------------------------------------- */

/* Prints a line such as "shop.yaml:3:7: what. Its last good version is served." for each problem.
 */
void problems_print(struct ctl *ctl, const json_t *list, const char *before);

/* ---- validate.c, compare.c ------------------------------------------------------------------- */

enum outcome validate_run(struct ctl *ctl);
enum outcome compare_run(struct ctl *ctl);

#endif
