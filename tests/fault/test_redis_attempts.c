/* SPDX-License-Identifier: MIT
 *
 * Stops a request of procedure-redis at each point where storage can, and runs it again. Replies,
 * messages, keyspace events and data must be those of a request that was left alone, and no memory
 * may be lost. One partition serves as the database and for the channels. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
/* This needs the others first. */
#include <cmocka.h>

#include "kvs/mock.h"
#include "redis.h"

#define NEVER   UINT64_MAX
#define LINE_ID 1
#define DATA                                                                                       \
    "SET s 1|SET e 1 EX 99|HSET h f 1|SADD t a|RPUSH l a b|ZADD z 1 a|XADD x 1 f 1|"               \
    "HSETEX v EX 99 FIELDS 1 f 1|"                                                                 \
    "XGROUP CREATE x g 0|XREADGROUP GROUP g c STREAMS x >|CONFIG SET notify-keyspace-events KEA"
/* It can be stopped, so it has the commands before it dropped. */
#define SLOW "EVAL 'return 1' 0"

/* A call of each command that changes keys. */
static const char WRITES[] =
    "copy s n|del s|expire s 9|expireat s 4000000000|persist e|pexpire s 9000|"
    "pexpireat s 1|rename s n|renamenx s n|unlink h|append s 1|decr s|decrby s 2|getdel s|"
    "getex s EX 9|getset s 2|incr s|incrby s 2|incrbyfloat s 0.5|mset s 1 n 2|msetnx n 1|"
    "psetex n 9000 1|set s 2|setex s 9 1|setnx n 1|setrange s 1 x|bitfield s SET u8 0 7|"
    "bitop NOT n s|setbit s 9 1|pfadd n a|pfmerge n|delifeq s 1|msetex 1 n 1 EX 9|hdel h f|"
    "hincrby h f 1|hincrbyfloat h f 1|hmset h g 1|hset h g 1|hsetnx h g 1|hsetrange h f 1 2|"
    "hsetex h EX 100 FIELDS 2 f 1 g 2|hexpire h 200 FIELDS 1 f|hexpireat h 4000000000 FIELDS 1 f|"
    "hpexpire v 300000 FIELDS 1 f|hpexpireat v 1 FIELDS 1 f|hpersist v FIELDS 1 f|"
    "hgetex h EX 100 FIELDS 1 f|"
    "hgetdel h FIELDS 1 f|sadd t b|sdiffstore n t|sinterstore n t|smove t n a|spop t|"
    "srem t a|sunionstore n t|blmove l n LEFT LEFT 0|blmpop 0 1 l LEFT|blpop l 0|brpop l 0|"
    "brpoplpush l n 0|linsert l BEFORE a c|lmove l n LEFT RIGHT|lmpop 1 l RIGHT|lpop l|"
    "lpush l c|lpushx l c|lrem l 0 a|lset l 0 c|ltrim l 0 0|rpop l|rpoplpush l n|"
    "rpush l c|rpushx l c|bzmpop 0 1 z MIN|bzpopmax z 0|bzpopmin z 0|zadd z 2 b|"
    "zdiffstore n 1 z|zincrby z 1 a|zinterstore n 1 z|zmpop 1 z MAX|zpopmax z|zpopmin z|"
    "zrangestore n z 0 -1|zrem z a|zremrangebylex z - +|zremrangebyrank z 0 0|"
    "zremrangebyscore z 0 9|zunionstore n 1 z|xadd x 2 f 1|xautoclaim x g d 0 0|"
    "xclaim x g d 0 1|xdel x 1|xgroup DESTROY x g|xreadgroup GROUP g d STREAMS x >|"
    "delex s IFNE x|xdelex x DELREF IDS 1 1|xackdel x g ACKED IDS 1 1|xsetid x 9|xtrim x MAXLEN 0|"
    "restore n 0 \"\\x02\\x01\\x01\\x61\\x09\\x00\\xb2\\x64\\xb8\\xb2\\x10\\x54\\x79\\xdc\"|"
    "sort l ALPHA STORE n|geoadd n 1 1 a|georadius z 0 0 30000 km STORE n|"
    "georadiusbymember z a 1 m STORE n|geosearchstore n z FROMMEMBER a BYRADIUS 1 m";

