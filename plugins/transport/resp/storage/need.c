/* SPDX-License-Identifier: MIT
 *
 * What a unit lacks; see storage.h. The procedure drops the unit and says so in a note. A job
 * fetches it, and the unit is sent again with an addition to its frame. */
#include "storage.h"

void need_add(struct conn *c, struct call *call, int may_ask, int may_publish)
{
    if (may_ask) {
        survey_add(c, call);
    }
    if (may_publish) {
        clearance_add(c, call);
    }
}

void need_note(struct conn *c, struct place from, enum note_kind kind, struct kvs_slice body)
{
    c->survey->own = from;
    c->clearance->is_needed |= kind == NOTE_ASK;
    kvs_buf_append(kind == NOTE_ASK ? &c->clearance->bytes : &c->survey->questions, body.ptr,
                   body.len);
}

int need_is_open(const struct conn *c)
{
    return c->clearance->is_needed || c->survey->questions.len > 0;
}

int need_is_fetched(const struct conn *c)
{
    return c->clearance->kind != CLEARANCE_NONE || c->survey->answers.len > 0;
}

void need_used(struct conn *c, int has_progress)
{
    if (has_progress || !need_is_open(c)) {
        kvs_buf_fini(&c->survey->answers);
        c->clearance->ask_count = 0;
    }
}

int need_fetch(struct conn *c)
{
    if (c->survey->questions.len > 0 && survey_goes_on(c)) {
        return 1;
    }
    if (!c->clearance->is_needed) {
        return 0;
    }
    clearance_ask(c);
    return 1;
}
