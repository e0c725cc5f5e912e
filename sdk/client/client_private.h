/* SPDX-License-Identifier: MIT
 *
 * Internal declarations of libkvs-client. The files, beginning with the API:
 *
 *   items.c batch.c pages.c ask.c   functions of the API: convert arguments to requests, and
 *                                   responses to results
 *   lock.c update.c ranges.c        built from those: locks, read-modify-write, full pages and
 *   indexes.c                       counts, adding and dropping indexes
 *   commit.c transaction.c          transactions: lists of operations, and functions
 *   moment.c                        which items belong to the moment that a function has read
 *   iter.c feed.c live.c            iterators; watches of many partitions; live queries
 *   where.c within.c                insert values into a filter, and a partition key into a table
 *   process.c                       forks and interruptions
 *   calls.c choose.c state.c        run a call from its first attempt to the last
 *   follow.c                        the map, fetched when it is missing or outdated
 *   wire.c queue.c                  one attempt: libcurl with an epoll descriptor
 *   mux.c message.c                 requests for items that share a connection to a server
 *   plain.c                         requests for items over plain HTTP, without libcurl
 *   line.c reply.c                  write an operation of a batch; read responses into the call
 *   retry.c map.c answer.c record.c decisions, map, responses, memory; no sockets, no clock
 *
 * Words:
 *
 *   map      the servers of the cluster, and which of them leads which partition
 *   call     what the program has asked for; it may take several attempts
 *   attempt  one request to one server
 *   conn     a connection of plain.c, for one attempt at a time
 *   link     a connection of mux.c, which many calls share
 *   resting  said of a call that waits for the end of a delay, or for the map
 *   overdue  said of an attempt that has had no response for CLIENT_OVERDUE_MS
 *   turn     one run of client_turn, which does everything that is due */
#ifndef CLIENT_PRIVATE_H
#define CLIENT_PRIVATE_H

#include <curl/curl.h>
#include <stdatomic.h>

#include "kvs/client.h"
#include "kvs/method.h"
#include "kvs/support.h"
#include "map.h"
#include "retry.h"

#define CLIENT_CALL_MAX_DEFAULT    10000u
#define CLIENT_CONNECTIONS_DEFAULT 64u
#define CLIENT_TIMEOUT_MS_DEFAULT  10000u
#define CLIENT_RETRIES_DEFAULT     10u         /* per second */
#define CLIENT_ANSWER_MAX_DEFAULT  (64u << 20) /* bytes */
#define CLIENT_TIMEOUT_MS_MAX      86400000u
#define CLIENT_BAD_MS              1000u /* how long a server that did not respond is avoided */
/* After this time without a response, the client watches the map for another leader. */
#define CLIENT_OVERDUE_MS 700u
/* Maximum duration of a long poll, so that a lost connection is noticed. */
#define CLIENT_WAIT_MS 30000u
/* Older connections are not used: less than the idle_timeout of servers and of most NATs. */
#define CLIENT_IDLE_MS_MAX 45000u
#define CLIENT_NS_PER_MS   UINT64_C(1000000)

/* ---- record.c: a result and its memory ------------------------------------------------------- */

extern const struct kvs_host
    client_heap; /* malloc and abort, for functions of the support library */
extern const struct kvs_mem_tag client_memory;

struct record {
    struct kvs_result r; /* must be first; this is what the user gets */
    struct kvs_arena arena;
    /* For the arrays of items and results. In `arena`, the next string would get a chunk of twice
     * their size, and malloc would return that memory to the kernel after every call. */
    struct kvs_arena arrays;
    char *lines; /* the request of a batch, from malloc for the same reason; or NULL */
    struct kvs_buf body;
    struct record *parts, *next;     /* records that own strings of this result */
    uint64_t count, examined;        /* members of a page, or 0 */
    int is_live, is_reset, is_ready; /* it is a page of a live query, with these members */
    char first[768];                 /* first chunk of the arena */
};

