/* SPDX-License-Identifier: MIT
 *
 * The network between members. Each member has one TCP connection to each peer for outgoing
 * messages, and one from each peer for incoming ones. Everything runs on the loop thread.
 *
 *   net.c    the listener, and which peers to connect to
 *   conn.c   a connection: TLS, frames in both directions, the handshake
 *   greet.c  which peers are accepted
 *   link.c   outgoing connections, and what the library sends
 *
 * Order. All messages from one member to another use one connection, so they stay in order. A new
 * connection from a member closes its previous one (rule 10). Messages that were in transit are
 * lost; the library repeats them.
 *
 * Handshake. The connecting member sends hello: its cluster, the instance of its data directory,
 * its id and the id of the intended receiver. The other member answers welcome, with the same
 * information about itself, or refused, with a reason. Both log that reason. After a refusal, no
 * other messages are exchanged.
 *
 * TLS. If the cluster has a secret, a TLS handshake comes first; see tls.h. If only one side has a
 * secret, both log that.
 *
 * Limits. A connection is closed if more than LINK_QUEUED_MAX bytes wait to be sent, not counting
 * one snapshot. Memory for a frame is allocated as its bytes arrive, whatever length it announces.
 * There are at most NET_CONN_MAX incoming connections. One that stops in the middle of a message
 * is closed, since its sender would not notice that behind a proxy. */
#ifndef KVS_RAFT_NET_H
#define KVS_RAFT_NET_H

#include <raft.h>
#include <sys/queue.h>
#include <uv.h>

#include "kvs/host.h"
#include "message.h"

#define NET_READ_SIZE     65536u
#define NET_PLAIN_SIZE    16384u /* maximum size of a TLS record */
#define NET_CONN_MAX      64u
#define NET_GREETING_MS   5000u  /* maximum time for connecting and the handshake */
#define NET_STALL_MS      10000u /* of silence in the middle of a message */
#define LINK_PENDING_MAX  64u    /* messages waiting for the handshake */
#define LINK_QUEUED_MAX   (32u << 20)
#define LINK_KEEP_MS      10000u /* how long a link to a non-member is kept after its last use */
#define LINK_RETRY_MIN_MS 50u
#define LINK_RETRY_MAX_MS 1000u
#define LINK_PULSE_MS     UINT64_C(1000) /* how often an unchanged report is repeated */
#define LINK_WHY_SIZE     256u

struct raft_plugin;
struct raft_link;
struct raft_conn;

/* A frame that is being written, or waits for its connection. */
struct raft_out {
    uv_write_t write;
    struct raft_out *next;
    struct raft_conn *conn;
    uint8_t *bytes;           /* allocated with raft_malloc */
    size_t len, wire_len;     /* wire_len: length after encryption */
    struct raft_io_send *req; /* NULL if the result is not needed */
    raft_io_send_cb cb;
    uint32_t snapshot;
};

enum raft_conn_state { CONN_GREETING, CONN_UP, CONN_REFUSED };

struct raft_conn {
    uv_tcp_t tcp;
    uv_connect_t connect;
    struct raft_plugin *self;
    /* For an outgoing connection. NULL if it is incoming, or the link has given it up. */
    struct raft_link *link;
    LIST_ENTRY(raft_conn) others; /* in net->conns */
    enum raft_conn_state state;
    uint32_t inbound, closing;
    uint64_t deadline_ns, heard_ns;
    uint64_t read_ns;          /* when its last bytes arrived */
    struct raft_hello peer;    /* for incoming connections: the peer's hello */
    struct raft_report report; /* its last one, if has_reported is set */
    uint32_t has_reported;
    raft_id peer_id;
    uint8_t head[RAFT_FRAME_HEAD];
    size_t head_len;
    struct raft_frame frame;
    uint8_t *body; /* allocated with raft_malloc */
    size_t body_len, body_cap;
    struct raft_out *out, **out_tail;
    struct raft_tls *tls; /* NULL if the cluster has no secret */
    uint32_t secured;     /* the TLS handshake is complete */
};

enum raft_link_state { LINK_IDLE, LINK_RESOLVING, LINK_CONNECTING, LINK_UP };

struct raft_link {
    struct raft_plugin *self;
    struct raft_link *next;
    raft_id id;
    char peer[RAFT_ID_SIZE], address[RAFT_ADDRESS_SIZE]; /* address: "id@host:port" */
    char trying[RAFT_ADDRESS_SIZE]; /* the address of this attempt; "": `reached` */
    enum raft_link_state state;
    uint32_t wanted, removed, resolving; /* resolving: a look-up is running */
    uint32_t attempts, refused;          /* refused: enum raft_refusal in the last response */
    uint32_t level;                      /* of the peer, while the link is up */
    uint64_t retry_ns, used_ns, reported_ns, instance;
    uint64_t answered;           /* the last round of confirm.c that the peer has answered */
    struct raft_report reported; /* the last report that was sent over it */
    uint64_t resolve_ns;         /* when the look-up started */
    /* reached: the last address that worked; its family is 0 if there is none */
    struct sockaddr_storage tried, reached;
    struct raft_conn *conn;
    uv_getaddrinfo_t resolve;
    struct raft_out *pending, **pending_tail;
    uint32_t pending_count, snapshots;
    size_t queued;
    /* why: the reason why it is not up; told: the last reason that was logged */
    char why[LINK_WHY_SIZE], told[LINK_WHY_SIZE];
};

