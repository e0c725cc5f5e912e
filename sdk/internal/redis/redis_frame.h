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
 * followed by sized additions, which have the form of notes, and the receiver skips those that it
 * does not know. What a receiver must not skip needs a new kind of frame. A frame of an unknown
 * kind is refused before anything is executed. A frame without additions has format 2.
 *
 * Lines. What a leader has to tell waiting connections goes through a line: a queue of events that
 * one request polls for all its members. The transport chooses the id of a line and the numbers of
 * its members. The leader creates it with the first ADDED_MEMBER, and gives it a random
 * incarnation. If that changes, events have been lost.
 *
 *   event    u8 kind; sized body; u32 count; so many u32 numbers of the members that get it
 *
 * Intents. What a unit publishes is passed on after its commit, and that may fail. So the unit
 * first ends with a NOTE_ASK, and the transport opens an intent with the leader of the channels.
 * That also checks the token and counts the receivers. If the intent is not closed, subscribers may
 * have missed messages and are disconnected.
 *
 *   channel  u8 1 for a shard channel; sized name; u32 receivers
 *
 * Questions. A unit may need what other partitions have: a script, a function, or their numbers of
 * keys. Then it ends with a NOTE_QUESTIONS. The transport sends these commands to the others, and
 * the unit again with their replies, in RESP2.
 *
 *   question  u8 of enum audience; sized command
 *   answer    sized command; sized replies, each after the u32 number of its database and sized
 *
 * Abridged outputs. Storage remembers the output of a frame that has written, in case the transport
 * repeats it. With an ADDED_ABRIDGING, a repetition gets less than the first attempt: the reads at
 * the end count as not executed, and a NOTE_HOLES names the replies of other reads that are left
 * out. The transport runs those again.
 *
 *   hole  the members of struct hole, as varints
 *
 * Input that does not begin with a zero byte is plain: commands as arrays or lines, which are
 * executed as one unit. Its output is only their replies, in RESP2. */
#ifndef REDIS_FRAME_H
#define REDIS_FRAME_H

#include "kvs/binary.h"

#define FRAME_FORMAT          2u
#define FRAME_FORMAT_ADDED    3u
#define FRAME_PROTOCOL_AT     3u
#define FRAME_TRAILER_SIZE    8u
#define CURSOR_PARTITION_BITS 8u /* the lowest of a cursor of SCAN name its partition */

/* With a long value (redis_items.h), a command, a transaction or a reply may have the first size.
 * The second then takes the place of KVS_PROCEDURE_INPUT_MAX and KVS_PROCEDURE_OUTPUT_MAX. */
#define LONG_UNIT_SIZE_MAX  (160u << 20)
#define LONG_FRAME_SIZE_MAX (LONG_UNIT_SIZE_MAX + (2u << 20))
/* The refusal of a frame that has to wait for its turn, however long that takes. */
#define DETAIL_CONGESTED "the leader is still sending other long values: try again"