struct record *record_new(void); /* returns NULL if out of memory */
/* A constant result for calls that run out of memory. Freeing it does nothing. */
struct kvs_result *record_no_memory(void);
/* Gives a result to the caller of a blocking function, or frees it if ret_result is NULL. */
void result_hand_over(struct kvs_result *take_result, struct kvs_result **ret_result);
/* Makes the result of a call that this library refuses by itself. */
struct kvs_result *result_refusal(int code, const char *problem, const char *detail);
void record_fail(struct record *rec, int code, const char *fmt, ...) KVS_PRINTF(3, 4);
/* Copies a string into the arena. Returns "" if out of memory. */
const char *record_text(struct record *rec, struct kvs_slice text);
/* Replaces bytes of the caller with a copy in the arena. Returns nonzero if out of memory. */
int record_keep(struct record *rec, struct kvs_slice *bytes);
/* The same for a list of strings that ends with NULL. */
int record_keep_list(struct record *rec, const char *const **list);

/* ---- answer.c: responses of the API ---------------------------------------------------------- */

/* Reads a problem document into the result, and what matters for a retry into f. If `json` is not a
 * problem document, the result says so. *ret_leader is the URL of the leader, or "" if the document
 * does not name one; ret_leader may be NULL. */
void answer_problem(struct record *rec, struct kvs_slice json, struct facts *f,
                    const char **ret_leader);
/* A successful response; see "The lean form" in protocol.md. */
struct answer {
    struct kvs_slice json;
    struct kvs_slice values; /* those that are not read yet; ptr is NULL unless it is lean */
};
/* The response that the record has received. */
struct answer answer_of(const struct record *rec);
struct answer answer_lean(struct kvs_slice body);
/* Reads a page: {"items":[..],"next":".."}, or the same with "changes" or "count".
 * Returns 0, KVS_EPEER or KVS_ENOMEM. */
int answer_page(struct record *rec, struct answer a);
/* Reads an item in the form of JSON into the result. Returns 0, KVS_EPEER or KVS_ENOMEM. */
int answer_item(struct record *rec, struct kvs_slice json);
/* Reads the results of `count` operations, which are NDJSON or lean, into an array in the arena of
 * rec. *ret_passing is the first failure that may be temporary; its `status` is 0 if there is none.
 */
int answer_lines(struct record *rec, struct answer a, uint32_t count,
                 struct kvs_result **ret_results, struct facts *ret_passing);
/* Adds to the result of a line what is known about the request that contained it. */
void answer_complete(struct kvs_result *r, const struct kvs_result *whole, int is_read,
                     uint32_t doubt);

/* ---- calls.c --------------------------------------------------------------------------------- */

/* The states of a call:
 *
 *    WAITS_MAP <---> READY -------> FLYING <---> QUEUED
 *        |           | | ^           |  |
 *        |           | | '- PAUSED <-'  |
 *        |           | v      |         |
 *        |           | PARTS  |         |
 *        v           v v      v         v
 *       ------------ FINISHED ------------
 *
 * A call that the client makes for itself is freed when its only attempt has ended. */
enum call_state {
    CALL_READY,     /* new, or about to begin an attempt; in no list */
    CALL_WAITS_MAP, /* waits for the first map, until due_ms; in `resting` */
    CALL_FLYING,    /* an attempt is in progress; in `flying` */
    CALL_QUEUED,    /* the attempt waits for a connection; in `flying` and in the server's queue */
    CALL_PAUSED,    /* waits for due_ms or a newer map; in `resting` */
    CALL_PARTS,     /* waits for the calls that `go` has started; in no list */
    CALL_FINISHED,  /* its callback is called next; in `finished` */
};

enum call_flag {
    CALL_ITEMS = 1,         /* goes to storage servers; other calls go to metadata servers */
    CALL_KEYED = 2,         /* has an Idempotency-Key */
    CALL_INTERNAL = 4,      /* made by the client itself; see follow.c */
    CALL_FRESH = 8,         /* needs a new connection; see wire.c */
    CALL_DIRECT = 16,       /* only the leader may respond to this attempt */
    CALL_ALONE = 32,        /* must not use a shared connection (link) */
    CALL_UNQUEUED = 64,     /* of a function: it may hold items that others wait for; see queue.c */
    CALL_ANY_REPLICA = 128, /* a replica may answer, even if it is not the leader */
};

/* Which addresses of a name an attempt uses. */
enum addresses {
    ADDRESSES_READY,   /* those that are not known to be unready */
    ADDRESSES_SKIPPED, /* the same, and it has skipped one */
    ADDRESSES_ALL,     /* because the others have failed */
};

