/* SPDX-License-Identifier: MIT
 *
 * Questions to other databases; see "Questions" in redis_frame.h. */
#include "redis.h"

#define QUESTIONS_MAX 1024u /* of one unit; further ones get no answers */

/* Looks for a question among those that have their answers, and counts them. */
static int answers_find(const struct request *r, struct kvs_slice question, uint32_t *count,
                        struct kvs_reader *ret)
{
    for (struct kvs_reader all = kvs_read_begin(r->answers); all.rest.len > 0; ++*count) {
        struct kvs_slice asked = kvs_read_sized(&all), answers = kvs_read_sized(&all);

        if (!all.failed && kvs_slice_eq(asked, question)) {
            *ret = kvs_read_begin(answers);
            return 1;
        }
    }
    return 0;
}

static int is_asked(const struct need *need, struct kvs_slice question, uint32_t *count)
{
    for (struct kvs_reader all = kvs_read_begin(kvs_buf_slice(&need->body)); all.rest.len > 0;
         ++*count) {
        (void)kvs_read_u8(&all);
        if (kvs_slice_eq(kvs_read_sized(&all), question)) {
            return 1;
        }
    }
    return 0;
}

/* Returns 0 if the unit has too many. `count` have their answers. */
static int question_add(struct need *need, enum audience whom, struct kvs_slice question,
                        uint32_t *count)
{
    if (need->is_previewing || (need->kind == NOTE_QUESTIONS && is_asked(need, question, count))) {
        return 1;
    }
    if (*count >= QUESTIONS_MAX && whom != TELL_ALL && whom != TELL_OWN) {
        return 0;
    }
    if (need->kind != NOTE_QUESTIONS) {
        need->kind = NOTE_QUESTIONS;
        kvs_buf_clear(&need->body);
    }
    kvs_buf_u8(&need->body, (uint8_t)whom);
    kvs_buf_sized(&need->body, question);
    return 1;
}

int question_ask(struct call *c, enum audience whom, const struct kvs_slice *argv, uint32_t argc,
                 struct kvs_reader *ret_answers)
{
    struct request *r = c->request;
    struct kvs_buf question;
    uint32_t count = 0;
    int is_settled;

    *ret_answers = kvs_read_begin(kvs_slice(NULL, 0));
    if (whom == ASK_CHANNELS ? r->answers.ptr == NULL : !questions_reach(c)) {
        return 1;
    }
    buf_init(&question, r->db);
    reply_command(&(struct out){.buf = &question, .protocol = 2}, argv, argc);
    is_settled = !call_check(c, question.failed ? FAILURE_MEMORY : 0) ||
                 answers_find(r, kvs_buf_slice(&question), &count, ret_answers) ||
                 !question_add(&r->unit.need, whom, kvs_buf_slice(&question), &count);
    kvs_buf_fini(&question);
    return call_spend(c, count) && is_settled;
}

int others_tell(struct call *c, enum audience whom, const struct kvs_slice *argv, uint32_t argc)
{
    struct kvs_reader answers;
    struct answer a;

    if (!question_ask(c, whom, argv, argc, &answers)) {
        return 0;
    }
    while (answer_next(&answers, &a)) {
        if (a.kind == '-') {
            return refuse_or_deny(c, a.text);
        }
    }
    return 1;
}

int answer_next(struct kvs_reader *answers, struct answer *ret)
{
    struct kvs_slice reply, head;

    ret->database = kvs_read_u32(answers);
    reply = kvs_read_sized(answers);
    if (answers->failed || reply.len < 3) {
        return 0;
    }
    ret->kind = reply.ptr[0];
    ret->reply = reply;
    head = kvs_list_next(&reply, '\n');
    if (ret->kind == '$') {
        ret->text = kvs_slice(reply.ptr, reply.len < 2 ? 0 : reply.len - 2);
    } else {
        ret->text = kvs_slice(head.ptr + 1, head.len < 2 ? 0 : head.len - 2);
    }
    return 1;
}
