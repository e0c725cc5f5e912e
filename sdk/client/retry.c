/* SPDX-License-Identifier: MIT
 *
 * Decides when to retry, and determines the outcome of a write; see retry.h. */
#include "retry.h"

#define TOKEN_MILLI   1000
#define EARNED_MILLI  200
#define SAVED_SECONDS 10 /* the tokens of this many seconds can be saved */
#define SAVED_MS      (SAVED_SECONDS * UINT64_C(1000))

void budget_init(struct budget *b, uint32_t per_second, uint64_t now_ms)
{
    *b = (struct budget){.per_second = per_second, .at_ms = now_ms};
    b->milli = (int64_t)per_second * SAVED_SECONDS * TOKEN_MILLI;
}

static void budget_add(struct budget *b, int64_t milli)
{
    int64_t most = (int64_t)b->per_second * SAVED_SECONDS * TOKEN_MILLI;

    b->milli = b->milli + milli > most ? most : b->milli + milli;
}

void budget_earn(struct budget *b)
{
    budget_add(b, EARNED_MILLI);
}

uint64_t budget_take(struct budget *b, uint64_t now_ms)
{
    uint64_t passed_ms = now_ms - b->at_ms;

    passed_ms = passed_ms > SAVED_MS ? SAVED_MS : passed_ms;
    b->at_ms = now_ms;
    /* One token per second is a thousandth of a token per millisecond. */
    budget_add(b, (int64_t)(passed_ms * b->per_second));
    b->milli -= TOKEN_MILLI;
    return b->milli >= 0 ? 0 : (uint64_t)(-b->milli) / b->per_second + 1;
}

int retry_is_success(int32_t status)
{
    return (status >= 200 && status < 300) || status == 304; /* other redirects come from a proxy */
}

int retry_is_unknown(const struct retry *r, const struct facts *f)
{
    if (!r->write || f->end == TRY_NOT_SENT) {
        return 0;
    }
    return f->end == TRY_LOST || f->outcome == KVS_FATE_UNKNOWN ||
           (f->status >= 500 && f->outcome == KVS_FATE_NONE);
}

static int is_passing(const struct facts *f)
{
    return f->end != TRY_ANSWERED || f->status == 421 || f->status == 429 ||
           (f->status >= 502 && f->status <= 504) ||
           (f->status >= 500 && f->status != 507 && f->retryable);
}

static uint64_t pause_ms(struct retry *r, uint32_t dice)
{
    uint32_t ms = RETRY_PAUSE_MS << (r->pauses < 6 ? r->pauses : 6);

    r->pauses++;
    ms = ms > RETRY_PAUSE_MS_MAX ? RETRY_PAUSE_MS_MAX : ms;
    return ms / 2 + dice % (ms / 2 + 1);
}

int64_t retry_next(struct retry *r, struct budget *b, const struct facts *f, uint64_t now_ms,
                   uint32_t dice)
{
    uint64_t ms = 0, paid_ms;

    r->applied |= r->write && f->end == TRY_ANSWERED && f->outcome == KVS_FATE_APPLIED;
    if (retry_is_unknown(r, f)) {
        r->doubt = 1;
        if (!r->keyed) {
            return RETRY_END;
        }
    }
    if (f->hopeless || !is_passing(f) || now_ms >= r->deadline_ms) {
        return RETRY_END;
    }
    if (f->to_leader && r->redirects < RETRY_REDIRECTS_MAX) {
        r->redirects++;
    } else {
        ms = pause_ms(r, dice);
    }
    if (f->retry_after_ms > ms) {
        ms = f->retry_after_ms + dice % (f->retry_after_ms / 8 + 1);
    }
    if (ms >= r->deadline_ms - now_ms) {
        return RETRY_END;
    }
    paid_ms = budget_take(b, now_ms);
    ms = paid_ms > ms ? paid_ms : ms;
    return ms >= r->deadline_ms - now_ms ? RETRY_END : (int64_t)ms;
}

/* ---- at the end ------------------------------------------------------------------------------ */

uint32_t retry_fate(const struct retry *r, const struct facts *f)
{
    int settled = f->end == TRY_ANSWERED && !f->foreign &&
                  (f->status == 400 || f->status == 404 || f->status == 409 || f->status == 412 ||
                   f->status == 422);

    if (!r->write) {
        return KVS_FATE_NONE;
    }
    if (f->end == TRY_ANSWERED && (retry_is_success(f->status) || f->outcome == KVS_FATE_APPLIED)) {
        return KVS_FATE_APPLIED;
    }
    if (r->applied) {
        return KVS_FATE_APPLIED;
    }
    return r->doubt && !settled ? KVS_FATE_UNKNOWN : KVS_FATE_NOT_APPLIED;
}

static int code_of_status(int32_t status)
{
    static const struct {
        int32_t status;
        int code;
    } CODES[] = {
        {401, KVS_EACCES},        {403, KVS_EACCES},  {404, KVS_ENOTFOUND}, {409, KVS_ECONFLICT},
        {412, KVS_EPRECONDITION}, {413, KVS_ETOOBIG}, {421, KVS_EBUSY},     {422, KVS_EREUSED},
        {429, KVS_EBUSY},         {502, KVS_EBUSY},   {503, KVS_EBUSY},     {504, KVS_ETIMEDOUT},
        {507, KVS_ENOSPC},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CODES); i++) {
        if (CODES[i].status == status) {
            return CODES[i].code;
        }
    }
    return retry_is_success(status)        ? 0
           : status < 200                  ? KVS_EPEER
           : status >= 400 && status < 500 ? KVS_EINVAL
                                           : KVS_EFAILED;
}

int retry_code(const struct retry *r, const struct facts *f)
{
    if (f->end == TRY_ANSWERED && retry_is_success(f->status)) {
        return 0;
    }
    if (retry_fate(r, f) == KVS_FATE_UNKNOWN) {
        return KVS_ETIMEDOUT;
    }
    if (f->hopeless) {
        return KVS_EACCES;
    }
    return f->end == TRY_ANSWERED   ? code_of_status(f->status)
           : f->end == TRY_NOT_SENT ? KVS_EUNREACHABLE
                                    : KVS_ETIMEDOUT;
}