struct call {
    struct call *next, **at; /* links in one of the client's lists */
    struct kvs_client *client;
    struct record *record;
    enum call_state state; /* changed only by call_move */
    uint32_t flags;
    int is_shielded; /* kvs_client_interrupt does not end it */

    /* The request. Its strings are in the arena of the record. */
    const char *verb, *path;
    /* An error that must not be retried, although it is temporary; or NULL. */
    const char *final_problem;
    struct kvs_slice body;
    /* sent_headers: those of this attempt over HTTP/1.1, followed by `headers`. */
    struct curl_slist *headers, *sent_headers;
    const char *table;              /* set if the request is for items */
    struct kvs_slice partition_key; /* ptr is NULL if any server will do */
    const char *server;             /* the only server to ask, or NULL */
    uint64_t try_timeout_ms;
    int has_key;            /* the idempotency key is set; for a batch: the user has given it */
    const char *poll;       /* for a long poll: the path without `wait`, which each attempt adds */
    uint64_t wait_until_ms; /* the time until which servers may wait */
    int32_t still;          /* for a long poll: the status that means "unchanged", or 0 */
    /* For an item: a copy of the operation, in the arena. item_over_http derives path and headers
     * from it. */
    const struct kvs_op *op;

    /* The state for retries. */
    struct retry retry;
    uint64_t due_ms; /* when the call continues, if it is resting */
    struct server *asked, *redirect;
    uint64_t map_version_sent;

    /* The current attempt. */
    uint64_t overdue_ms;         /* UINT64_MAX if it must not be abandoned */
    const struct server *leader; /* of the partition, as far as known when it began; or NULL */
    uint64_t map_version_chosen; /* the version of the map at that time */
    uint64_t fencings_chosen;    /* and its `fencings` */
    CURL *easy;
    uint64_t began_ns, try_due_ns;
    struct conn *conn;            /* the connection of plain.c that this attempt uses */
    struct call *before, *behind; /* links in the queue for a connection */
    struct link *link;            /* the connection of mux.c that this attempt uses */
    uint64_t link_id;             /* the id of the call on this link */
    int admitted;                 /* it counts towards the connections of its server */
    int opens;                    /* libcurl is opening a connection for plain.c */
    /* There was no response in time; silent_before: the same for the previous attempt. */
    int timed_out, silent_before;
    int sent; /* a server may have received the request */
    enum addresses addresses;
    struct facts facts;
    uint64_t map_version; /* version of the map in the response; 0: none */
    int placed;           /* the response names a partition, so it comes from a storage server */
    int headed;           /* all headers have arrived */
    int too_big, no_memory;
    const char *refusal;       /* the detail of the last 5xx; or NULL */
    const char *breakdown;     /* server and reason of the last failed connection; or NULL */
    char why[CURL_ERROR_SIZE]; /* the reason if there was no response */

    /* For a call that consists of other calls: starts these instead of an attempt. call_finish is
     * called when all of them have ended. */
    void (*go)(struct call *call);
    /* Reads a successful response. Returns 0, or a code if the response is invalid. If the response
     * reports a temporary failure, the function stores it in `facts`. NULL if there is nothing to
     * read. */
    int (*read)(struct call *call);
    kvs_done_fn done;
    void *arg;
    void *data;                      /* for the creator of the call */
    void (*drop)(struct call *call); /* frees data; may be NULL */
};

/* Creates a call with a record and a deadline. It is not in a list yet. Returns NULL with
 * *ret_code: KVS_ETOOMANY, KVS_ENOMEM or KVS_ECANCELED. */
struct call *call_new(struct kvs_client *c, uint64_t timeout_ms, kvs_done_fn done, void *arg,
                      int *ret_code);
/* Like call_new, for calls that belong to another call or that the client makes itself. Their
 * number is not limited. */
struct call *call_new_inner(struct kvs_client *c, uint64_t timeout_ms, kvs_done_fn done, void *arg,
                            int *ret_code);
/* Why a function must not use items without its kvs_tx. */
#define CALL_BYPASSES                                                                              \
    "this call would bypass the running transaction. Use the function's argument, as in "          \
    "kvs_tx_get or kvs_tx_count. For a call that must not be a part of the transaction, use "      \
    "another client"
void call_header(struct call *call, const char *name, const char *value);
/* Sets sent_headers. */
void call_headers_of_try(struct call *call);
/* Starts a call. `done` will be called while the client runs. If the request is already known to be
 * invalid, rc is the error, and record_fail must have been called. */
