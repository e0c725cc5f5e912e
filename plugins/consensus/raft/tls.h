/* SPDX-License-Identifier: MIT
 *
 * TLS 1.3 between members, if the cluster has a secret (node.access.cluster_secret_file). The
 * secret is used as a pre-shared key (RFC 8446, 2.2), with which both sides authenticate each
 * other; there are no certificates. GnuTLS implements TLS; tls.c has the buffers between GnuTLS and
 * the connection. */
#ifndef KVS_RAFT_TLS_H
#define KVS_RAFT_TLS_H

#include "kvs/host.h"

struct raft_tls;

/* Prepares a connection. *ret_tls is NULL if the cluster has no secret. Returns 0 or KVS_ENOMEM. */
int raft_tls_new(const struct kvs_host *host, uint32_t inbound, struct raft_tls **ret_tls);
void raft_tls_free(struct raft_tls *tls);

/* Passes received bytes to GnuTLS. They remain the caller's. raft_tls_shake or raft_tls_read must
 * consume them before the next call. */
void raft_tls_give(struct raft_tls *tls, const uint8_t *data, size_t n);
/* Continues the handshake. Returns 1 when it is complete, 0 if it waits for the peer, or KVS_EPEER
 * with a message. */
int raft_tls_shake(struct raft_tls *tls, char *ret_text, size_t size);
/* Reads decrypted bytes. Returns 0 if everything was read, or KVS_EPEER if the connection has
 * ended. */
int raft_tls_read(struct raft_tls *tls, uint8_t *buf, size_t size);
int raft_tls_is_within_record(const struct raft_tls *tls); /* it has read only a part of one */
/* Encrypts bytes; raft_tls_take returns the result. Returns 0, KVS_ENOMEM or KVS_EPEER. */
int raft_tls_write(struct raft_tls *tls, const uint8_t *data, size_t n);
/* Returns the bytes that have to be sent, or NULL if there are none. The caller frees them with
 * raft_free. */
uint8_t *raft_tls_take(struct raft_tls *tls, size_t *ret_len);

#endif
