/* SPDX-License-Identifier: MIT
 *
 * Generated writes and queries: an answer from the index of command-search, in short slices, equals
 * the answer from reading every key in one slice. The index is disturbed in all ways meanwhile. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "search_world.h"

#define ROUND_COUNT 200u

static const struct kvs_mem_tag memory = {"test"};

/* Two of them differ only behind the length of a term. */
#define LONG "llllllllllllllllllllllllllllllllllllllllllllllllllllllllllllllllllllll"
static const char *const WORDS[] = {"walk",   "walks",  "Walking", "wall", "the",
                                    "gold",   "golden", "öl",      "ÖL",   "r2",
                                    "rivers", LONG "a", LONG "b"};

struct trial {
    struct world *world;
    struct kvs_mock *own;
    uint64_t random;
    struct kvs_buf line, expected;
};

static struct trial trial;

static uint32_t roll(uint32_t below)
{
    return (uint32_t)(kvs_random_next(&trial.random) % below);
}

static const char *word_choose(void)
{
    return WORDS[roll(KVS_ARRAY_COUNT(WORDS))];
}

static void words_append(struct kvs_buf *b, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_printf(b, "%s%s", i == 0 ? "" : " ", word_choose());
    }
}

/* Some documents lack fields, have one of the wrong type, or have too many words for the lists. */
static void document_append(struct kvs_buf *b)
{
    kvs_buf_printf(b, "{\"v\":[%u,", roll(100));
    kvs_buf_printf(b, "%u]", roll(100));
    if (roll(8) > 0) {
        kvs_buf_printf(b, ",\"tags\":[\"t%u\",", roll(3));
        kvs_buf_printf(b, "\"T%u\"]", roll(200));
    }
    if (roll(20) == 0) {
        kvs_buf_printf(b, ",\"n\":[%u,279,279]", roll(3));
    } else if (roll(8) > 0) {
        kvs_buf_printf(b, roll(30) > 0 ? ",\"n\":%d" : ",\"n\":\"%d\"", (int)roll(300) - 20);
    }
    kvs_buf_printf(b, ",\"at\":\"10,%u\",\"text\":\"", 40 + roll(20));
    words_append(b, roll(1500) == 0 ? 9000 : roll(4));
    kvs_buf_append_str(b, "\",\"title\":\"");
    words_append(b, roll(2));
    kvs_buf_append_str(b, "\"}");
}

static void key_change(uint32_t number)
{
    uint32_t how = roll(10);

    kvs_buf_clear(&trial.line);
    if (how == 0) {
        kvs_buf_append_str(&trial.line, "no document");
    } else if (how > 2) {
        document_append(&trial.line);
    }
    world_put(trial.world, number, kvs_buf_slice(&trial.line),
              roll(10) == 0 ? trial.world->test.command.now_ms + 1 + roll(50) : 0);
}

static void condition_append(struct kvs_buf *b)
{
    static const char *const OTHERS[] = {
        "wal*",    "*en",           "@tag:{t1*}",   "ismissing(@tag)",
        LONG "a*", "@tag:{t0|t77}", "@n:[(5 +inf]", "@at:[10 50 300 km]"};
    uint32_t number = roll(280);

    kvs_buf_append_str(b, roll(8) == 0 ? "-" : roll(16) == 0 ? "~" : "");
    switch (roll(7)) {
    case 0:
        kvs_buf_printf(b, "@tag:{t%u}", roll(2) == 0 ? number % 3 : number);
        break;
    case 1:
        kvs_buf_printf(b, "@n:[%d %u]", (int)number - 20, number + roll(10));
        break;
    case 2:
        kvs_buf_append_str(b, "\"");
        words_append(b, 2);
        kvs_buf_append_str(b, "\"");
        break;
    case 3:
        kvs_buf_append_str(b, OTHERS[roll(KVS_ARRAY_COUNT(OTHERS))]);
        break;
    default:
        kvs_buf_append_str(b, roll(3) == 0 ? "@title:" : "");
        words_append(b, 1);
    }
}

