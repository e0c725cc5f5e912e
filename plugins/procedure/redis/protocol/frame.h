/* SPDX-License-Identifier: MIT
 *
 * What transport-resp sends to procedure-redis, and what it gets back. The two may run on servers
 * of different versions. Integers and "sized" fields are those of kvs/binary.h.
 *
 *   input    u8 0, u8 FRAME_FORMAT, u8 kind, u8 protocol; sized facts; sized context; commands
 *   output   replies; notes, each a u8 kind and a sized body; u32 size of the notes; u32 how many
 *            bytes of the commands were executed. The others have to be sent again
 *
 * `facts` are the sections of INFO that only the transport knows, followed by the name of the
 * database, such as db0. They may be empty if no command needs them.
 *
 * How it grows. Notes of an unknown kind are skipped. In each format after 2, the context is
 * followed by sized additions, and the receiver skips those that it does not know. What a receiver
 * must not skip needs a new kind of frame. A frame of an unknown kind is refused before anything is
 * executed, and so is any later format by 0.3.0; so a sender can fall back. Without additions it
 * sends format 2.
 *
 * Input that does not begin with a zero byte is plain: commands as arrays or lines, which are
 * executed as one unit. Its output is only their replies, in RESP2. */
#ifndef REDIS_FRAME_H
#define REDIS_FRAME_H

#include "kvs/binary.h"

#define FRAME_FORMAT       2u
#define FRAME_TRAILER_SIZE 8u

enum frame_kind {
    /* Each command is a unit. One that is tried again has the context of its NOTE_BLOCK. */
    FRAME_PIPELINE = 1,
    FRAME_EXEC = 2, /* all are one unit; the context is the bodies of NOTE_WATCH, joined */
    /* Has no commands. With the context of a NOTE_BLOCK, it waits until that command is worth
     * another try, and only then has a reply. With that of a NOTE_YIELD, it only waits. */
    FRAME_WAIT = 3,
    FRAME_PUBLISH = 4, /* like a pipeline, but for the table of the channels */
    /* For the same table. The context is a u64 id of the connection, a u64 number of the bytes of
     * messages that it has received, and a u8 that is 1 if it has subscriptions. The replies begin
     * with the messages that follow. Without commands, it waits for some. */
    FRAME_SUBSCRIBER = 5,
    FRAME_LEAVE = 6,   /* ends all subscriptions; the same context */
    FRAME_UNBLOCK = 7, /* the command with this context of a NOTE_BLOCK is given up */
    /* A pipeline that may also have whole transactions from MULTI to EXEC, PUBLISH, UNWATCH, and
     * SELECT of its own database. The context is that of a FRAME_EXEC. The offset of a NOTE_GAP
     * counts from the beginning of the replies. 0.3 refuses it. */
    FRAME_MIXED = 8,
};

enum note_kind {
    NOTE_WATCH = 1,
    NOTE_PUBLISH = 2, /* a command to send in a FRAME_PUBLISH, now that the unit is committed */
    /* The last command has no reply yet: u64 timeout in ms or 0; sized context of a FRAME_WAIT; the
     * command to try again. */
    NOTE_BLOCK = 3,
    NOTE_SUBSCRIBER = 4, /* u64 bytes of messages received; u32 counts of the three kinds */
    NOTE_LOST = 5,       /* the subscriptions are gone, so messages may have been missed */
    NOTE_UNKNOWN = 6,    /* the name of an unknown subcommand, or command of a script */
    /* The replies should wait until blocked clients have been served: u64 timeout in ms; sized
     * context of a FRAME_WAIT. */
    NOTE_YIELD = 7,
    /* A reply is missing in the array of an EXEC: u32 offset behind the head of that; the command
     * that the transport has to execute for it, or nothing for that of the last NOTE_PUBLISH. */
    NOTE_GAP = 8,
    NOTE_UNWATCH = 9, /* in a FRAME_MIXED: the watches up to here have ended */
};

/* Reads the next note. Returns 0 at the end. */
static inline int note_next(struct kvs_reader *notes, enum note_kind *ret_kind,
                            struct kvs_slice *ret_body)
{
    *ret_kind = (enum note_kind)kvs_read_u8(notes);
    *ret_body = kvs_read_sized(notes);
    return !notes->failed;
}

#endif
