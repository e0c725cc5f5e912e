/* SPDX-License-Identifier: MIT
 *
 * Shared by the files of transport-grpc.
 *
 *   message.c   encoding of gRPC: framing, timeouts, status, the messages of kvs.v1.Peer
 *   state.c     the transitions of links and streams
 *   link.c      an HTTP/2 connection of either side: socket, nghttp2 session, writing, closing
 *   intake.c    incoming requests: headers and messages
 *   server.c    passes requests to the host, and sends responses and trailers
 *   rpc.c       the table of gRPC methods; service.c: public ones, pipeline.c: Items/Pipeline,
 *               documents.c: kvs.v1.Documents, peer.c: kvs.v1.Peer, health.c: health and reflection
 *   transcode.c from messages to parameters and JSON; from_json.c: from JSON to messages
 *   client.c    calls to peers
 *   tls.c       certificates and GnuTLS sessions
 *   grpc.c      options, life cycle, listeners
 *
 * A hub is the state of an event loop: its links (connections) with their requests and calls. No
 * other thread uses it. A round is one iteration of the loop; in its last step, on_round, the hub
 * sends what the round has produced, runs callbacks of calls, and frees links. Links are never
 * freed in a callback of nghttp2. */
#ifndef GRPC_PRIVATE_H
#define GRPC_PRIVATE_H

#include <nghttp2/nghttp2.h>
#include <protobuf-c/protobuf-c.h>
#include <stdatomic.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "../lengths.h"
#include "../total.h"
#include "kvs/budget.h"
#include "kvs/names.h"
#include "kvs/support.h"
#include "kvs/tls.h"
#include "kvs/transport.h"
#include "refusals.h"

/* The grpc-message of a stream that a shutdown ends between two calls. Other servers rely on it. */
#define NO_ROOM_TEXT  "the requests in progress use all the memory reserved for them: try again"
#define STOPPING_TEXT "this server is stopping: try another server"

#define HUB_MAX       64u
#define SCRATCH_SIZE  (256u << 10)
#define STREAM_WINDOW (1 << 20)
#define LINK_WINDOW   (16 << 20)
/* Maximum size of all names and values of a request's headers. */
#define HEADER_BYTES_MAX (16u << 10)
#define TRAILER_MAX      20u
#define METADATA_MAX     32u /* maximum number of headers kept for a request */
/* Memory allocated at first for a long message. More is allocated only when its bytes arrive,
 * because the announced length cannot be trusted. */
#define MESSAGE_FIRST_SIZE (64u << 10)
#define CALL_ARGUMENTS_MAX 256u
#define CALL_HEADERS_MAX   32u
/* If a client has more bytes of unread responses than this, its next requests wait. */
#define OWED_MAX       (64u << 20)
#define SPARE_MAX      1024u
#define KNOWN_NAME_MAX 251u /* size of hub->names; a prime number spreads addresses evenly */
#define BINDING_MAX    64u  /* at least the number of gRPC methods */
#define SWEEP_MS       250u

/* A header for nghttp2: a literal name, and a value of `len` bytes. */
#define NV(n, v, len)                                                                              \
    {                                                                                              \
        (uint8_t *)(uintptr_t)(n), (uint8_t *)(uintptr_t)(v), sizeof(n) - 1, (len),                \
            NGHTTP2_NV_FLAG_NO_COPY_NAME                                                           \
    }

/* gRPC status codes. */
enum {
    GRPC_OK = 0,
    GRPC_CANCELLED = 1,
    GRPC_UNKNOWN = 2,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_UNAUTHENTICATED = 16,
};

struct grpc_conf {
    struct kvs_str_list listen, advertise;
    int64_t connections_max, streams_max;
    uint64_t message_size_max, bodies_size_max;
    uint64_t request_timeout_ms, answer_timeout_ms, idle_timeout_ms, connect_timeout_ms;
    uint64_t keepalive_interval_ms, keepalive_timeout_ms, drain_timeout_ms;
    struct kvs_tls_files tls;
};

struct grpc;
struct hub;
struct stream;
struct outcall;

struct secure {
    struct kvs_tls tls;
    char host[KVS_NAMES_HOST_SIZE]; /* that a client expects */
};