static void search_make(struct kvs_buf *b)
{
    static const char *const OPTIONS[] = {"NOCONTENT",
                                          "SORTBY\tn",
                                          "SORTBY\ttitle\tDESC",
                                          "SORTBY\ttext\tWITHSORTKEYS",
                                          "RETURN\t1\tn",
                                          "VERBATIM\tNOCONTENT",
                                          "WITHSCORES",
                                          "SORTBY\tn\tDESC",
                                          "WITHSCORES\tSCORER\tBM25STD.NORM\tSORTBY\tn"};
    uint32_t groups = roll(8) == 0 ? 0 : 1 + roll(2);

    kvs_buf_clear(b);
    kvs_buf_append_str(b, groups == 0 ? "FT.SEARCH\ti\t(*" : "FT.SEARCH\ti\t(");
    for (uint32_t i = 0; i < groups; i++) {
        kvs_buf_append_str(b, i == 0 ? "(" : roll(2) == 0 ? " (" : "|(");
        condition_append(b);
        if (roll(2) == 0) {
            kvs_buf_append_str(b, roll(2) == 0 ? " " : "|");
            condition_append(b);
        }
        kvs_buf_append_str(b, ")");
    }
    kvs_buf_append_str(b, roll(4) == 0 ? ")=>[KNN 12 @v $v]" : ")");
    kvs_buf_printf(b, "\t%s", OPTIONS[roll(KVS_ARRAY_COUNT(OPTIONS))]);
    kvs_buf_printf(b, "\tLIMIT\t%u", roll(3) * 5);
    kvs_buf_printf(b, "\t%u\tPARAMS\t2\tv\t12\tDIALECT\t2", roll(4) == 0 ? 900 : roll(10));
}

/* What may happen to an index between two slices, without changing the right answer. */
static void index_disturb(void *arg)
{
    struct world *w = arg;
    uint32_t how = roll(200);

    if (how == 0) {
        kvs_mock_steps_close(&w->test);
    } else if (how < 4) {
        w->test.memory_percent = 90 + roll(7);
    } else if (how < 12) {
        w->test.memory_percent = 0;
    }
    if (roll(4) == 0) {
        w->test.command.now_ms -=
            4; /* the upkeep leaves an index alone that a slice has just used */
        (void)kvs_mock_steps_upkeep(&w->test);
        w->test.command.now_ms += 4;
    }
}

static void search_compare(int has_faults)
{
    struct world *w = trial.world;
    struct kvs_slice line;

    search_make(&trial.line);
    line = kvs_buf_slice(&trial.line);
    w->test.slice_length = UINT32_MAX;
    w->test.between_slices = NULL;
    assert_int_equal(world_run(w, line, "_READKEYS"), 0);
    assert_int_equal(w->reply.ptr[0], '*');
    kvs_buf_clear(&trial.expected);
    kvs_buf_append(&trial.expected, w->reply.ptr, w->reply.len);

    w->test.slice_length = roll(60);
    w->test.between_slices = index_disturb;
    for (int is_answered = 0; !is_answered; has_faults = 0) {
        int rc;

        kvs_mock_fail_alloc(w->mock, has_faults && roll(2) == 0 ? 1 + roll(300) : 0, 1);
        w->test.command.fail_at = has_faults && roll(2) == 0 ? 1 + roll(300) : 0;
        rc = world_run(w, line, NULL);
        is_answered = rc == 0 && w->reply.ptr[0] != '-';
        assert_true(is_answered || (has_faults && rc != KVS_ECORRUPT));
    }
    kvs_mock_fail_alloc(w->mock, 0, 1);
    w->test.command.fail_at = 0;
    if (!kvs_slice_eq(kvs_buf_slice(&w->reply), kvs_buf_slice(&trial.expected))) {
        fail_msg("the index gives another answer to %.*s", (int)line.len, line.ptr);
    }
}