void call_start(struct call *call, int rc);
/* Makes the call a long poll. Servers may wait for this time, in addition to the timeout of the
 * call. */
void call_wait(struct call *call, uint64_t wait_ms, int32_t still);
/* Gives a call the time back for which the program has not waited for it. An attempt that has run
 * out of time meanwhile is repeated, without blaming its server. */
void call_extend(struct call *call, uint64_t pause_ms);
void call_cancel(struct call *call); /* ends it with KVS_ECANCELED */
/* Gives up the attempt, or its place in the queue for a connection, and begins another at once. */
void call_choose_again(struct call *call);
void call_finish(struct call *call); /* called when the result is complete */
void call_ended(struct call *call);  /* called when an attempt has ended; `facts` has its outcome */
/* Continues the resting calls that are due. Returns when the next one is due, or UINT64_MAX. */
uint64_t calls_resume(struct kvs_client *c, uint64_t now_ms);
/* Called when a map has arrived, or none is available. Continues the calls that wait for it; if the
 * map has changed, continues all other resting calls as well. */
void calls_mapped(struct kvs_client *c, int changed);
void calls_deliver(struct kvs_client *c);
void calls_cancel(struct kvs_client *c);
uint32_t calls_interrupt(struct kvs_client *c); /* returns how many calls it has ended */
void call_free(struct call *call); /* including its record, unless the user owns it already */
/* Whether the value may be used in a header: printable, without line breaks. */
int header_ok(const char *value);

/* Blocks until a call has completed. */
struct waiter {
    struct kvs_result *result;
};
void waiter_done(void *arg, struct kvs_result *take_result);
int waiter_wait(struct kvs_client *c, int rc, struct waiter *w, struct kvs_result **ret_result);

/* ---- state.c --------------------------------------------------------------------------------- */

/* Changes the state of a call, and puts it into the list for that state. Aborts if the drawing at
 * enum call_state has no such arrow. */
void call_move(struct call *call, enum call_state to);
void call_unlink(struct call *call); /* before a call is freed */
void call_link(struct call **list, struct call *call);

/* ---- choose.c -------------------------------------------------------------------------------- */

/* Returns the server for the next attempt, or NULL if the call names one that does not exist.
 * *ret_direct: it must lead the partition, or else refuse. */
struct server *choose_server(struct call *call, uint64_t now_ms, int *ret_direct);
/* The leader of the call's partition according to the map, or NULL if that is unknown. */
struct server *choose_leader(const struct call *call);
/* Learns from the attempt that has just ended how far the zone of its server is. */
void zone_learn(const struct call *call, uint64_t now_ns);
void server_responded(struct server *s);
void server_failed(struct server *s, int connect_timed_out, uint64_t now_ms);
void server_has_no_items(struct server *s, uint64_t now_ms);
int server_is_avoided(const struct server *s, uint64_t now_ms);
int server_is_unroutable(const struct server *s, uint64_t now_ms); /* avoided for long */

/* ---- queue.c --------------------------------------------------------------------------------- */

/* Returns 1 if the attempt may use a connection now. Otherwise the call waits in the queue. */
int queue_admit(struct call *call);
void queue_leave(struct call *call);    /* called when the attempt is over */
void queue_serve(struct kvs_client *c); /* starts the attempts for which there is room */
void queue_dismiss(struct server *s);   /* lets the waiting calls choose a server again */

/* ---- follow.c -------------------------------------------------------------------------------- */

/* Requests the map, or a newer version of it. The calls that wait for it continue when it has
 * arrived or turns out to be unavailable. */
void follow_want(struct kvs_client *c);
void follow_ended(struct kvs_client *c, struct call *take_call);
/* Watches the map while attempts are overdue, and abandons those that another server should get.
 * Must be called at follow.check_ms. */
void follow_check(struct kvs_client *c, uint64_t now_ms);
/* When the next map must be requested, or UINT64_MAX. The client keeps asking if the program has an
 * on_map callback, or while calls that wanted a newer map are resting. */
uint64_t follow_due_ms(const struct kvs_client *c);
void follow_turn(struct kvs_client *c, uint64_t now_ms);

/* ---- reply.c --------------------------------------------------------------------------------- */

