/* SPDX-License-Identifier: MIT
 *
 * libkvs-refusal.so: lets transport-rest write the error responses of libmicrohttpd.
 *
 * libmicrohttpd answers some errors with a page of its own, without a callback: headers that
 * exceed the memory of a connection, invalid request lines, and chunks without a size. It queues
 * that page with its public function MHD_queue_response. This library exports the same name, and
 * the dynamic linker finds it first, because it comes before libmicrohttpd among the dependencies
 * of transport-rest. It is a separate library because a plugin may export only a single name.
 *
 * If the linker finds libmicrohttpd first, for example because another plugin has loaded it before,
 * the original page is sent, and nothing else changes. */
#define _GNU_SOURCE /* RTLD_NEXT */
#include <dlfcn.h>
#include <string.h>

#include "refusal.h"

static enum MHD_Result (*queue)(struct MHD_Connection *, unsigned, struct MHD_Response *);
static _Thread_local refusal_fn worded_by;

void refusal_worded_by(refusal_fn write)
{
    worded_by = write;
}

__attribute__((constructor)) static void find_queue(void)
{
    void *symbol = dlsym(RTLD_NEXT, "MHD_queue_response");

    memcpy(&queue, &symbol, sizeof queue); /* ISO C has no cast from object to function pointer */
}

enum MHD_Result refusal_pass(struct MHD_Connection *mhd, unsigned status,
                             struct MHD_Response *response)
{
    return queue(mhd, status, response);
}

/* Called only by libmicrohttpd, to queue its page. `worded_by` writes the response and shuts down
 * this side of the stream, so no part of the page is sent. The page must be queued anyway: after
 * MHD_NO, libmicrohttpd would free memory that its parser still reads. */
KVS_EXPORT enum MHD_Result MHD_queue_response(struct MHD_Connection *mhd, unsigned status,
                                              struct MHD_Response *page)
{
    if (worded_by != NULL) {
        worded_by(mhd, status);
    }
    return queue(mhd, status, page);
}