static void trial_run(uint64_t seed, int has_faults)
{
    struct world *w;

    trial = (struct trial){.own = kvs_mock_new(&(struct kvs_mock_conf){0}), .random = seed};
    w = trial.world = world_new(kvs_mock_host(trial.own));
    kvs_buf_init(&trial.line, kvs_mock_host(trial.own), &memory);
    trial.expected = trial.line;
    for (uint32_t i = 0; i < WORLD_KEYS_MAX; i++) {
        key_change(i);
    }
    world_list(w);
    assert_int_equal(world_run(w, kvs_slice_str(WORLD_INDEX), NULL), 0);
    for (uint32_t round = 0; round < ROUND_COUNT; round++) {
        kvs_mock_fail_alloc(w->mock, has_faults && roll(10) == 0 ? 1 + roll(5) : 0, 1);
        for (uint32_t count = roll(10) == 0 ? 400 : roll(8); count > 0; count--) {
            key_change(roll(WORLD_KEYS_MAX));
        }
        kvs_mock_fail_alloc(w->mock, 0, 1);
        w->test.command.now_ms += roll(10); /* keys expire without a notice */
        world_list(w);
        index_disturb(w);
        search_compare(has_faults);
    }
    kvs_buf_fini(&trial.line);
    kvs_buf_fini(&trial.expected);
    world_free(w);
    kvs_mock_free(trial.own);
}

/* SEARCH_SEEDS=N tries further seeds. */
static void trials_run(int has_faults)
{
    const char *given = getenv("SEARCH_SEEDS");
    uint64_t count = 1;

    assert_true(given == NULL || kvs_u64_parse(kvs_slice_str(given), &count) == 0);
    for (uint64_t seed = 0; seed < count; seed++) {
        trial_run(2 * seed + (uint64_t)has_faults, has_faults);
    }
}

/* Writes, expiry, a lost state and a full server never change an answer. */
static void test_search_index__disturbed__agrees_with_the_keys(void **state)
{
    (void)state;
    trials_run(0);
}

/* A query that runs out of memory or is stopped is refused, and leaves the index right. */
static void test_search_index__with_faults__is_right_or_refused(void **state)
{
    (void)state;
    trials_run(1);
}

static void number_put(struct world *w, uint32_t key, int number)
{
    char text[32];

    (void)snprintf(text, sizeof text, "{\"n\":%d}", number);
    world_put(w, key, kvs_slice_str(text), 0);
}

/* Before each slice but the first, the best document leaves the page in another way. */
static void leader_remove(void *arg)
{
    struct world *w = arg;
    uint32_t key = w->test.slice_count - 2;

    if (key % 2 == 0) {
        world_put(w, key, kvs_slice("", 0), 0);
    } else {
        number_put(w, key, 500);
    }
    world_list(w);
}

/* A page is full and in order, even if its documents change before each attempt to read them. */
static void test_search_index__page_changes_meanwhile__is_found_again(void **state)
{
    static const char FOUND[] = "*5\r\n:97\r\n"
                                "$6\r\na:0006\r\n*2\r\n$1\r\nn\r\n$1\r\n6\r\n"
                                "$6\r\na:0007\r\n*2\r\n$1\r\nn\r\n$1\r\n7\r\n";
    struct kvs_mock *own = kvs_mock_new(&(struct kvs_mock_conf){0});
    struct world *w = world_new(kvs_mock_host(own));

    (void)state;
    for (uint32_t i = 0; i < 100; i++) {
        number_put(w, i, (int)i);
    }
    world_list(w);
    w->test.slice_length = UINT32_MAX;
    assert_int_equal(world_run(w, kvs_slice_str(WORLD_INDEX), NULL), 0);
    w->test.between_slices = leader_remove;
    assert_int_equal(
        world_run(w, kvs_slice_str("FT.SEARCH\ti\t*\tSORTBY\tn\tLIMIT\t0\t2\tRETURN\t1"), "n"), 0);
    assert_true(kvs_slice_eq_str(kvs_buf_slice(&w->reply), FOUND));
    world_free(w);
    kvs_mock_free(own);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_search_index__disturbed__agrees_with_the_keys),
        cmocka_unit_test(test_search_index__with_faults__is_right_or_refused),
        cmocka_unit_test(test_search_index__page_changes_meanwhile__is_found_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