const struct kvs_plugin *kvs_plugin_entry(void);

struct world {
    struct kvs_mock *mock;
    struct kvs_mock_partition *partition;
    const struct kvs_procedure_ops *ops;
    void *self, *state;
    struct kvs_buf output;
    uint64_t stop_at;
    uint32_t frame_count;
    int was_stopped;
};

struct story {
    const char *before, *commands; /* separated by | */
    enum frame_kind kind;
    const char *patterns; /* a further command of the subscriber, or NULL */
};

/* What clients have seen. */
struct seen {
    char text[1 << 16];
    size_t len, messages_len;
};

static struct kvs_slice request(struct world *w, struct kvs_slice frame)
{
    for (uint64_t stop_at = w->stop_at;; stop_at = NEVER) {
        struct kvs_txn *txn = kvs_mock_txn_begin(w->partition, KVS_TXN_LEAVES, 0);
        int rc;

        kvs_buf_clear(&w->output);
        kvs_mock_txn_stop_at(w->partition, stop_at);
        rc = w->ops->run(w->state, txn, frame, &w->output, NULL);
        if (!kvs_mock_txn_end(w->partition)) {
            assert_int_equal(rc, 0);
            return kvs_buf_slice(&w->output);
        }
        w->was_stopped = 1;
    }
}

static void on_relay(void *arg, struct kvs_call *call)
{
    call->reply = request(arg, call->body);
    call->status = 200;
}

static struct kvs_slice send_lines(struct world *w, enum frame_kind kind, const char *text)
{
    static const char NAMES[] = {ADDED_NAMES, 5, 0, 0, 0, 0, 'r'};
    char member[18] = {ADDED_MEMBER, 16, LINE_ID};
    struct kvs_slice output;
    struct kvs_buf frame;

    kvs_buf_init(&frame, kvs_mock_host(w->mock), &redis_memory);
    frame_head(&frame, kind, 2, kvs_slice("", 0), kvs_slice("", 0));
    frame.ptr[1] = FRAME_FORMAT_ADDED;
    kvs_put_u32(member + 14, ++w->frame_count);
    kvs_buf_sized(&frame, kind == FRAME_SUBSCRIBER ? kvs_slice(member, sizeof member)
                                                   : kvs_slice(NAMES, sizeof NAMES));
    for (struct kvs_slice lines = kvs_slice_str(text); lines.len > 0;) {
        assert_int_equal(command_of_line(&frame, kvs_list_next(&lines, '|')), 0);
    }
    output = request(w, kvs_buf_slice(&frame));
    kvs_buf_fini(&frame);
    return output;
}

/* Subscribes, and returns the incarnation of the line. */
static uint64_t subscribe(struct world *w, const char *text)
{
    struct kvs_slice body;
    enum note_kind kind;
    struct output o;

    assert_true(output_read(send_lines(w, FRAME_SUBSCRIBER, text), &o));
    assert_true(note_next(&o.notes, &kind, &body));
    assert_int_equal(kind, NOTE_LINE);
    return kvs_get_u64(body.ptr);
}

/* Returns the bytes of the messages in the line. The output has all its events. */
static size_t line_read(struct world *w, uint64_t incarnation)
{
    char context[25] = {LINE_ID};
    struct kvs_reader events;
    struct kvs_buf frame;
    struct output o;
    struct event e;
    size_t len = 0;

    kvs_put_u64(context + 8, incarnation);
    kvs_buf_init(&frame, kvs_mock_host(w->mock), &redis_memory);
    frame_head(&frame, FRAME_LINE, 2, kvs_slice("", 0), kvs_slice(context, sizeof context));
    assert_true(output_read(request(w, kvs_buf_slice(&frame)), &o));
    kvs_buf_fini(&frame);
    for (events = kvs_read_begin(o.replies); events.rest.len > 0 && event_next(&events, &e);) {
        len += e.kind == EVENT_PUSH ? e.body.len : 0;
    }
    return len;
}

