/* SPDX-License-Identifier: MIT
 *
 * Two ways to look at a server that the client library does not offer. They send no credentials. */
#ifndef CTL_PROBE_H
#define CTL_PROBE_H

#include "frame/ctl.h"

/* Returns what is wrong with the time or the name in the certificate of an https URL, as a
 * sentence. NULL: neither, or that is unknown. */
const char *probe_certificate(struct ctl *ctl, const char *url);

/* Gets `url` from the server at `address`, or else at the URL's host. Returns the status, and the
 * body in *ret_text; or 0, and why there is no response. */
long probe_get(struct ctl *ctl, const char *url, const char *address, const char *ca_file,
               const char **ret_text);

#endif
