/* SPDX-License-Identifier: MIT
 *
 * What the commands that delete many items share. */
#ifndef CTL_ITEMS_H
#define CTL_ITEMS_H

#include "frame/ctl.h"

#define OPTION_CONFIRM "confirm", "TABLE", "the table's name, to skip the prompt", OPTION_TEXT

/* Has the user confirm a deletion with the name of the table, the first word of the command. The
 * message is "deletes `what` on CLUSTER `more`". Returns DONE, or MISUSED after printing why. */
enum outcome deletion_confirm(struct ctl *ctl, const char *what, const char *more);
/* kvsctl items delete TABLE --prefix. The key of `op` is the prefix. */
enum outcome deletion_by_prefix(struct ctl *ctl, const struct kvs_op *op);

#endif