/* ---- message.c ------------------------------------------------------------------------------- */

/* An incoming message. Five bytes come first: a flag for compression, and the length. */
struct message {
    uint8_t head[5];
    uint8_t head_len, complete, reserved;
    uint32_t size;
    size_t len, cap;
    char *data;
};

/* Adds the part of `bytes` that belongs to this message, and sets *ret_taken to the size of that
 * part. Returns 0, KVS_ETOOBIG if the message is longer than size_max, KVS_ENOTSUP if it is
 * compressed, or KVS_ENOMEM. */
int message_take(struct message *m, const struct kvs_host *host, struct kvs_slice bytes,
                 size_t size_max, size_t *ret_taken);
void message_clear(struct message *m, const struct kvs_host *host);
/* Prepares for the next message of a stream. Keeps a small buffer for reuse. */
void message_next(struct message *m, const struct kvs_host *host);
/* Begins an outgoing message and returns its position. */
size_t message_open(struct kvs_buf *b);
/* Writes the length of a message. The last `more` bytes of the message are not in the buffer: the
 * caller sends them after the buffer. */
void message_close(struct kvs_buf *b, size_t begin, size_t more);

/* Converts a timeout such as "100m" to ms, rounded up. Returns 0 or KVS_EINVAL. */
int timeout_parse(struct kvs_slice text, uint64_t *ret_ms);
/* Percent-encodes a text for the header grpc-message. */
void status_text(struct kvs_buf *b, struct kvs_slice text);
/* The gRPC status for an HTTP status and the code of its problem, which may be empty. */
uint32_t status_of(uint32_t http_status, struct kvs_slice problem_code);

/* A field in the wire format of protobuf. */
struct field {
    uint32_t number, wire; /* wire: 0 is a varint, 1 and 5 have a fixed size, 2 is bytes */
    uint64_t v;
    struct kvs_slice bytes;
};
/* Reads the next field. Returns 1, 0 at the end, or -1 if the message is malformed. */
int field_next(struct kvs_slice *from, struct field *ret_f);
void field_put_tag(struct kvs_buf *b, uint32_t number, uint32_t wire);
/* Writes tag and length of a bytes field. The caller appends the contents. */
void field_put_bytes_head(struct kvs_buf *b, uint32_t number, size_t len);
void field_put_bytes(struct kvs_buf *b, uint32_t number, struct kvs_slice bytes);
void field_put_varint(struct kvs_buf *b, uint32_t number, uint64_t v);

#define PEER_VERSION 1u /* version of calls between servers; others are refused */

/* The message kvs.v1.CallRequest. Slices point into the message; the array of arguments is in the
 * arena. */
struct peer_request {
    struct kvs_slice method, content_type, body;
    uint64_t flags, version;
    struct kvs_slice *arguments; /* [2 * argument_count]: name, value */
    uint32_t argument_count;
};
int peer_request_read(struct kvs_slice bytes, struct kvs_arena *arena, struct peer_request *ret);
/* Writes a request, including the five bytes before the message, but without the contents of the
 * body, which the caller sends afterwards. */
void peer_request_write(struct kvs_buf *b, const struct kvs_call *call);
/* Reads the message kvs.v1.CallResponse into the result of a call. Texts are copied into the
 * arena. */
int peer_response_read(struct kvs_slice bytes, struct kvs_arena *arena, struct kvs_call *call);
void peer_response_write(struct kvs_buf *b, const struct kvs_response *r);

/* ---- link.c ---------------------------------------------------------------------------------- */

/* The life of a connection. Only link_move changes it. Every state can lead to DEAD.
 *
 *   CONNECTING -> HANDSHAKING -> OPEN -> CLOSING -> DRAINING -> LINGERING -> DEAD
 *        |                       ^ |        |                      ^
 *        +----- without TLS -----+ +--------+- the client ends it -+
 *
 * Only a server is ever DRAINING or LINGERING. */
enum link_state {
    LINK_CONNECTING,  /* the address or TCP */
    LINK_HANDSHAKING, /* TLS */
    LINK_OPEN,
    LINK_CLOSING,   /* a GOAWAY has announced the end, so a client starts no more calls */
    LINK_DRAINING,  /* the final GOAWAY has named the last request; responses are still sent */
    LINK_LINGERING, /* everything was sent; it waits until the client closes the connection */
    LINK_DEAD,      /* it is freed in the last step of the round */
};

