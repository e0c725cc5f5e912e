/* SPDX-License-Identifier: MIT
 *
 * Shared by the files of `kvsctl config`. */
#ifndef CTL_CONFIG_H
#define CTL_CONFIG_H

#include "frame/ctl.h"

/* ---- config.c -------------------------------------------------------------------------------- */

/* Prints a line such as "shop.yaml:3:7: what. Its last good version is served." for each problem.
 */
void problems_print(struct ctl *ctl, FILE *to, const json_t *list, const char *before);

/* ---- ignore.c -------------------------------------------------------------------------------- */

struct ignore_rule;

/* Returns `rules`, which may be NULL, with those of a folder's .gitignore. `relative` is the path
 * of the folder in the repository, "" for its top. Sets `err` to KVS_EFORMAT if git could not use
 * that file because of its encoding. */
const struct ignore_rule *ignore_read(struct ctl *ctl, const struct ignore_rule *rules,
                                      const char *folder, const char *relative,
                                      struct kvs_error *err);
/* Whether the rules of the folders above a path hide it. */
int ignore_hides(const struct ignore_rule *rules, const char *relative, int is_folder);

/* ---- validate.c, compare.c ------------------------------------------------------------------- */

enum outcome validate_run(struct ctl *ctl);
enum outcome compare_run(struct ctl *ctl);

#endif