struct raft_net {
    uv_tcp_t listener;
    uint32_t listening, listener_open, closed;
    uint32_t conn_count; /* number of incoming connections */
    LIST_HEAD(, raft_conn) conns;
    struct raft_link *links;
    raft_io_recv_cb recv; /* callback into the library */
    int (*io_start)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv);
    char refusal[LINK_WHY_SIZE]; /* the last one by a peer */
    struct raft_complaint {
        char line[LINK_WHY_SIZE];
        uint64_t at_ns;
    } told[KVS_CONSENSUS_MEMBER_MAX]; /* the last ones that were logged */
    uint8_t read_buf[NET_READ_SIZE], plain_buf[NET_PLAIN_SIZE];
};

/* Replaces the functions send and start of raft_io. Call it before the shim is initialized. */
void raft_net_hook(struct raft_plugin *self);
/* Listens on the address in the option `listen`, if it is set. Returns KVS_EADDRINUSE, KVS_EINVAL
 * or KVS_EIO. */
int raft_net_open(struct raft_plugin *self, struct kvs_error *err);
/* Its two steps. Any thread may open the socket; the second step takes it over. */
int raft_net_socket(const char *listen, int *ret_fd, struct kvs_error *err);
int raft_net_listen(struct raft_plugin *self, int fd, struct kvs_error *err);
/* Called every few ms. Connects to peers, closes connections that take too long, and removes links
 * that are no longer needed. */
void raft_net_tick(struct raft_plugin *self);
/* Closes all connections. Sends in progress end now; the handles close later on the loop. May be
 * called twice. */
void raft_net_close(struct raft_plugin *self);

/* The link to a member, or NULL. */
struct raft_link *raft_net_link(const struct raft_plugin *self, raft_id id);
/* The connection from a member to this one, or NULL. */
const struct raft_conn *raft_net_hears(const struct raft_plugin *self, raft_id id);

/* ---- between net.c, conn.c and link.c -------------------------------------------------------- */

struct raft_conn *raft_conn_new(struct raft_plugin *self, struct raft_link *link);
/* Closes a connection. Writes in progress end with an error later. */
void raft_conn_close(struct raft_conn *c);
/* Logs the reason and closes the connection. */
void raft_conn_fail(struct raft_conn *c, const char *text);
/* Tells the peer why it is refused and ignores everything else from it. */
void raft_conn_refuse(struct raft_conn *c, uint32_t code, const char *text);
/* Sends a frame and takes ownership of it. */
void raft_conn_write(struct raft_conn *c, struct raft_out *take_out);
int raft_conn_read(struct raft_conn *c);
/* Called when the connection is established. Starts the TLS handshake, if any, then sends hello. */
void raft_conn_begin(struct raft_conn *c);
void raft_out_free(struct raft_out *out);
/* Logs a complaint about a peer, unless it was logged a short while ago. */
void raft_net_complain(struct raft_plugin *self, const char *event, const char *peer,
                       const char *text);
/* Implements kvs_consensus_ops.levels. */
void raft_levels_op(void *self, uint32_t own, uint32_t least);
/* Ends the connections of peers that have fallen below the least level since their handshake. */
void raft_net_refuse_old(struct raft_plugin *self);
/* Checks whether a peer that sent this hello may communicate with this member. Returns 0, or an
 * enum raft_refusal with the reason as text. */
uint32_t raft_net_check(struct raft_plugin *self, const struct raft_hello *h, int inbound,
                        char ret_text[RAFT_REFUSAL_SIZE]);

/* Returns 1 if this member leads and the peer is not a member. */
int raft_net_removed(const struct raft_plugin *self, raft_id id);

/* Finds or creates the link to a peer. address is "id@host:port", with or without an instance.
 * Returns NULL if out of memory. */
struct raft_link *raft_link_need(struct raft_plugin *self, raft_id id, const char *address);
void raft_link_tick(struct raft_link *l, uint64_t now_ns);
/* Called when the connection is up. Sends the messages that wait for it. */
void raft_link_up(struct raft_link *l, const struct raft_hello *peer);
/* Called when the connection has failed. It is tried again after a delay. */
void raft_link_down(struct raft_link *l, uint32_t refused, const char *fmt, ...) KVS_PRINTF(3, 4);
void raft_link_sent(struct raft_link *l, const struct raft_out *out);
/* Sends FRAME_ASK or FRAME_ANSWER over a link that is up. It may be lost like any message. */
void raft_link_round(struct raft_link *l, uint32_t type, const struct raft_round *round);
/* Sends a report if the link is up and the peer knows reports, unless it has just got the same
 * one. */
void raft_link_report(struct raft_link *l);
void raft_link_remove(struct raft_link *l);
int raft_link_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *m,
                   raft_io_send_cb cb);

#endif
