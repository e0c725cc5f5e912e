/* SPDX-License-Identifier: MIT
 *
 * Finds the parts of a URL, or of an address such as host:port. */
#ifndef KVS_URL_H
#define KVS_URL_H

#include "kvs/base.h"

#ifdef __cplusplus
extern "C" {
#endif

/* [SCHEME://][USER@]HOST[:PORT][/PATH]. All parts point into the text, and none is decoded. */
struct kvs_url {
    struct kvs_slice scheme;  /* ptr is NULL if the text has no :// */
    const char *rest;         /* all that follows the scheme; without one, the whole text */
    struct kvs_slice user;    /* with its password; ptr is NULL if there is none */
    struct kvs_slice address; /* the host and the port, as they are written */
    struct kvs_slice host;    /* without the brackets of an IPv6 address; may be empty */
    struct kvs_slice port;    /* ptr is NULL if there is none */
    const char *path;         /* from its slash to the end of the text, or "" */
};

/* Splits any text, including "*:9200", and checks nothing. It allocates no memory. Thread-safe. */
struct kvs_url kvs_url_split(const char *text);

#ifdef __cplusplus
}
#endif

#endif