/* An HTTP/2 connection. */
struct link {
    LIST_ENTRY(link) others; /* in hub->links */
    struct link *next_dirty;
    struct hub *hub;
    nghttp2_session *h2;
    int fd;
    struct kvs_watch *watch;
    uint32_t watching;            /* KVS_WATCH_* flags in use */
    struct secure *secure;        /* NULL without TLS */
    struct kvs_slice certificate; /* of the client, if it is trusted; as long as `tls` */
    uint32_t needs_secret;        /* the client's certificate is only for servers */
    uint32_t is_client;
    enum link_state state;
    uint32_t greeted; /* the SETTINGS of the other side have arrived */
    uint32_t dirty;   /* it is in hub->dirty */
    char *rest;       /* bytes that the socket has not accepted yet */
    size_t rest_at, rest_len, rest_cap;
    size_t held;      /* bytes of requests that are in memory */
    size_t owed;      /* bytes of responses that the client has not read yet */
    uint32_t delayed; /* number of streams with INPUT_DELAYED */
    uint32_t stream_count;
    uint32_t used;               /* a request has ended since the last hub_sweep */
    LIST_HEAD(, stream) streams; /* for the server side */
    LIST_HEAD(, outcall) calls;  /* for the client side */
    struct outcall *idle;        /* streams that are kept for later calls */
    uint32_t idle_count;
    uint64_t since_ns;              /* when it started; or began to linger */
    uint64_t heard_ns;              /* when the last bytes arrived */
    uint64_t unheard;               /* number of bytes sent since then */
    uint64_t used_ns;               /* when it was used last, to the precision of hub_sweep */
    uint64_t leaves_ns;             /* see kvs_descriptor_lent_until */
    uint64_t pinged_ns;             /* when the current PING was sent; 0: there is none */
    char peer[96];                  /* host:port */
    char endpoint[128];             /* client side: grpc://host:port or grpcs://host:port */
    struct kvs_names_wait *finding; /* client side: waits for the address of the peer */
    struct kvs_names_answer where;  /* client side: addresses to try, beginning with address_at */
    uint32_t address_at;
    char port[8];
};

/* An address that the server listens on, on one event loop. */
/* The field of a message that corresponds to a parameter or header of the host; see service.c. */
struct place {
    const ProtobufCFieldDescriptor *field; /* NULL: there is none */
    uint32_t how;
};
/* The places of a method's parameters in a message. They are looked up once per loop. */
struct binding {
    const ProtobufCMessageDescriptor *message;
    const struct kvs_method *method;
    struct place places[KVS_METHOD_PARAM_LIMIT]; /* in the order of method->params */
    uint64_t field_bits[KVS_METHOD_PARAM_LIMIT]; /* their bits in stream.fields_sent, or 0 */
};
/* Caches the place of any other name. */
struct known_name {
    struct place (*find)(const ProtobufCMessageDescriptor *d, const char *name);
    const ProtobufCMessageDescriptor *message;
    struct place place;
    char name[32];
};

/* The state of an event loop. */
struct hub {
    struct grpc *grpc;
    uint32_t loop;
    LIST_HEAD(, link) links;
    struct link *dirty;
    struct outcall *finished;       /* calls whose callbacks have to run */
    TAILQ_HEAD(, stream) scheduled; /* see stream_schedule */
    struct stream *spare;           /* free streams, for reuse */
    uint32_t spare_count;
    struct kvs_task round;
    uint32_t round_due, in_round;
    uint32_t started, stopped;
    uint32_t open_count; /* for the shutdown: number of connections from clients still open */
    uint64_t held;       /* its share of grpc->held */
    struct kvs_timer *sweep;
    char *scratch; /* SCRATCH_SIZE bytes, for reading and writing */
    struct binding bindings[BINDING_MAX];
    struct known_name names[KNOWN_NAME_MAX];
};