/* Unlike tolower, it does not depend on the locale. */
static inline char ascii_lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

/* Splits a line into the name and the value of a header. */
void reply_split(const char *line, size_t len, struct kvs_slice *ret_name,
                 struct kvs_slice *ret_value);
/* Store a header, or a piece of the body, in the call. reply_body returns -1 if no more should be
 * read, and stores the reason in the call. */
void reply_header(struct call *call, struct kvs_slice name, struct kvs_slice value);
int reply_body(struct call *call, const char *data, size_t n);

/* An HTTP/1.1 response that is parsed while its bytes arrive. */
struct reply {
    struct kvs_buf head; /* headers that are not complete yet */
    uint64_t left;       /* bytes of the body that are still missing */
    int32_t status;
    int headed, keeps; /* keeps: the connection can be used again */
};

enum reply_state {
    REPLY_MORE,
    REPLY_WHOLE,
    REPLY_ODD, /* not supported; the call is unchanged */
};

enum reply_state reply_take(struct reply *r, struct call *call, struct kvs_slice bytes);
void reply_clear(struct reply *r);

/* ---- message.c ------------------------------------------------------------------------------- */

/* Appends the request to b, which has `failed` set if out of memory. */
void message_write(const struct call *call, uint64_t id, struct kvs_buf *b);
/* Takes the next message from received bytes. Returns 1, 0 if it is not complete yet, or -1 if it
 * is invalid. */
int message_next(struct kvs_slice *from, struct kvs_slice *ret_message);
/* The id of the call that a reply belongs to. */
uint64_t message_id(struct kvs_slice message);
/* Reads a reply into the call, as if it had arrived over HTTP. Returns the HTTP status, or 0 if the
 * request must be sent over HTTP. */
int message_read(struct call *call, struct kvs_slice message);
/* Whether this response to Cluster/Get comes from a server of this cluster. */
int message_names_cluster(struct kvs_slice bytes, const char *cluster_id);

/* ---- mux.c ----------------------------------------------------------------------------------- */

struct link;

/* Whether this attempt may use a shared connection. If there is none yet and several calls are in
 * progress, opens one, but this attempt does not wait for it. */
int mux_takes(const struct call *call);
int mux_send(struct call *call); /* if it returns nonzero, send the request in another way */
void mux_leave(struct call *call);
void mux_renew(struct kvs_client *c); /* a link keeps its token, so further calls need new links */
void mux_event(struct link *l);
/* Sends the pending data of all calls. */
void mux_flush(struct kvs_client *c);
/* Called between callbacks. Sends the calls that they have started, if these are half of all: the
 * server then works on one half while the program handles the other. */
void mux_flush_early(struct kvs_client *c);
/* Called when libcurl has finished with a handle. Returns 0 if it was not for a shared
 * connection. */
int mux_opened(struct kvs_client *c, CURL *easy, CURLcode code);
void mux_sweep(struct kvs_client *c);  /* frees the connections that were closed in this turn */
void mux_disown(struct kvs_client *c); /* see wire_disown */
void mux_close(struct kvs_client *c);

/* ---- lanes.c --------------------------------------------------------------------------------- */

#define LANES_MAX       64u /* the most event loops that a server can have */
#define LANE_PLACES_MAX 4096u

/* Event loops are counted from 1 here, as on the wire; 0 means unknown. */
struct lanes {
    struct link *links[LANES_MAX + 1]; /* by loop, without the server's first link */
    struct link *opening;              /* its loop is not known yet */
    uint32_t count;                    /* of `links` */
    uint32_t last_loop;                /* the greatest that a reply has named */
    uint32_t miss_count;               /* new links in a row whose loop already had one */
    uint32_t peak, former_peak;        /* of the calls in progress, in this period and the last */
    uint64_t period_end_ns, open_after_ms;
    uint8_t loops[LANE_PLACES_MAX]; /* by a hash of table and partition */
};

/* A reply has named the loop of this call's partition. */
void lanes_learn(const struct call *call, uint64_t loop);
/* The loop of this call's partition, as far as it is known. Its server must have lanes. */
uint32_t lanes_loop(const struct call *call);
/* How many links besides the first one the server of this call should have now. */
uint32_t lanes_wanted(const struct call *call);

/* ---- plain.c --------------------------------------------------------------------------------- */

struct conn;

