/* SPDX-License-Identifier: MIT
 *
 * Keeps clients from taking the descriptors that the server needs.
 *
 * The system always gives out the lowest free number. So the highest numbers stay free if no client
 * may keep one of them, and transports need no common count. All functions are thread-safe. */
#ifndef KVS_NET_RESERVE_H
#define KVS_NET_RESERVE_H

#include <stdint.h>

/* From the lowest numbers to the highest. Each may also use the earlier ones. */
enum kvs_descriptor_use {
    KVS_FOR_CLIENTS,
    KVS_FOR_PEERS,  /* connections from other servers */
    KVS_FOR_SERVER, /* files, consensus, and the connections that it opens itself */
};

/* The first number that is beyond this use, by the present limit of the process. */
uint64_t kvs_descriptors_end(enum kvs_descriptor_use use);
enum kvs_descriptor_use kvs_descriptor_use(int fd);
/* When a new connection has to be closed, unless it has made a call as a server by then. That
 * leaves time for a probe, or a command of kvsctl. Returns UINT64_MAX if a client may keep it. */
uint64_t kvs_descriptor_lent_until(int fd, uint64_t now_ns);
/* With so many silent borrowers on one loop of a transport, the oldest makes way for a new one. */
uint64_t kvs_borrowers_max(uint32_t loop_count);

#endif
