/* SPDX-License-Identifier: MIT
 *
 * Name look-ups for peers, in the library kvs::net.
 *
 * A separate thread looks up names, so that a name service that does not respond cannot block an
 * event loop. If the name service does not respond, or no longer knows a name, the last known
 * addresses of the name are used.
 *
 * kvs_names_find() returns known addresses immediately, and starts a new look-up if the last one is
 * older than a second. */
#ifndef KVS_NAMES_H
#define KVS_NAMES_H

#include <sys/socket.h>

#include "kvs/host.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_NAMES_ADDRESS_MAX 4u
#define KVS_NAMES_HOST_SIZE   256u

struct kvs_names_address {
    struct sockaddr_storage at; /* with port 0 */
    socklen_t len;
};

struct kvs_names_answer {
    struct kvs_names_address addresses[KVS_NAMES_ADDRESS_MAX];
    uint32_t count; /* number of addresses; 0: the look-up has failed */
};

struct kvs_names;
struct kvs_names_wait;

/* Looks up a name and adds its addresses to *ret, which is empty. The return value is ignored. */
typedef int (*kvs_names_look_fn)(const char *host, struct kvs_names_answer *ret);

/* look is the function that looks up names, or NULL for the system's resolver; tests pass their
 * own. */
struct kvs_names *kvs_names_new(const struct kvs_host *host, kvs_names_look_fn look,
                                struct kvs_error *err);
/* Called at stop, after the last request and while the loops are still running. */
void kvs_names_free(struct kvs_names *n);
/* Looks up a host name or numeric address (without brackets). Returns 1 if *ret was filled
 * immediately, or -1 if out of memory. Returns 0 if cb will be called later, on the same loop;
 * kvs_names_forget(*ret_wait) prevents that. Called on loops. */
int kvs_names_find(struct kvs_names *n, const char *host, struct kvs_names_answer *ret,
                   void (*cb)(void *arg, const struct kvs_names_answer *answer), void *arg,
                   struct kvs_names_wait **ret_wait);
/* The same for a call with this timeout (0: none). After a pause in the use of a name, its server
 * may have moved, so this waits for the look-up although addresses are known: for at most a quarter
 * of the timeout, and a tenth of a second. */
int kvs_names_find_fresh(struct kvs_names *n, const char *host, uint64_t timeout_ms,
                         struct kvs_names_answer *ret,
                         void (*cb)(void *arg, const struct kvs_names_answer *answer), void *arg,
                         struct kvs_names_wait **ret_wait);
/* Cancels a look-up. Called on the loop that started it. */
void kvs_names_forget(struct kvs_names_wait *wait);
/* Splits "scheme://host:port/path". An IPv6 address is returned without its brackets. The port is
 * "" if there is none. Returns 0 or KVS_EINVAL. */
int kvs_names_split(const char *url, char host[KVS_NAMES_HOST_SIZE], char port[8]);

#ifdef __cplusplus
}
#endif

#endif