/* Whether this attempt may be sent without libcurl. */
int plain_takes(const struct call *call);
int plain_send(struct call *call); /* returns 0 or KVS_ENOMEM */
/* Called when libcurl has opened a connection for the call. Takes ownership of fd, which is -1 if
 * libcurl has failed. */
void plain_opened(struct call *call, int fd);
void plain_leave(struct call *call); /* called when the attempt is over */
void plain_forget(struct server *s); /* closes its idle connections */
void plain_event(struct conn *k);
void plain_sweep(struct kvs_client *c); /* frees the connections that were closed in this turn */
void plain_close(struct kvs_client *c);

/* ---- wire.c ---------------------------------------------------------------------------------- */

struct wire {
    CURLM *multi;
    int epoll, timer;
    int wake;                                   /* an eventfd, for kvs_client_interrupt */
    uint32_t queued_count;                      /* calls that wait for a connection */
    uint64_t curl_due_ns, try_due_ns, armed_ns; /* UINT64_MAX if not set */
    CURL **idle;                                /* [idle_count]; handles that can be used again */
    uint32_t idle_count, idle_cap;
    struct conn *closed; /* connections of plain.c that were closed in this turn */
    struct link *links;
    uint32_t unsent_count;  /* calls that links have got since the last mux_flush */
    struct kvs_buf request; /* the last request that was written */
    char in[65536];         /* for received bytes */
};

/* Whether the attempt must not connect to this address of its server. */
int address_skip(struct call *call, const struct curl_sockaddr *address);
/* Learns from `facts` of a transfer of libcurl. Returns whether to repeat it at once. */
int address_try_another(struct call *call);

uint64_t wire_now_ns(void);
uint64_t wire_now_ms(void);
uint64_t wire_unix_ms(void);
int wire_open(struct kvs_client *c, struct kvs_error *err);
void wire_close(struct kvs_client *c);
/* Called in a child process. Afterwards, calls can be canceled and the wire closed without any
 * effect on the parent. */
void wire_disown(struct kvs_client *c);
/* Closes a descriptor that is in the epoll instance. */
void wire_close_socket(const struct kvs_client *c, int fd);
/* Sends an attempt to call->asked. Returns 0, or KVS_ENOMEM if it was not started. */
int wire_send(struct call *call, uint64_t timeout_ms);
/* Sends an attempt with libcurl. If `opens` is set, libcurl only opens the connection. */
int wire_begin(struct call *call);
/* Sends an attempt over HTTP/1.1, with or without libcurl. */
int wire_send_alone(struct call *call);
/* Records that the server may have executed what was already sent. Called before the same attempt
 * is sent in another way. */
void wire_doubt(struct call *call);
/* Called after trying to start the attempt in another way. Ends the attempt if that has failed (rc
 * is not 0). */
void wire_go_on(struct call *call, int rc);
/* Makes this client check the timeout of the attempt. Needed whenever libcurl does not check it. */
void wire_watch(const struct call *call);
void wire_cancel(struct call *call);
/* Ends an attempt that got no response. call->why has the reason. */
void wire_lose(struct call *call);
uint64_t wire_tag_conn(struct conn *k); /* identifies the connection in epoll events */
uint64_t wire_tag_link(struct link *l);
CURL *wire_easy(const struct kvs_client *c); /* a new handle, or NULL */
/* Takes the connection that libcurl has opened. Returns -1 if there is none. */
int wire_take_socket(const struct kvs_client *c, CURL *easy);
uint64_t wire_due_ns(const struct kvs_client *c); /* UINT64_MAX: never */
/* Waits for sockets and timers, at most timeout_ms (-1: no limit), and completes attempts. */
void wire_turn(struct kvs_client *c, int timeout_ms);
/* Makes the descriptor of kvs_client_fd readable at this time or earlier. */
void wire_wake(struct kvs_client *c, uint64_t at_ns);

/* ---- client.c -------------------------------------------------------------------------------- */

/* How many idempotency keys are tried in order to find one that belongs to the item's partition. */
#define CLIENT_KEY_TRIES 256u

