/* SPDX-License-Identifier: MIT
 *
 * Everything that depends on the version of libmicrohttpd.
 *
 * With the versions that were tested, the transport relies on behaviour that the library does not
 * promise. With any other version it uses the public API only:
 *
 *                         tested versions                     others
 *   the library's errors  are our JSON problems (refusal.c)   are its HTML pages
 *   a short wait          in place                            suspended
 *   a long poll           parked (park.c)                     suspended, which needs 9 KiB
 *   suspending            after the run of the daemon         in the callback
 *   a silent handshake    suspended (handshake.c)             left to the library
 *   resuming              a counted number of runs follows    the library wakes the loop
 *   query parameters      are hidden from the library         use the connection's memory
 *
 * Before 1.0, the library cannot refuse ambiguous headers itself, so they are always checked here.
 * The version is that of the library that was loaded, not of its header. */
#ifndef REST_LIBRARY_H
#define REST_LIBRARY_H

#include <gnutls/gnutls.h>
#include <microhttpd.h>
#include <stdint.h>

struct connection;
struct exchange;
struct server;

struct library {
    uint32_t is_tested;
    uint32_t is_lenient; /* before 1.0, it cannot be told to refuse ambiguous requests */
};

struct library library_detect(void);

/* ---- facts about a connection ---------------------------------------------------------------- */

/* These return copies: a result of MHD_get_connection_info is valid only until the next call. */
int library_socket(struct MHD_Connection *mhd);
gnutls_session_t library_session(struct MHD_Connection *mhd);      /* NULL without TLS */
struct connection *library_connection(struct MHD_Connection *mhd); /* NULL if memory ran out */
size_t library_head_size(struct MHD_Connection *mhd);

/* ---- the daemon ------------------------------------------------------------------------------ */

unsigned library_flags(const struct server *s); /* for MHD_start_daemon */
int library_strictness(const struct server *s); /* for MHD_OPTION_STRICT_FOR_CLIENT */
/* Runs the daemon until nothing can make progress now. Returns 0 if work is left, because the loop
 * must do other work first. */
int library_run(struct server *s);
/* Notes that a connection was resumed or added, which the daemon does not watch yet. */
void library_settle(struct server *s);

/* ---- a request ------------------------------------------------------------------------------- */

/* Keeps the library from splitting the query of `uri`, which the router reads itself. */
void library_hide_query(const struct server *s, const char *uri);
/* Returns NULL, or why the request line or the headers are ambiguous. Needs x->head_size. */
const char *library_head_fault(const struct exchange *x, const char *method, const char *url,
                               const char *version);
/* Whether the handler may return without a response and without suspending the connection. */
int library_may_wait_in_place(const struct server *s);
/* Whether a connection must be suspended in the callback. Otherwise it is suspended after the run:
 * that way a client that has closed its side after the request still gets the response. */
int library_suspends_in_callback(const struct server *s);
/* Takes the socket of a suspended connection, and leaves the library one without a client. Returns
 * the descriptor, or -1 if that is not possible. */
int library_take_socket(const struct connection *c);

#endif