struct grpc {
    const struct kvs_host *host;
    const struct grpc_conf *conf;
    _Atomic uint32_t draining;
    _Atomic uint32_t link_count; /* on all loops */
    _Atomic uint64_t held;       /* bytes of requests in memory, over all links; see total.h */
    uint32_t hub_count;
    struct hub *hubs[HUB_MAX];
    struct kvs_listeners *listeners;
    struct kvs_refusals refusals;
    struct kvs_tls_store tls; /* its `files` are NULL without certificates and CAs */
    nghttp2_session_callbacks *server_callbacks, *client_callbacks;
    nghttp2_option *option;
    struct kvs_names *names;
    struct kvs_metric_ref *connections;
};

extern const struct kvs_mem_tag grpc_memory;

/* Creates a link on a connected socket. From then on, the link owns the socket, which is also
 * closed after an error; the link is then DEAD. fd is -1 if the link will connect later. */
struct link *link_new(struct hub *hub, int fd, int is_client, const char *peer);
/* Called when TCP is connected. Starts TLS if required, then HTTP/2. */
void link_connected(struct link *l);
/* Makes sure that the link sends its data at the end of this round. */
void link_touch(struct link *l);
/* Closes the connection. Its requests and calls end now or at the end of this round. */
void link_close(struct link *l, const char *why);
/* Closes the connection in two steps (GOAWAY): requests in progress are completed; new ones are
 * refused. */
void link_shutdown(struct link *l);
void link_ping_answered(struct link *l);
/* Schedules the last step of this round, which sends data and runs callbacks. */
void hub_round(struct hub *hub);
/* Checks the timeouts of the links and keeps idle ones alive. */
void hub_sweep(struct hub *hub);
void hub_stop(struct hub *hub);
int link_watch(struct link *l, uint32_t events);

/* ---- server.c -------------------------------------------------------------------------------- */

typedef struct kvs_slice param_fn(struct kvs_request *req, const char *name, uint32_t nth);

/* How a gRPC method is implemented; see rpc.c. */
struct rpc {
    const char *path;   /* "/kvs.v1.Items/Put" */
    const char *method; /* "items.put"; NULL if `serve` chooses it */
    const ProtobufCMessageDescriptor *request, *reply;
    const char *body, *value, *list;
    uint64_t size_max;    /* maximum size of a request message; 0: the configured size */
    uint32_t many;        /* the client sends a stream of messages, each handled when it arrives */
    uint32_t greets;      /* the response headers are sent before there is a reply */
    uint32_t has_headers; /* the reply has fields for headers beside those of a JSON body */
    param_fn *param;      /* the parameters of the request to the host */
    void (*serve)(struct stream *st);  /* called when a request message is complete */
    void (*answer)(struct stream *st); /* called when the host has answered st->req */
    /* Called when everything was sent, if more may follow; or NULL. */
    void (*more)(struct stream *st);
};

#define STREAM_FIRST_SIZE  1024u
#define REQUEST_FIRST_SIZE 1200u

/* The two directions of a stream. Only stream_input and stream_output change them.
 *
 *   ARRIVING -> COMPLETE <-> DELAYED
 *
 *   NONE -> SENDING <-> IDLE
 *     |        |         |
 *     +--------+---------+--> ENDED -> CLOSED       every state can lead to CLOSED
 *
 * A stream is freed when its output is CLOSED and it is not busy. */
enum stream_input {
    INPUT_ARRIVING,
    INPUT_COMPLETE, /* the client has sent everything */
    INPUT_DELAYED,  /* it is not served until the client has read earlier responses */
};

enum stream_output {
    OUTPUT_NONE,
    OUTPUT_SENDING, /* nghttp2 takes what there is */
    OUTPUT_IDLE,    /* it has taken everything, and must be notified when there is more */
    OUTPUT_ENDED,   /* the trailers are set, and follow the rest */
    OUTPUT_CLOSED,  /* the stream or its link has ended, so no response is needed */
};

/* A request: a stream of HTTP/2, and the requests to the host that it needs. A call of a pipeline
 * has such a structure, too, but no stream of its own. */