static void see(struct seen *seen, struct kvs_slice bytes)
{
    assert_true(bytes.len < sizeof seen->text - seen->len);
    memcpy(seen->text + seen->len, bytes.ptr, bytes.len);
    seen->len += bytes.len;
}

static void see_items(struct seen *seen, struct kvs_txn *txn)
{
    struct kvs_txn_cursor at;

    for (int more = txn->seek(txn, &at, kvs_slice("", 0), kvs_slice(NULL, 0), 0); more;
         more = txn->next(txn, &at)) {
        see(seen, at.item.key);
        see(seen, at.item.value);
    }
}

/* Returns whether a request was stopped. */
static int play(const struct story *story, uint64_t stop_at, struct seen *ret)
{
    static const struct redis_conf CONF = {1, 5000, 4 << 20, 5000, 100};
    const struct kvs_plugin *plugin = kvs_plugin_entry();
    struct world w = {.mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1}),
                      .ops = plugin->ops,
                      .stop_at = NEVER};
    uint64_t incarnation;

    kvs_mock_enter(w.mock, 0);
    kvs_mock_on_call(w.mock, "procedures.read", on_relay, &w);
    kvs_mock_on_call(w.mock, "procedures.run", on_relay, &w);
    kvs_buf_init(&w.output, kvs_mock_host(w.mock), &redis_memory);
    assert_int_equal(plugin->init(kvs_mock_host(w.mock), &CONF, &w.self, NULL), 0);
    w.state = w.ops->open(w.self);
    w.partition = kvs_mock_partition_new(w.mock);
    kvs_mock_partition_observe(w.partition, w.ops, w.state);
    (void)send_lines(&w, FRAME_PIPELINE, story->before);
    incarnation = subscribe(&w, "PSUBSCRIBE *");
    (void)subscribe(&w, story->patterns == NULL ? "" : story->patterns);

    w.stop_at = stop_at;
    ret->len = 0;
    see(ret, send_lines(&w, story->kind, story->commands));
    (void)kvs_mock_run(w.mock, 0);
    ret->messages_len = line_read(&w, incarnation);
    see(ret, kvs_buf_slice(&w.output));
    see_items(ret, kvs_mock_txn_begin(w.partition, 0, 0));

    kvs_buf_fini(&w.output);
    w.ops->close(w.state);
    plugin->fini(w.self);
    kvs_mock_partition_free(w.partition);
    kvs_mock_free(w.mock);
    return w.was_stopped;
}

/* The subscriber must hear something of each story. */
static void stop_everywhere(struct story story)
{
    static struct seen alone, repeated;
    uint64_t n = 1;

    assert_false(play(&story, NEVER, &alone));
    for (; play(&story, n, &repeated); n++) {
        if (!kvs_slice_eq(kvs_slice(alone.text, alone.len),
                          kvs_slice(repeated.text, repeated.len))) {
            fail_msg("%.200s: differs after stop %d: %.300s", story.commands, (int)n,
                     repeated.text);
        }
    }
    if (n == 1 || alone.messages_len == 0) {
        fail_msg("%.200s: %s: %.300s", story.commands, n == 1 ? "never stopped" : "no event",
                 alone.text);
    }
}

