/* SPDX-License-Identifier: MIT
 *
 * Decides when to retry, and determines the outcome of a write. This code uses no clock and no
 * sockets.
 *
 *   outcome of the attempt              read        write with a key    write without
 *   not sent (no connection)            retry       retry               retry
 *   lost, no response in time           retry       retry, in doubt     end: unknown
 *   421                                 the leader  the leader          the leader
 *   429, 503 not applied                retry       retry               retry
 *   502 to 504, 5xx outcome unknown     retry       retry, in doubt     end: unknown
 *   2xx, other 4xx, 507                 end         end                 end
 *
 * "In doubt" means that an earlier attempt may have been applied. The doubt ends when an attempt
 * with the same key succeeds, or is refused in a way that proves that the earlier one was not
 * applied. A server that is not responsible, or that asks to try later, proves nothing. */
#ifndef CLIENT_RETRY_H
#define CLIENT_RETRY_H

#include "kvs/client.h"

#define RETRY_PAUSE_MS     10u /* the first delay, which doubles with each retry */
#define RETRY_PAUSE_MS_MAX 100u
/* How often a request is sent immediately to the leader that a response names. After that it is
 * delayed, because the servers probably do not have the same map yet. */
#define RETRY_REDIRECTS_MAX 3u
#define RETRY_END           (-1)

/* Limits retries. Each call adds a fifth of a token, and each second adds `per_second` tokens; each
 * retry takes one. If none is left, the retry is delayed until its token has been earned. */
struct budget {
    int64_t milli; /* thousandths of tokens; negative if some were taken before they were earned */
    uint64_t at_ms;
    uint32_t per_second;
};

void budget_init(struct budget *b, uint32_t per_second, uint64_t now_ms);
void budget_earn(struct budget *b);
/* Takes a token, and returns the delay of the retry in ms. */
uint64_t budget_take(struct budget *b, uint64_t now_ms);

enum try_end { TRY_NOT_SENT = 0, TRY_LOST = 1, TRY_ANSWERED = 2 };

/* What is known about an attempt that has ended. */
struct facts {
    uint32_t end;     /* enum try_end */
    int32_t status;   /* of the response */
    uint32_t outcome; /* enum kvs_fate, as the response reports it; KVS_FATE_NONE if it does not */
    uint32_t retryable; /* the response says that a retry may help */
    uint32_t to_leader; /* a 421 with the address of the leader */
    uint32_t hopeless;  /* a retry cannot help, for example if a certificate is not trusted */
    uint32_t foreign;   /* the response has no problem document, so it comes from a proxy */
    uint64_t retry_after_ms;
};

struct retry {
    uint64_t deadline_ms;
    uint32_t redirects, pauses;
    uint32_t write;   /* the request is a write */
    uint32_t keyed;   /* the server recognizes a repeated request by its key */
    uint32_t doubt;   /* an earlier attempt may have been applied, or may still be */
    uint32_t applied; /* a server has said that one was applied, but not with what result */
};

/* Returns the delay in ms until the next attempt, or RETRY_END. */
int64_t retry_next(struct retry *r, struct budget *b, const struct facts *f, uint64_t now_ms,
                   uint32_t dice);

int retry_is_success(int32_t status);
/* Whether the outcome of the write is unknown after this attempt. */
int retry_is_unknown(const struct retry *r, const struct facts *f);
/* Outcome and code of a call that has ended with this attempt. */
uint32_t retry_fate(const struct retry *r, const struct facts *f);
int retry_code(const struct retry *r, const struct facts *f);

#endif