struct stream {
    struct kvs_request req;    /* must be first, so that both have the same address */
    LIST_ENTRY(stream) others; /* in link->streams */
    struct stream *next;       /* in hub->spare */
    TAILQ_ENTRY(stream) next_scheduled;
    struct hub *hub;
    struct link *link; /* NULL if the stream has ended and only the service is still working */
    int32_t id;        /* 0 for a call of a pipeline */
    struct stream *pipeline;
    uint64_t call_id; /* PipelineRequest.id */
    const struct rpc *rpc;
    /* Lives as long as the stream. req.arena lives only as long as one request to the host. */
    struct kvs_arena arena;
    struct message in;
    size_t held, owed; /* bytes of this request that link->held and link->owed include */
    struct kvs_reservation for_message, for_reply;
    uint64_t moved, moved_ns; /* a sum that changes as bytes are sent or arrive, and when it did */
    /* The request headers. */
    uint32_t is_post, is_grpc, is_encoded, header_bytes;
    uint32_t metadata_count;
    struct lengths name_lengths;
    uint64_t timeout_ms;
    uint64_t since_ns;
    struct kvs_timer *deadline;
    uint64_t due_ns; /* when the host must have answered `req`; 0: never */
    enum stream_input input;
    enum stream_output output;
    uint32_t busy; /* the host is processing `req`; for a pipeline: number of its calls */
    /* The host has accepted a request of this stream, so further ones are allowed while
     * draining. */
    uint32_t begun;
    uint32_t is_shed;      /* it was reset, because it has stalled */
    uint32_t is_scheduled; /* it is in hub->scheduled */
    /* The response. */
    struct kvs_buf out;
    size_t out_at;
    struct kvs_slice body; /* sent after `out`; owned by req */
    size_t body_at;
    uint32_t trailer_count;
    /* For methods that need several requests to the host. */
    struct peer_request peer;
    ProtobufCMessage *message;
    const struct binding *binding; /* of `message`; NULL until a parameter is read */
    uint64_t fields_sent;          /* bit n % 64: `message` may have field n */
    uint32_t param_at;             /* the parameter that was read last */
    uint64_t limit, count;         /* number of items requested (0: all), and sent */
    struct kvs_buf cursor; /* where the next page starts, or the version of the map that was sent */
    struct kvs_timer *pause;
    /* What follows is not cleared for a new request. */
    struct kvs_slice metadata[2 * METADATA_MAX]; /* name, value */
    nghttp2_nv trailers[TRAILER_MAX];            /* texts are in the arena, in req, or static */
    char first[STREAM_FIRST_SIZE];
    char second[REQUEST_FIRST_SIZE];
};

extern const struct rpc RPCS[]; /* the last row has the path NULL */

/* state.c. These make a transition, and assert that it is allowed. */
void link_move(struct link *l, enum link_state to);
void stream_input(struct stream *st, enum stream_input to);
void stream_output(struct stream *st, enum stream_output to);

/* Whether nothing more can be added to the response. */
static inline int stream_is_ended(const struct stream *st)
{
    return st->output == OUTPUT_ENDED || st->output == OUTPUT_CLOSED;
}

struct stream *stream_new(struct link *l, int32_t id);
/* Prepares st->req for stream_request, which calls a method of the host by its name. */
void stream_request_begin(struct stream *st);
/* Counts this many bytes of the request as memory in use. */
void stream_hold(struct stream *st, size_t size);
void stream_request(struct stream *st, const char *method, param_fn *param, struct kvs_slice body,
                    struct kvs_slice content_type);
/* Sends st->out, followed by st->body. */
void stream_send(struct stream *st);
/* Whether nghttp2 has taken everything that was produced so far. */
static inline int stream_is_sent(const struct stream *st)
{
    return st->out_at == st->out.len && st->body_at == st->body.len;
}
/* Called when everything was sent. Frees the response, and prepares for the next one. */
void stream_answered(struct stream *st);
/* Ends the response with a gRPC status and a message, which may be NULL. */
void stream_end(struct stream *st, uint32_t status, const char *message);
/* Ends the response successfully. The headers of req.response that are not fields of the reply
 * become trailers. */
void stream_end_well(struct stream *st);
/* Ends the response with the problem in req.response. */
void stream_end_problem(struct stream *st);
/* Whether the stream is between two request messages: no part of the next one has arrived. */
static inline int stream_is_between(const struct stream *st)
{
    return st->in.head_len == 0 || st->in.complete;
}
/* Ends a stream of many messages (rpc->many) if the host is processing none of them, and either the
 * client has sent everything or the server is stopping. */