/* Every command that changes keys has a keyspace event, and sends it once. */
static void test_attempts__each_write__has_its_events_once(void **state)
{
    (void)state;
    for (const struct command *c = COMMANDS; c < COMMANDS + COMMAND_COUNT; c++) {
        struct kvs_slice all = kvs_slice_str(WRITES), arguments;
        char text[128];

        if (!command_is(c, FREES) || (c->flags & (NO_SCRIPT | CHANNELS)) != 0 ||
            c->id == CMD_flushdb || c->id == CMD_xack) {
            continue; /* Redis has no event for these either */
        }
        do {
            if (all.len == 0) {
                fail_msg("add a call of %s to WRITES", c->name);
            }
            arguments = kvs_list_next(&all, '|');
        } while (!kvs_slice_eq_str(kvs_list_next(&arguments, ' '), c->name));
        (void)snprintf(text, sizeof text, "%s %.*s|" SLOW, c->name, (int)arguments.len,
                       arguments.ptr);
        stop_everywhere((struct story){DATA, text, FRAME_PIPELINE, NULL});
    }
}

/* Drafts, settings, notes and refused units of the first attempt leave no trace. */
static void test_attempts__pipelines_and_transactions__leave_no_trace(void **state)
{
    static const struct story STORIES[] = {
        {DATA, "SETRANGE s 20000 a|APPEND s b|" SLOW "|APPEND s c|PUBLISH news 1", FRAME_EXEC,
         NULL},
        {DATA, "SETRANGE s 20000 a|APPEND s b|SETRANGE s 2000000 c|APPEND s d", FRAME_PIPELINE,
         NULL},
        {DATA, "INCR s|MULTI|INCR s|" SLOW "|SETRANGE n 2000000 c|EXEC|INCR s", FRAME_MIXED, NULL},
        {"", "SET a 1|CONFIG SET notify-keyspace-events KA|SET b 1|" SLOW, FRAME_PIPELINE, NULL},
        {DATA, "CONFIG GET stream-*|CONFIG SET stream-node-max-entries 7|DEL s|" SLOW, FRAME_EXEC,
         NULL},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(STORIES); i++) {
        stop_everywhere(STORIES[i]);
    }
}

/* A script can be stopped within its libraries, its coroutines and the collection of its
 * garbage. */
static void test_attempts__script__gives_the_same(void **state)
{
    (void)state;
    stop_everywhere(
        (struct story){DATA,
                       "EVAL \"math.randomseed(7) redis.call('incrby', 's', math.random(99)) "
                       "local t = cjson.decode('[' .. string.rep('[1],', 5000) .. '1]') "
                       "pcall(coroutine.wrap(function() for i = 1, 300 do t[i] = i end end)) "
                       "return #cjson.encode(t) + #cmsgpack.pack(t[1])\" 0",
                       FRAME_PIPELINE, NULL});
}

/* The variables of a library are neither half built, nor do they remember what was undone. */
static void test_attempts__function__forgets_the_first_attempt(void **state)
{
    (void)state;
    stop_everywhere((struct story){
        DATA "|FUNCTION LOAD \"#!lua name=lib\\nlocal t "
             "redis.register_function('f', function() if not t then t = {} redis.call('incr', 's') "
             "for i = 1, 300 do t[i] = i end end return #t end)\"",
        "FCALL f 0|FCALL f 0|" SLOW, FRAME_PIPELINE, NULL});
}

/* Slow patterns have a request stopped after it has published; each message still arrives once. */
static void test_attempts__messages__arrive_once(void **state)
{
    char patterns[512], text[8192];

    (void)state;
    (void)snprintf(patterns, sizeof patterns, "PSUBSCRIBE *%0400d?x*", 0);
    (void)snprintf(text, sizeof text, "PUBLISH a 1|PUBLISH %03000d 2|PUBLISH b 3", 0);
    stop_everywhere((struct story){"", text, FRAME_PUBLISH, patterns});
    (void)snprintf(text, sizeof text, "SET a 1|SET %03000d 2|SET b 3", 0);
    stop_everywhere((struct story){DATA, text, FRAME_PIPELINE, patterns});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_attempts__each_write__has_its_events_once),
        cmocka_unit_test(test_attempts__pipelines_and_transactions__leave_no_trace),
        cmocka_unit_test(test_attempts__script__gives_the_same),
        cmocka_unit_test(test_attempts__function__forgets_the_first_attempt),
        cmocka_unit_test(test_attempts__messages__arrive_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