struct kvs_client {
    struct kvs_client_conf conf; /* with the defaults filled in */
    uint64_t token_read_ns;
    char *token, *token_file, *ca_file, *cert_file, *key_file;
    struct map map;
    struct budget budget;
    struct wire wire;
    struct call *flying, *resting, *finished;
    struct kvs_lease *leases;
    uint64_t lease_due_ms; /* when the first lock must be renewed; may be too early */
    uint64_t rest_due_ms;  /* when the first resting call is due; may be too early */
    uint32_t call_count;   /* number of calls that users wait for */
    uint32_t closing;
    uint32_t generation;    /* process_generation of the process that uses it */
    atomic_int interrupted; /* set by kvs_client_interrupt, until it has ended a call */
    int shields;            /* calls that start now get is_shielded */
    int is_in_function;     /* the caller is the function of a transaction, and not a callback */
    uint64_t random, key_number;
    char key_stem[12]; /* the end of its serial keys */
    uint32_t polled;   /* the user polls the descriptor, so the timer must be set */
    uint32_t turning;
    uint32_t turn; /* for choosing between equivalent servers */
    struct follow {
        struct call *call;           /* the call in progress, or NULL */
        struct server *source;       /* the server that sent the last map */
        uint32_t failures;           /* number of servers in a row that sent no map */
        uint64_t due_ms;             /* earliest time for the next request that no call asks for */
        int is_wanted;               /* by a call that may still be resting */
        uint64_t check_ms;           /* when follow_check is due; may be too early */
        const struct server *silent; /* the server of an overdue attempt */
        uint64_t listen_ms;          /* when long polls may next ask for the map */
        uint64_t hurry_until_ms;     /* attempts were overdue recently, so requests are short */
        int is_hurried;              /* `call` is such a request */
    } follow;
};

/* Gives the client random numbers and idempotency keys of its own. */
int client_seed(struct kvs_client *c, struct kvs_error *err);
void token_refresh(struct kvs_client *c, uint64_t now_ns); /* before each attempt */
/* The timeout of a call that has asked for this one; 0 is the default. */
uint64_t client_timeout_ms(const struct kvs_client *c, uint64_t timeout_ms);
uint32_t client_dice(struct kvs_client *c);
/* Creates a serial idempotency key, which is unique among all clients; see protocol.md. */
void client_new_key(struct kvs_client *c, char key[40]);
/* Does everything that is due. Waits for at most timeout_ms. */
void client_turn(struct kvs_client *c, int timeout_ms);
/* Lets this time pass, while other calls go on. */
void client_pause(struct kvs_client *c, uint64_t ms);

/* ---- process.c ------------------------------------------------------------------------------- */

uint32_t process_generation(void); /* differs between a process and its children */
void process_init(struct kvs_client *c);
/* If this is a child of the process that has last used the client, drops what belongs to that
 * process. Must be called before a function of the API touches a connection. */
void process_check_fork(struct kvs_client *c);
void process_check_interrupt(struct kvs_client *c);

/* ---- lock.c ---------------------------------------------------------------------------------- */

/* Renews the locks that are due, and determines when the next one is due. */
void leases_turn(struct kvs_client *c, uint64_t now_ms);

/* ---- items.c, batch.c, line.c ---------------------------------------------------------------- */

#define OP_ENVELOPE (1u << 31) /* flag of a get: read the item with its index entries */

/* Appends a parameter to a URL: "?" or "&", the name, "=" and the percent-encoded value. Appends
 * nothing if value.ptr is NULL. */
void query_bytes(struct kvs_buf *b, const char *name, struct kvs_slice value);
void path_of_table(struct kvs_buf *b, const char *table, const char *rest);
/* The name in the API, or NULL for the default. */
const char *acks_name(uint32_t acks);
const char *read_name(uint32_t read);
const char *ttl_text(uint64_t ttl_ms, char buf[32]);
/* The members of `clauses`, which may be NULL. */
const char *where_of(const struct kvs_clauses *clauses);
const char *select_of(const struct kvs_clauses *clauses);
/* Replaces *clauses, unless it is NULL, with a copy in the arena. Returns nonzero if out of
 * memory. */
