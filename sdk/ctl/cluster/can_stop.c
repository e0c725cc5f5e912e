/* SPDX-License-Identifier: MIT
 *
 * kvsctl nodes can-stop: asks the metadata service, which decides. */
#include <unistd.h>

#include "cluster/cluster.h"

#define PAUSE_US  500000u
#define ANSWER_US 4000000u /* the leader waits up to 3 s for signs of life */

static const char *words_joined(struct ctl *ctl, const char *between)
{
    const char *text = ctl->line.words[0];

    for (size_t i = 1; i < ctl->line.word_count; i++) {
        text = textf(ctl, "%s%s%s", text, between, ctl->line.words[i]);
    }
    return text;
}

static const char *sentence(struct ctl *ctl, const json_t *reason)
{
    return shown(ctl, textf(ctl, "%s %s", s_of(reason, "subject"), s_of(reason, "text")));
}

static void put_lines(struct ctl *ctl, char mark, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        (void)printf("%s %s\n", painted(ctl, mark), sentence(ctl, json_array_get(list, i)));
    }
}

static int is_yes(const json_t *answer)
{
    return json_is_true(json_object_get(answer, "can_stop"));
}

static enum outcome put_answer(struct ctl *ctl, const struct kvs_result *r, const json_t *answer)
{
    if (r->code != 0) {
        return fail_result(ctl, r);
    }
    if (!has(answer, "can_stop")) {
        return fail(ctl, REFUSED, "%s has not answered that. Is it a kvs server?", r->endpoint);
    }
    if (!for_people(ctl)) {
        put_json(ctl, answer);
    } else if (!ctl->quiet) {
        tell(ctl, "%s %s.", words_joined(ctl, ", "),
             is_yes(answer) ? "can stop" : "cannot stop now");
        put_lines(ctl, 'X', json_object_get(answer, "reasons"));
        put_lines(ctl, '!', json_object_get(answer, "warnings"));
    }
    return is_yes(answer) ? DONE : TROUBLE;
}

/* What there is to wait for, or NULL. An address that has never responded is probably wrong. */
static const char *obstacle(struct ctl *ctl, const struct kvs_result *r, const json_t *answer,
                            int has_waited)
{
    const json_t *reason = json_array_get(json_object_get(answer, "reasons"), 0);

    if (r->code == 0) {
        return reason == NULL ? NULL : sentence(ctl, reason);
    }
    return outcome_of(r) == UNKNOWN || (outcome_of(r) == LATER && (r->status != 0 || has_waited))
               ? "the metadata leader does not respond"
               : NULL;
}

/* The last question still gets the time that an answer needs. */
static uint64_t ms_left(uint64_t end_us)
{
    uint64_t now_us = mono_us();

    return end_us > now_us + ANSWER_US ? (end_us - now_us) / 1000 : ANSWER_US / 1000;
}

enum outcome can_stop_run(struct ctl *ctl)
{
    int waits = option_set(ctl, "wait");
    struct kvs_ask ask = {
        .verb = waits ? "POST" : "GET",
        .path = path_of(ctl, "/v1/cluster/can-stop?nodes=%s", words_joined(ctl, ","))};
    uint64_t end_us = option_set(ctl, "timeout") ? mono_us() + ctl->timeout_ms * 1000 : UINT64_MAX;
    const char *told = "";

    for (;;) {
        struct kvs_result *r = ctl_run(ctl, &ask);
        json_t *answer = json_loadb(r->body.ptr, r->body.len, 0, NULL);
        int has_time = waits && mono_us() + PAUSE_US < end_us;
        const char *why = has_time ? obstacle(ctl, r, answer, *told != '\0') : NULL;
        enum outcome how = why == NULL ? put_answer(ctl, r, answer) : LATER;

        json_decref(answer);
        kvs_result_free(r);
        if (why == NULL) {
            return how;
        }
        if (strcmp(why, told) != 0 && !ctl->quiet) {
            (void)fprintf(stderr, "waiting: %s\n", why);
        }
        told = why;
        (void)usleep(PAUSE_US);
        if (end_us != UINT64_MAX) {
            ask.timeout_ms = ms_left(end_us);
        }
    }
}
