/* SPDX-License-Identifier: MIT
 *
 * Two ways to look at a server that the client library does not offer. They send no credentials. */
#ifndef CTL_PROBE_H
#define CTL_PROBE_H

#include "frame/ctl.h"

/* What is wrong with the certificates of an https URL. NULL: not this, or that is unknown. */
struct probed {
    const char *flaw;           /* in their times or the name, as a sentence */
    const char *unknown_issuer; /* the name of the CA at which they end, if it is not trusted */
};

struct probed probe_certificate(struct ctl *ctl, const char *url);

/* Gets `url` from the server at `address`, or else at the URL's host. Returns the status, and the
 * body in *ret_text; or 0, and why there is no response. */
long probe_get(struct ctl *ctl, const char *url, const char *address, const char *ca_file,
               const char **ret_text);

#endif