enum frame_kind {
    /* Each command is a unit. One that is tried again has the context of its NOTE_BLOCK. */
    FRAME_PIPELINE = 1,
    FRAME_EXEC = 2, /* all are one unit; the context is the bodies of NOTE_WATCH, joined */
    /* Has no commands. With the context of a NOTE_BLOCK, it waits until that command is worth
     * another try, and only then has a reply. With that of a NOTE_YIELD, it only waits. */
    FRAME_WAIT = 3,
    /* Like a pipeline, but for the table of the channels. The context may be the u64 id of an
     * intent, which is closed when all commands are executed. */
    FRAME_PUBLISH = 4,
    /* For the same table. It needs an ADDED_MEMBER, and the result is an EVENT_REPLIES. */
    FRAME_SUBSCRIBER = 5,
    FRAME_UNBLOCK = 7, /* the command with this context of a NOTE_BLOCK is given up */
    /* A pipeline that may also have whole transactions from MULTI to EXEC, PUBLISH, UNWATCH, and
     * SELECT of its own database. The context is that of a FRAME_EXEC. The offset of a NOTE_GAP
     * counts from the beginning of the replies. */
    FRAME_MIXED = 8,
    /* The context is the u64 id of a line, its u64 incarnation, and the u64 number of its bytes
     * that were received, and the u8 number of loops that have shared its last events.
     * The replies are the events that follow, and it waits for some. */
    FRAME_LINE = 9,
    FRAME_LINE_LEAVE =
        10, /* the same context; instead of commands, the numbers of members that left */
    /* For the table of the channels. Opens the intent whose u64 id is the context. Instead of
     * commands it has channels, and the replies are the same with their receivers. */
    FRAME_INTENT = 11,
    /* The units of this intent may have been committed, but their messages are lost. */
    FRAME_DOUBT = 12,
    FRAME_RENEWAL = 13, /* they still wait for their turn or their commit */
    /* The next two are sent by the procedure itself, for keyspace notifications; see
     * commands/outbox.c. */
    FRAME_OUTBOX = 14,
    FRAME_NOTIFICATIONS = 15,
    /* A pipeline of FUNCTION commands for the selected database. It is refused unless the token has
     * its own libraries there; then they go to database 0. */
    FRAME_OWN_LIBRARIES = 16,
    /* From kvsctl, before a table with slots gets more partitions. Has no commands, and moves some
     * items that are misplaced (redis_slots.h). The context is a cursor, empty at first. The reply
     * is an error, or an array: how many such items it has met; the next cursor, or an empty one.
     * None is left once a whole pass has met none. */
    FRAME_RELOCATE = 17,
    /* From kvsctl, and like that. It converts some collections to leaves. The array has the number
     * of members that it has packed; the cursor; and the number of keys that it has skipped. */
    FRAME_PACK = 18,
    /* One step of a plugin's command without a key; see kvs/command.h. It has only that command.
     * The context is a u8 of enum command_step; the sized plan; and the cursor of a STEP_SCAN or
     * the result for a STEP_FINISH. A reply ends the command. Otherwise there is a NOTE_PLAN, a
     * NOTE_SLICE, or both: with one partition, a STEP_RUN that only reads has the first slice.
     * In place of a cursor, a STEP_RUN has one byte, without which a server of 0.11.0 allows no
     * further rounds. */
    FRAME_STEP = 19,
};

/* STEP_MERGE is for a caller that lacks the plugin, such as the dashboard's console. In place of
 * the result it has all partial results, each sized, and it merges them before it finishes. If a
 * further round follows, it has a NOTE_PLAN, and a NOTE_SLICE whose result names the partitions to
 * ask: a u32 and a sized cursor for each. If that is empty, all are asked. */
enum command_step { STEP_RUN = 1, STEP_SCAN = 2, STEP_FINISH = 3, STEP_MERGE = 4 };

enum addition_kind {
    /* u64 id of a line; u32 number of the connection in it; u32 number of this frame, so that it
     * can be repeated. A FRAME_WAIT does not wait then, but has an EVENT_WAKE sent later. */
    ADDED_MEMBER = 1,
    ADDED_CLEARANCE = 2, /* u8 of enum clearance; the rest as it says */
    /* With an ADDED_MEMBER: u8 of enum tracking_flag; then sized prefixes, if it tracks those. */
    ADDED_TRACKING = 3,
    ADDED_NAMES = 4, /* u32 number of the database; the prefix of all tables */
    ADDED_ANY_SLOT =
        5, /* no body: its units may use all keys of the partition, as plain input may */
    ADDED_ABRIDGING = 6, /* no body: the transport can fill holes */
    /* The u64 server_home of a transport whose clients ask every primary. DBSIZE, KEYS, SCAN and
     * keyspace notifications then cover only the partitions that its server leads. */
    ADDED_HOME = 7,
    ADDED_NO_TOUCH = 8, /* no body: its commands do not count as uses of their keys */
    ADDED_REPLICA = 9,  /* no body: its client counts the subscribers at another server */
    ADDED_ANSWERS = 16, /* u32 number of the database; answers. Without it, a unit must not ask */
};