void stream_rest(struct stream *st);
/* Called when nghttp2 has closed the stream. Frees it as soon as the host has answered st->req. */
void stream_closed(struct stream *st);
/* Whether the host is processing st->req. A pipeline has no request of its own. */
static inline int stream_is_asking(const struct stream *st)
{
    return st->busy && st->req.magic != 0;
}
/* Removes a stream from its link. Frees it, or cancels st->req if the host is processing that. */
void stream_detach(struct stream *st);
/* Counts this many bytes of the response as unread, even if they are not in memory yet. */
void stream_owe(struct stream *st, size_t size);
/* Queues a stream that has sent everything, or has not started, to call rpc->more later. Each round
 * continues only one stream of this queue, so that a client with many requests does not delay
 * others. Streams of clients that have not read earlier responses are skipped. */
void stream_schedule(struct stream *st);
void stream_run_scheduled(struct hub *hub);
void stream_spare_free(struct hub *hub);
/* intake.c */
/* Handles a complete message, or lets it wait until the client has read earlier responses. */
void stream_serve(struct stream *st);
int server_callbacks_new(nghttp2_session_callbacks **ret);
/* Whether requests that wait because the client has not read earlier responses can continue. */
int server_can_resume(const struct link *l);
void server_resume(struct link *l);
void server_sweep(struct link *l, uint64_t now_ns);

/* stream_pause calls rpc->more after a delay; stream_wake ends the delay early. */
void stream_pause(struct stream *st, uint64_t ms);
void stream_wake(struct stream *st);

/* ---- service.c ------------------------------------------------------------------------------- */

/* Parses a request into st->message. If that fails, ends the stream and returns an error. */
int stream_unpack(struct stream *st, struct kvs_slice bytes);
/* The field of the reply for a response header, or NULL. */
const ProtobufCFieldDescriptor *reply_field(const struct stream *st, const char *header);
/* Writes the fields of the reply that come from the status and the headers. */
void reply_headers(const struct stream *st, struct kvs_buf *b);
/* Calls this method of the host with the parameters and the body that st->message has. */
void request_make(struct stream *st, const char *method);
void unary_serve(struct stream *st);
void unary_answer(struct stream *st);
void pages_serve(struct stream *st);
void pages_answer(struct stream *st);
void pages_more(struct stream *st);
void changes_answer(struct stream *st);
void watch_answer(struct stream *st);
void watch_more(struct stream *st);
/* Return the parameters of requests to the host. Most come from the fields of the message. */
param_fn field_param, page_param, watch_param, changes_param;

/* ---- documents.c ----------------------------------------------------------------------------- */

struct kvs_slice documents_page_param(struct kvs_request *req, const char *name, uint32_t nth);
void documents_page_serve(struct stream *st);
void documents_live_serve(struct stream *st);
void documents_read_serve(struct stream *st);
void documents_write_serve(struct stream *st);
void transactions_commit_serve(struct stream *st);
void transactions_read_serve(struct stream *st);

/* ---- pipeline.c ------------------------------------------------------------------------------ */

void pipeline_serve(struct stream *pipeline);

/* ---- health.c -------------------------------------------------------------------------------- */

void health_check_serve(struct stream *st);
void health_check_answer(struct stream *st);
void health_watch_serve(struct stream *st);
void health_watch_answer(struct stream *st);
void health_watch_more(struct stream *st);
void reflection_serve(struct stream *st);

/* ---- transcode.c ----------------------------------------------------------------------------- */

/* Parses a message into the arena. Returns NULL if it is malformed, if a string is not UTF-8 or
 * contains NUL, or if out of memory. Bit n % 64 of *ret_sent: it may have field n. */
ProtobufCMessage *message_unpack(const ProtobufCMessageDescriptor *d, struct kvs_slice bytes,
                                 struct kvs_arena *arena, uint64_t *ret_sent);
const ProtobufCFieldDescriptor *field_named(const ProtobufCMessageDescriptor *d,
                                            struct kvs_slice name);
