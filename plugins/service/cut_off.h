/* SPDX-License-Identifier: MIT
 *
 * How the detail of a `no_leader` problem begins if another server would do better. The code stays
 * the one that clients know; a transport that retries for its client stops doing so. */
#ifndef KVS_SERVICE_CUT_OFF_H
#define KVS_SERVICE_CUT_OFF_H

#define DETAIL_CUT_OFF "this server is cut off"

/* The same for a 429 to a numbered call that only has to wait until others have their responses. */
#define DETAIL_CROWDED "the replies of writes fill their share of the memory"

#endif