enum tracking_flag { TRACKS_READS = 1, TRACKS_NO_LOOP = 2 };

/* Which partitions get a question, besides the one that asks. Of all databases, unless it says
 * otherwise. */
enum audience {
    ASK_ANY = 1,  /* until one has a reply that is not an error */
    ASK_EACH,     /* that replies soon */
    ASK_HOME,     /* the first one of database 0 */
    TELL_ALL,     /* the command writes */
    ASK_FIRST,    /* the first one of its own database */
    TELL_OWN,     /* those of its own database; the command writes */
    ASK_CHANNELS, /* the table of the channels */
};

/* Whether the units of a frame may publish. */
enum clearance_kind {
    CLEARANCE_NONE = 1, /* they have to ask */
    CLEARANCE_GIVEN,    /* channels follow; a script that publishes to others has to ask again */
    CLEARANCE_FINAL,    /* the same, but others have no receivers for the first unit, or all */
    CLEARANCE_REFUSED,  /* the error reply follows */
};

enum event_kind {
    EVENT_LOST = 1, /* the leader has forgotten the member */
    EVENT_PUSH = 2, /* a push message of RESP3 */
    /* u32 number of the frame; u32 bytes of its commands that were executed; u32 counts of the
     * three kinds of subscriptions; the replies. */
    EVENT_REPLIES = 3,
    EVENT_WAKE = 4, /* u8: 1 if the command is worth another try, 0 if it has to wait anew */
};

enum note_kind {
    NOTE_WATCH = 1,
    NOTE_PUBLISH = 2, /* a command to send in a FRAME_PUBLISH, now that the unit is committed */
    /* The last command has no reply yet: u64 timeout in ms or 0; sized context of a FRAME_WAIT; the
     * command to try again. */
    NOTE_BLOCK = 3,
    NOTE_LOST = 5,    /* the subscriptions are gone, so messages may have been missed */
    NOTE_UNKNOWN = 6, /* the name of an unknown subcommand, or command of a script */
    /* The replies should wait until blocked clients have been served: u64 timeout in ms; sized
     * context of a FRAME_WAIT. */
    NOTE_YIELD = 7,
    /* A reply is missing in the array of an EXEC: u32 offset behind the head of that; the command
     * that the transport has to execute for it, or nothing for that of the last NOTE_PUBLISH. */
    NOTE_GAP = 8,
    NOTE_UNWATCH = 9, /* in a FRAME_MIXED: the watches up to here have ended */
    NOTE_LINE = 10,   /* the u64 incarnation of the line of an ADDED_MEMBER */
    /* The next unit needs a clearance: the channels of its scripts, and of later ones. */
    NOTE_ASK = 11,
    NOTE_PUSH = 12,      /* an invalidation for this connection, which follows the replies */
    NOTE_QUESTIONS = 16, /* that the next unit needs answered */
    NOTE_ERROR = 17, /* for statistics: the sized name of a command; the beginning of its error */
    NOTE_RESET = 18, /* the statistics start anew */
    NOTE_CROSS_SLOT = 19, /* the name of a command with which a unit has left its slot */
    NOTE_HOLES = 20,      /* in their order. If there is such a note, it is the first */
    NOTE_FLUSH = 21,      /* for the audit trail: a script has called FLUSHDB */
    /* With several partitions: the u32 offset of the reply of a script, whose messages follow. */
    NOTE_ORIGIN = 22,
    /* For the audit trail: the u32 offset, among the commands of the frame, of one that has had no
     * effect for lack of rights; its error. */
    NOTE_DENIED = 23,
    NOTE_PLAN = 24,  /* u64 time in ms that the whole command may take; the plan */
    NOTE_SLICE = 25, /* the sized next cursor; the partial result */
};

