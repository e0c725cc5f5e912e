/* SPDX-License-Identifier: MIT
 *
 * The transitions of links and streams; see the drawings in grpc_private.h. */
#include "grpc_private.h"

#define TO(state) (1u << (state))

void link_move(struct link *l, enum link_state to)
{
    static const uint32_t ALLOWED[] = {
        [LINK_CONNECTING] = TO(LINK_HANDSHAKING) | TO(LINK_OPEN) | TO(LINK_DEAD),
        [LINK_HANDSHAKING] = TO(LINK_OPEN) | TO(LINK_DEAD),
        [LINK_OPEN] = TO(LINK_CLOSING) | TO(LINK_LINGERING) | TO(LINK_DEAD),
        [LINK_CLOSING] = TO(LINK_DRAINING) | TO(LINK_LINGERING) | TO(LINK_DEAD),
        [LINK_DRAINING] = TO(LINK_LINGERING) | TO(LINK_DEAD),
        [LINK_LINGERING] = TO(LINK_DEAD),
        [LINK_DEAD] = 0,
    };
    const struct kvs_host *host = l->hub->grpc->host;

    KVS_ASSERT(host, (ALLOWED[l->state] & TO(to)) != 0);
    KVS_ASSERT(host, !l->is_client || (to != LINK_DRAINING && to != LINK_LINGERING));
    l->state = to;
}

/* Also keeps link->delayed. */
void stream_input(struct stream *st, enum stream_input to)
{
    static const uint32_t ALLOWED[] = {
        [INPUT_ARRIVING] = TO(INPUT_COMPLETE),
        [INPUT_COMPLETE] = TO(INPUT_DELAYED),
        [INPUT_DELAYED] = TO(INPUT_COMPLETE),
    };

    KVS_ASSERT(st->hub->grpc->host, (ALLOWED[st->input] & TO(to)) != 0);
    st->link->delayed -= st->input == INPUT_DELAYED;
    st->link->delayed += to == INPUT_DELAYED;
    st->input = to;
}

void stream_output(struct stream *st, enum stream_output to)
{
    static const uint32_t ALLOWED[] = {
        [OUTPUT_NONE] = TO(OUTPUT_SENDING) | TO(OUTPUT_ENDED) | TO(OUTPUT_CLOSED),
        [OUTPUT_SENDING] = TO(OUTPUT_IDLE) | TO(OUTPUT_ENDED) | TO(OUTPUT_CLOSED),
        [OUTPUT_IDLE] = TO(OUTPUT_SENDING) | TO(OUTPUT_ENDED) | TO(OUTPUT_CLOSED),
        [OUTPUT_ENDED] = TO(OUTPUT_CLOSED),
        [OUTPUT_CLOSED] = 0,
    };

    KVS_ASSERT(st->hub->grpc->host, (ALLOWED[st->output] & TO(to)) != 0);
    st->output = to;
}
