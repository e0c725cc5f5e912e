/* SPDX-License-Identifier: MIT
 *
 * The beginning and the only exit of a unit; see unit.h. */
#include "commands/changes.h"
#include "lua/lua_private.h"

struct savepoint savepoint_of(const struct request *r)
{
    return (struct savepoint){r->out.buf->len,          r->notes.len,        r->effects.len,
                              r->abridgement.reads.len, r->db->library_uses, r->db->stream_block,
                              r->db->credit_bytes};
}

static void savepoint_restore(struct request *r, const struct savepoint *to)
{
    r->out.buf->len = to->output_len;
    r->out.is_over = 0;
    r->out.measured_from = r->out.measured_size = 0;
    r->notes.len = to->notes_len;
    r->effects.len = to->effects_len;
    r->abridgement.reads.len = to->reads_len;
    r->db->stream_block = to->stream_block;
    r->db->credit_bytes = to->credit_bytes;
    libraries_unload(r->db, to->library_uses);
}

void unit_begin(struct request *r)
{
    if (KVS_UNLIKELY(r->db->notify_setting != SETTING_READ) && r->kind != FRAME_PUBLISH &&
        r->kind != FRAME_SUBSCRIBER) {
        notifications_load(r->db, r->txn);
    }
    r->unit = (struct unit){
        .start = savepoint_of(r), .reply_at = r->out.buf->len, .reply_size_max = REPLY_SIZE_MAX};
    r->out.measured_from = 0;
    r->out.len_max = r->out.buf->len + REPLY_SIZE_MAX;
    buf_init(&r->unit.need.body, r->db);
}

static enum failure failure_at_end(const struct request *r)
{
    const struct unit *u = &r->unit;
    size_t size = r->out.buf->len - u->reply_at + r->notes.len - u->start.notes_len;

    if (u->failure != FAILURE_NONE) {
        return u->failure;
    }
    if (r->out.is_over || size + r->out.measured_size > u->reply_size_max) {
        return FAILURE_REPLY_SIZE;
    }
    if (r->out.measured_size > 0) {
        return FAILURE_MEASURED;
    }
    return u->need.kind == NOTE_ASK ? FAILURE_PUBLISH_REFUSED : FAILURE_NONE;
}

static enum unit_outcome outcome_of_failure(const struct unit *u)
{
    switch (u->failure) {
    case FAILURE_REMOVAL:
    case FAILURE_CONGESTED:
        return UNIT_EARLY;
    case FAILURE_OWN_REMOVAL:
        return UNIT_AT_ONCE;
    case FAILURE_MEASURED:
        return UNIT_MEASURED;
    case FAILURE_REPLY_SIZE:
        if (u->has_page && !u->is_measured) {
            return UNIT_MEASURED;
        }
        return u->is_series ? UNIT_SPLIT : UNIT_REFUSED;
    default:
        return u->is_series ? UNIT_SPLIT : UNIT_REFUSED;
    }
}

static enum unit_outcome unit_drop(struct request *r, enum unit_outcome outcome)
{
    struct unit *u = &r->unit;
    size_t reply_size = r->out.buf->len - u->start.output_len + r->out.measured_size;

    r->txn->undo(r->txn);
    drafts_drop(r);
    if (outcome == UNIT_REFUSED) {
        u->start.output_len = u->reply_at;
    }
    savepoint_restore(r, &u->start);
    /* Storage may also stop the request while it undoes the writes. */
    if (u->failure == FAILURE_CANCELED || r->txn->pace(r->txn) == KVS_PACE_STOP) {
        return UNIT_CANCELED;
    }
    if (outcome == UNIT_REFUSED) {
        reply_failure(r);
        error_note(r, u->reply_at);
        if (u->failure == FAILURE_READ_ONLY || u->failure == FAILURE_DENIED ||
            u->failure == FAILURE_CHANNEL_DENIED ||
            (u->failure == FAILURE_PUBLISH_REFUSED && clearance_is_denied(&r->clearance))) {
            denial_note(r, u->reply_at);
        }
    } else if (outcome == UNIT_NEEDS) {
        note_add(r, u->need.kind, &u->need.body);
    } else if (outcome == UNIT_MEASURED) {
        (void)kvs_buf_reserve(r->out.buf, reply_size); /* the request notices a failure */
    }
    return outcome;
}

enum unit_outcome unit_end(struct request *r)
{
    struct clearance *has = &r->clearance;
    struct unit *u = &r->unit;

    /* A failure may be due to what it lacks, or belong to a later script. */
    if (KVS_UNLIKELY(u->need.kind == NOTE_QUESTIONS || u->need.is_previewing)) {
        u->outcome = unit_drop(r, UNIT_NEEDS);
    } else {
        if (has_drafts(r)) {
            drafts_write(r);
        }
        u->failure = failure_at_end(r);
        if (KVS_UNLIKELY(u->failure != FAILURE_NONE)) {
            u->outcome = unit_drop(r, outcome_of_failure(u));
        }
    }
    if (KVS_UNLIKELY(u->crossing != NULL) && u->outcome <= UNIT_REFUSED) {
        crossing_note(r);
    }
    if (KVS_UNLIKELY(u->need.body.ptr != NULL)) {
        kvs_buf_fini(&u->need.body);
    }
    if (has->kind == CLEARANCE_FINAL && has->rest.len > 0) {
        has->kind = CLEARANCE_GIVEN;
    }
    return u->outcome;
}

void units_finish(struct request *r, int rc)
{
    struct database *db = r->db;

    if (rc != 0 || r->out.buf->failed || r->notes.failed) {
        savepoint_restore(r, &r->start);
        if (db->notify_setting == SETTING_READ) {
            db->notify_setting = SETTING_CHANGED; /* storage has yet to undo the writes */
        }
        return;
    }
    if (db->notify_setting == SETTING_CHANGED) {
        notifications_load(db, r->txn);
    }
    changes_release(r);
}