int clauses_keep(struct record *rec, const struct kvs_clauses **clauses);
/* What is wrong with them, or NULL. */
const char *clauses_wrong(const struct kvs_clauses *clauses);
int op_is_patch(const struct kvs_op *op);
int op_only_reads(const struct kvs_op *op); /* a get or a check */
/* Checks an operation. Returns 0, or a code and stores the reason in rec. */
int op_check(struct record *rec, const char *table, const struct kvs_op *op);
/* Starts a new call as a get, put, patch or delete. */
void item_start(struct call *call, const char *table, const struct kvs_op *op);
/* Sets path and headers of a request for an item, which only HTTP/1.1 needs. */
void item_over_http(struct call *call);
/* Moves a key that a proxy could resolve, such as "..", from call->path to its query. */
void dots_avoid(struct call *call);
/* Appends an operation as a line of a batch, or with a table, of a transaction. kept_indexes: see
 * single_start. */
void line_write(struct kvs_buf *b, const char *table, const struct kvs_op *op,
                struct kvs_slice kept_indexes);
/* Appends the beginning of the line of a query, which lacks its condition and its end. */
struct page_ask;
void line_write_query(struct kvs_buf *b, const struct page_ask *ask);
/* Sets the idempotency key of a call, or creates one. */
void call_key(struct call *call, const char *idempotency_key);
/* Runs an operation that the API has only in batches, such as touch. Sends a batch with this single
 * operation, whose result becomes the result of the call. kept_indexes: for a put, members of the
 * object `indexes` of the item that it replaces; usually empty. */
int single_start(struct kvs_client *c, const char *table, const struct kvs_op *op,
                 struct kvs_slice kept_indexes, kvs_done_fn done, void *arg);

/* ---- ask.c ----------------------------------------------------------------------------------- */

/* Like kvs_ask_run, with the path of this table. */
int ask_of_table(struct kvs_client *c, const char *table, const struct kvs_ask *how,
                 struct kvs_result **ret_result);

/* ---- pages.c --------------------------------------------------------------------------------- */

enum page_kind { PAGE_ITEMS, PAGE_BEFORE, PAGE_COUNT, PAGE_CHANGES, PAGE_LIVE };

struct page_ask {
    enum page_kind kind;
    const char *table;
    struct kvs_query query;
    const char *cursor;           /* or NULL */
    const char *stats, *group_by; /* for PAGE_COUNT; or NULL */
    uint32_t idle_count;          /* for PAGE_CHANGES: the empty pages in a row before this one */
};

/* Starts the request of a page. *ret_call is valid until `done` is called. */
int page_start(struct kvs_client *c, const struct page_ask *ask, kvs_done_fn done, void *arg,
               struct call **ret_call);
struct kvs_result *page_run(struct kvs_client *c, const struct page_ask *ask);
/* Checks what is asked. Returns 0, or KVS_EINVAL and stores the reason in rec. */
int page_check(struct record *rec, const struct page_ask *ask);
/* Whether the server has come closer to the end of the range with this page. */
int page_has_progress(const struct kvs_result *page);
/* The error for a server that keeps sending pages without progress. */
struct kvs_result *page_stuck(void);

/* ---- feed.c ---------------------------------------------------------------------------------- */

/* Whether this is the cursor of a table that has too many partitions for one request. */
int feed_has_ranges(const char *cursor);
/* For such a cursor: appends the parameters of its first range to the path, and makes the call read
 * the response. Returns how long the server may wait. */
uint64_t feed_range_ask(struct call *call, const struct page_ask *ask, struct kvs_buf *path);
/* Called with the error of a request for changes. If that is the first request and the table needs
 * ranges, returns an empty page whose `next` has them, or the error that has prevented this. */
struct kvs_result *feed_divide(struct kvs_client *c, const struct page_ask *ask,
                               struct kvs_result *take_error);

/* ---- live.c ---------------------------------------------------------------------------------- */

struct live; /* the items that a program has been told about */

struct live *live_new(void); /* returns NULL if out of memory */
void live_free(struct live *l);
/* Replaces the items of a page with the differences that they make. Returns 0 or KVS_ENOMEM,
 * which may be final. */
int live_take(struct live *l, struct record *page);

/* ---- within.c -------------------------------------------------------------------------------- */

/* If *table comes from kvs_within, replaces it and *partition_key with its parts, in the arena. If
 * that is not possible, both stay, and within_wrong says why. */
void within_apply(struct kvs_arena *arena, const char **table, struct kvs_slice *partition_key);
const char *within_wrong(const char *table); /* NULL if it is a plain name */
/* The table of the map, for a name that may come from kvs_within. */
const struct table *within_table(const struct map *m, const char *table);

#endif
