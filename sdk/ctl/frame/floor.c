/* SPDX-License-Identifier: MIT
 *
 * Refuses clusters that are too old for this kvsctl.
 *
 * Commands with COMMAND_NEEDS_FLOOR ask before they begin, because they move data in many steps
 * and must not stop halfway. All others just send their requests, so they cost no further one, and
 * an operator can still inspect and upgrade an old cluster. They ask only after a server
 * has not understood them. */
#include "frame/ctl.h"
#include "kvs/plugin.h"

#define ANSWER_MS 2000u

enum outcome floor_check(struct ctl *ctl)
{
    const json_t *cluster = ctl_peek(ctl, NULL, "/v1/cluster", ANSWER_MS);
    uint64_t level = u_of(cluster, "feature_level");

    /* If the cluster does not respond, the command's own requests find the reason. */
    if (!has(cluster, "status") || level >= KVS_FEATURE_FLOOR) {
        return DONE;
    }
    (void)fail(ctl, REFUSED,
               "this command needs kvs " KVS_FLOOR_RELEASE " or later on all servers");
    explain(ctl, "Use the kvsctl of the cluster's own release, or upgrade the cluster.");
    explain(ctl,
            "To upgrade, stop all servers at once, or go through " KVS_FLOOR_RELEASE " first.");
    return REFUSED;
}