/* A number for the id or the address of a server; never 0. */
static inline uint64_t server_mark(const char *id)
{
    uint64_t mark = UINT64_C(0xcbf29ce484222325); /* FNV-1a */

    for (; *id != '\0'; id++) {
        mark = (mark ^ (unsigned char)*id) * UINT64_C(0x100000001b3);
    }
    return mark | (mark == 0);
}

/* Appends the beginning of a frame without additions. Its commands follow. */
static inline void frame_head(struct kvs_buf *b, enum frame_kind kind, uint32_t protocol,
                              struct kvs_slice facts, struct kvs_slice context)
{
    const char head[] = {0, FRAME_FORMAT, (char)kind, (char)protocol, 0};

    kvs_buf_append(b, head, sizeof head - (facts.len > 0));
    if (facts.len > 0) {
        kvs_buf_sized(b, facts);
    }
    kvs_buf_sized(b, context);
}

/* Whether the input of a call rewrites items without changing what clients see. */
static inline int frame_rearranges(struct kvs_slice input)
{
    return input.len > 2 && input.ptr[0] == 0 &&
           (input.ptr[2] == FRAME_PACK || input.ptr[2] == FRAME_RELOCATE);
}

/* The parts of a frame's output. */
struct output {
    struct kvs_slice replies;
    struct kvs_reader notes;
    size_t taken;
};

/* Returns 0 if the output is malformed. */
static inline int output_read(struct kvs_slice bytes, struct output *ret)
{
    size_t len = bytes.len - FRAME_TRAILER_SIZE, notes_len;

    if (bytes.len < FRAME_TRAILER_SIZE || (notes_len = kvs_get_u32(bytes.ptr + len)) > len) {
        return 0;
    }
    ret->replies = kvs_slice(bytes.ptr, len - notes_len);
    ret->notes = kvs_read_begin(kvs_slice(bytes.ptr + ret->replies.len, notes_len));
    ret->taken = kvs_get_u32(bytes.ptr + len + 4);
    return 1;
}

/* Reads the next note. Returns 0 at the end. */
static inline int note_next(struct kvs_reader *notes, enum note_kind *ret_kind,
                            struct kvs_slice *ret_body)
{
    *ret_kind = (enum note_kind)kvs_read_u8(notes);
    *ret_body = kvs_read_sized(notes);
    return !notes->failed;
}

struct hole {
    uint64_t at, len;    /* in the replies of the first attempt */
    uint64_t slot;       /* of its keys */
    uint64_t is_element; /* of the reply to an MGET */
    /* Its command, or the key of the element. It begins so far before the end of the frame. */
    uint64_t source_back, source_len;
};

static inline void hole_put(struct kvs_buf *b, struct hole h)
{
    kvs_buf_varint(b, h.at);
    kvs_buf_varint(b, h.len);
    kvs_buf_varint(b, h.slot);
    kvs_buf_varint(b, h.is_element);
    kvs_buf_varint(b, h.source_back);
    kvs_buf_varint(b, h.source_len);
}

/* Returns 0 at the end. */
static inline int hole_next(struct kvs_reader *holes, struct hole *ret)
{
    ret->at = kvs_read_varint(holes);
    ret->len = kvs_read_varint(holes);
    ret->slot = kvs_read_varint(holes);
    ret->is_element = kvs_read_varint(holes);
    ret->source_back = kvs_read_varint(holes);
    ret->source_len = kvs_read_varint(holes);
    return !holes->failed;
}

struct event {
    enum event_kind kind;
    struct kvs_slice body, numbers;
};

static inline int event_next(struct kvs_reader *events, struct event *ret)
{
    ret->kind = (enum event_kind)kvs_read_u8(events);
    ret->body = kvs_read_sized(events);
    ret->numbers = kvs_read_bytes(events, (uint64_t)kvs_read_u32(events) * sizeof(uint32_t));
    return !events->failed;
}

#endif