/* The value of a field as the text of a parameter; ptr is NULL if it is not set. */
struct kvs_slice field_text(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
                            struct kvs_arena *arena);
/* The nth value of a repeated field of bytes; ptr is NULL if there are fewer. */
struct kvs_slice field_element(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
                               uint32_t nth);
/* Whether a field contains JSON as text; see transcode.c. */
int field_is_json(const ProtobufCFieldDescriptor *f);
/* Whether a text is exactly one JSON value. If not, the reader says what is wrong, and where. */
int text_is_json(struct kvs_slice text, struct kvs_json_reader *ret_reader);
/* Returns the nth value of the map `indexes`, counted over all names. Returns 0 if there are
 * fewer. */
int message_index(const ProtobufCMessage *m, uint32_t nth, struct kvs_slice *ret_name,
                  struct kvs_slice *ret_value, struct kvs_arena *arena);
/* Whether a message or field has one of the special forms in JSON; see transcode.c. */
int message_is_list(const ProtobufCMessageDescriptor *d);
int message_is_scalar(const ProtobufCMessageDescriptor *d);
int message_is_map(const ProtobufCFieldDescriptor *f);
/* The length of "ACKS_" for the enum Acks: JSON omits this prefix of its values. */
size_t message_enum_prefix(const ProtobufCEnumDescriptor *d);
/* Writes a field of a message as JSON. */
void message_json(struct kvs_buf *b, const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f);

/* ---- from_json.c ----------------------------------------------------------------------------- */

struct json_response {
    struct kvs_slice body;
    uint32_t is_lean; /* the body has the lean form of sdk/client/protocol.md */
};

struct json_page {
    uint32_t item_count;
    struct kvs_slice previous, next; /* the cursors; ptr is NULL if there is none */
};

/* Converts JSON into the bytes of a message. If `list` is set, the JSON is an array, which becomes
 * the repeated field of that name. Returns 0, KVS_EINVAL if it is not JSON, or KVS_ENOMEM. */
int json_to_message(struct json_response response, const ProtobufCMessageDescriptor *d,
                    const char *list, struct kvs_arena *arena, struct kvs_buf *b);
/* Converts each item of a page into a message with its framing, and returns the same codes. */
int json_to_items(struct json_response response, const ProtobufCMessageDescriptor *d,
                  struct kvs_arena *arena, struct kvs_buf *b, struct json_page *ret);

/* ---- peer.c ---------------------------------------------------------------------------------- */

/* Called before the message of a peer call arrives, which may be large. Returns 0 if the caller
 * knows the secret of the cluster. */
int peer_admit(struct stream *st);
void peer_serve(struct stream *st);

/* The unit of the limits on what one connection holds. Only servers send longer messages. */
static inline uint64_t link_budget(const struct stream *st)
{
    const uint64_t of_client = 80u << 20, of_peer = st->hub->grpc->conf->message_size_max;

    return st->rpc->serve == peer_serve || of_peer < of_client ? of_peer : of_client;
}

void peer_answer(struct stream *st);

/* ---- client.c -------------------------------------------------------------------------------- */

int client_callbacks_new(nghttp2_session_callbacks **ret);
int client_call(struct hub *hub, struct kvs_call *call, struct kvs_error *err);
/* See host->hang_up. */
void client_hang_up(struct hub *hub, const char *peer);
/* See call_cancel in kvs/transport.h. */
int client_cancel(struct hub *hub, const struct kvs_call *call);
/* Called when a socket is connected, or has failed. After a failure, the next address is tried. */
void client_connected(struct link *l);
/* Called when the connection was lost. Ends its calls. */
void client_detach(struct link *l);
/* Runs the callbacks of finished calls. */
void client_finish(struct hub *hub);

/* ---- tls.c ----------------------------------------------------------------------------------- */

int tls_open(struct link *l);
/* Tells the other side that nothing more will be sent. */
void tls_bye(struct link *l);
void tls_close(struct link *l);
/* Continues the handshake. Returns 0 when it is complete, KVS_EBUSY if it waits for *ret_events,
 * otherwise an error with the reason in *ret_why. */
int tls_handshake(struct link *l, uint32_t *ret_events, const char **ret_why);

#endif
