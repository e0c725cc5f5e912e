/* SPDX-License-Identifier: MIT
 *
 * How a layer of the engine reports to those above it what has happened. These are the only calls
 * that go upwards. events.c says who reacts to each of them. */
#ifndef STORAGE_EVENTS_H
#define STORAGE_EVENTS_H

#include <stdint.h>

struct answer;
struct item;
struct items;
struct log;
struct partition;
struct pending;

/* ---- from items/ ----------------------------------------------------------------------------- */

/* A version is about to become the newest one. After KVS_ENOMEM, it does not. */
int event_version_adding(struct items *items, const struct item *fresh);
/* A tombstone has become the newest version, and is about to get the offset leo. */
void event_delete_added(struct items *items, const struct item *tombstone);
/* A note has become the newest version (sign is 1), or no longer is (-1). */
void event_note_counted(struct items *items, const struct item *note, int sign);
void event_note_freeing(struct items *items, const struct item *note);

/* ---- from log/ ------------------------------------------------------------------------------- */

/* The records from this offset on are about to be undone. */
void event_undoing(struct log *log, uint64_t offset);
/* The record that has remembered this response was undone. */
void event_answer_undone(struct log *log, struct answer *a);
/* The journal has refused a batch, whose records are still in the log. */
void event_append_failed(struct log *log);
/* The high watermark is about to move to `hw`. A reaction may move it a part of the way. */
void event_committing(struct log *log, uint64_t hw);
/* A committed record leaves the ring. The version that it has superseded is freed afterwards. Each
 * record gets here once, in the order of the log. */
void event_purging(struct log *log, const struct pending *record);

/* ---- from operations/ and features/ ---------------------------------------------------------- */

/* The writer of the records from this offset on has decided to keep them. */
void event_write_kept(struct partition *p, uint64_t from);
void event_evicting(struct partition *p);
/* The last record has removed this item, because it had expired or was evicted. */
void event_item_removed(struct partition *p, const struct item *it);
/* A response is about to leave the list of those that have an idempotency key. */
void event_answer_leaving(struct partition *p, const struct answer *a);

#endif
