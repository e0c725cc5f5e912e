/* SPDX-License-Identifier: MIT
 *
 * Outages that are over: what is recorded of them, by whom, and who may see it. */
#include "machine/state.h"
#include "metadata_members.h"

#define FULL  ",\"stats\":{\"full_partitions\":1}"
#define SPACE ",\"stats\":{\"full_partitions\":0}"

static const char *const IDS[] = {"a", "b", "c"};

/* Lets time pass while these storage servers (NULL: silent) report. */
static void pass(struct world *w, json_int_t epochs[3], int steps, const char *const stats[3])
{
    for (int i = 0; i < steps; i++) {
        run(w, 450);
        for (int k = 0; k < 3; k++) {
            assert_true(stats[k] == NULL || heartbeat(w, IDS[k], epochs[k], stats[k]) == 200);
        }
    }
}

/* The only outage with this code. */
static const json_t *outage(struct world *w, const char *code)
{
    const json_t *o, *found = NULL;
    size_t i;

    assert_int_equal(ask(w, 0, "outages.list", NULL, NULL), 200);
    json_array_foreach(json_object_get(w->body, "outages"), i, o)
    {
        if (strcmp(json_string_value(json_object_get(o, "code")), code) == 0) {
            assert_null(found);
            found = o;
        }
    }
    return found;
}

static json_int_t lasted(const json_t *o)
{
    return json_integer_value(json_object_get(o, "ended_at")) -
           json_integer_value(json_object_get(o, "began_at"));
}

/* Two of three servers are lost and come back: who was down, and what the cluster refused. */
static void test_outages__servers_come_back__are_recorded(void **state)
{
    static const char *const ALONE[3] = {NULL, NULL, ""}, *const ALL[3] = {"", "", ""};
    struct world *w = world_new(1);
    json_int_t epochs[3];
    const json_t *o;

    (void)state;
    cluster_of(w, epochs, 3,
               "{\"name\":\"t\",\"partitions\":5,\"replication_factor\":3,"
               "\"min_in_sync_replicas\":2}");
    pass(w, epochs, 20, ALONE);
    assert_null(outage(w, "lost")); /* it persists */
    for (int i = 0; i < 2; i++) {
        epochs[i] = register_node(w, IDS[i], 100 + i);
        pass(w, epochs, 4, i == 0 ? (const char *const[]){"", NULL, ""} : ALL);
    }
    assert_int_equal(ask(w, 0, "tables.drop", NULL, PARAMS("table", "t")), 204);
    pass(w, epochs, 4, ALL);
    assert_int_equal(ask(w, 0, "outages.list", NULL, NULL), 200);
    o = json_array_get(json_object_get(w->body, "outages"), 0);
    assert_string_equal(json_string_value(json_object_get(o, "code")), "lost");
    assert_string_equal(json_string_value(json_object_get(o, "subject")), "a");
    assert_in_range(lasted(o), 9000, 12000); /* from the last heartbeat */
    o = json_array_get(json_object_get(w->body, "outages"), 1);
    assert_string_equal(json_string_value(json_object_get(o, "subject")), "b");
    o = outage(w, "too_few_in_sync");
    assert_int_equal(json_integer_value(json_object_get(o, "partitions")), 5);
    assert_int_equal(json_array_size(json_object_get(o, "tables")), 1);
    w->tables = "orders"; /* all that the caller may see */
    o = outage(w, "too_few_in_sync");
    assert_int_equal(json_array_size(json_object_get(o, "tables")), 0);
    world_free(w);
}

static const json_t *full_disk_of(struct world *w, const char *id)
{
    const json_t *reason, *found = NULL;
    size_t i;

    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    json_array_foreach(json_object_get(w->body, "reasons"), i, reason)
    {
        if (strcmp(json_string_value(json_object_get(reason, "subject")), id) == 0 &&
            strcmp(json_string_value(json_object_get(reason, "code")), "disk_full") == 0) {
            found = reason;
        }
    }
    assert_non_null(found);
    return found;
}

/* If another replica has space, the server hands over, and then nothing is refused. */
static void test_outages__full_disk__refuses_only_without_another_replica(void **state)
{
    static const char *const ONE[3] = {FULL, "", ""}, *const EACH[3] = {FULL, FULL, FULL};
    static const char *const NONE[3] = {SPACE, SPACE, SPACE};
    struct world *w = world_new(1);
    json_int_t epochs[3];
    const json_t *o, *outages;

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    pass(w, epochs, 10, ONE);
    o = full_disk_of(w, "a");
    assert_string_equal(json_string_value(json_object_get(o, "severity")), "warn");
    pass(w, epochs, 1, EACH);
    assert_string_equal(leader(w, 0), "b");
    o = full_disk_of(w, "b");
    assert_string_equal(json_string_value(json_object_get(o, "severity")), "bad");
    assert_string_equal(json_string_value(json_object_get(o, "text")),
                        "has a full disk: 1 partition refuses writes");
    pass(w, epochs, 10, NONE);
    assert_int_equal(ask(w, 0, "outages.list", NULL, NULL), 200);
    outages = json_object_get(w->body, "outages");
    assert_int_equal(json_array_size(outages), 2); /* that of c was short and harmless */
    for (size_t i = 0; i < 2; i++) {
        o = json_array_get(outages, i);
        assert_string_not_equal(json_string_value(json_object_get(o, "subject")), "c");
        assert_int_equal(json_integer_value(json_object_get(o, "partitions")), 1);
    }
    world_free(w);
}

/* Nobody can record anything without a leader, so the next one does, whoever that is. */
static void test_outages__no_leader__is_recorded_by_the_next(void **state)
{
    struct world *w = world_new(3);
    const json_t *o;

    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        char body[120];

        (void)snprintf(body, sizeof body,
                       "{\"id\":\"m%u\",\"endpoints\":[\"http://m%u:1\"],\"level\":2}", i + 1,
                       i + 1);
        assert_int_equal(ask(w, 0, "quorum.endpoints", body, NULL), 200);
    }
    run(w, 2000);
    fake_lead(&w->c, -1);
    run(w, 8000);
    fake_lead(&w->c, 1);
    run(w, 3000);
    o = outage(w, "no_quorum"); /* every member knows it */
    assert_non_null(o);
    assert_in_range(lasted(o), 6000, 9000); /* from the end of the leases */
    world_free(w);
}

/* Three metadata servers, and three storage servers with a table that needs two of them. */
static struct world *crowd(json_int_t epochs[3])
{
    struct world *w = world_new(3);

    for (uint32_t i = 0; i < 3; i++) {
        char body[120];

        (void)snprintf(body, sizeof body,
                       "{\"id\":\"m%u\",\"endpoints\":[\"http://m%u:1\"],\"level\":2}", i + 1,
                       i + 1);
        assert_int_equal(ask(w, 0, "quorum.endpoints", body, NULL), 200);
    }
    cluster_of(w, epochs, 3, TABLE(""));
    return w;
}

/* Writes failed from the moment when the servers fell silent, not only while they were fenced. */
static void test_outages__refused_writes__are_recorded_however_short(void **state)
{
    static const char *const ALONE[3] = {NULL, NULL, ""}, *const ALL[3] = {"", "", ""};
    json_int_t epochs[3];
    struct world *w = crowd(epochs);
    const json_t *o;

    (void)state;
    epochs[0] = 0;
    for (int i = 0; i < 20 && epochs[0] == 0; i++) {
        pass(w, epochs, 1, ALONE);
        epochs[0] = register_node(w, "a", 100); /* refused until it is fenced */
    }
    assert_true(epochs[0] > 0);
    epochs[1] = register_node(w, "b", 101);
    assert_true(epochs[1] > 0);
    assert_int_equal(ask(w, 0, "tables.drop", NULL, PARAMS("table", "t")), 204);
    pass(w, epochs, 8, ALL);
    o = outage(w, "too_few_in_sync");
    assert_non_null(o);
    assert_in_range(lasted(o), 3000, 5000);
    world_free(w);
}

/* Whoever leads at the end records the outage, from its beginning. */
static void test_outages__leader_changes__is_one_outage(void **state)
{
    static const char *const ALONE[3] = {NULL, NULL, ""}, *const ALL[3] = {"", "", ""};
    json_int_t epochs[3];
    struct world *w = crowd(epochs);
    const json_t *o;

    (void)state;
    pass(w, epochs, 20, ALONE);
    fake_lead(&w->c, 1); /* just when the outage ends */
    run(w, 50);
    assert_int_equal(ask(w, 1, "tables.drop", NULL, PARAMS("table", "t")), 204);
    for (int i = 0; i < 2; i++) {
        epochs[i] = register_node(w, IDS[i], 100 + i);
    }
    pass(w, epochs, 10, ALL);
    o = outage(w, "too_few_in_sync");
    assert_non_null(o);
    assert_in_range(lasted(o), 9000, 11000);
    world_free(w);
}

/* Stops all metadata servers and starts them with what they have saved. */
static void restart(struct world *w)
{
    for (uint32_t i = 0; i < w->c.member_count; i++) {
        struct fake_member *m = &w->c.members[i];
        void (*free_bytes)(void *), *arg;
        struct kvs_slice bytes;
        struct kvs_error err;

        assert_int_equal(m->fsm.snapshot(m->fsm.arg, &bytes, &free_bytes, &arg), 0);
        plugin->stop(w->services[i]);
        (void)kvs_mock_run(w->mocks[i], 0);
        plugin->fini(w->services[i]);
        assert_int_equal(plugin->init(kvs_mock_host(m->mock), &CONF, &w->services[i], &err), 0);
        assert_int_equal(m->fsm.restore(m->fsm.arg, bytes, &err), 0);
        m->fsm.applied(m->fsm.arg, w->c.index);
        assert_int_equal(plugin->start(w->services[i], &err), 0);
        free_bytes(arg);
    }
}

/* Then, too, it began when it began, both while it lasts and afterwards. */
static void test_outages__metadata_servers_restart__is_one_outage(void **state)
{
    static const char *const ALONE[3] = {NULL, NULL, ""}, *const ALL[3] = {"", "", ""};
    json_int_t epochs[3], since;
    struct world *w = crowd(epochs);
    const json_t *o;

    (void)state;
    pass(w, epochs, 20, ALONE);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    o = json_array_get(json_object_get(w->body, "reasons"), 0);
    since = json_integer_value(json_object_get(o, "since_at"));
    fake_lead(&w->c, -1);
    restart(w);
    fake_lead(&w->c, 2);
    pass(w, epochs, 4, ALONE);
    assert_int_equal(ask(w, 2, "cluster.get", NULL, NULL), 200);
    o = json_array_get(json_object_get(w->body, "reasons"), 0);
    assert_int_equal(json_integer_value(json_object_get(o, "since_at")), since);
    for (int i = 0; i < 2; i++) {
        epochs[i] = register_node(w, IDS[i], 100 + i);
    }
    assert_int_equal(ask(w, 2, "tables.drop", NULL, PARAMS("table", "t")), 204);
    pass(w, epochs, 10, ALL);
    o = outage(w, "too_few_in_sync");
    assert_non_null(o);
    assert_in_range(lasted(o), 10000, 15000);
    world_free(w);
}

/* Since when this reason exists, according to a member; 0: it does not name it. */
static json_int_t since(struct world *w, uint32_t member, const char *code)
{
    const json_t *o;
    size_t i;

    assert_int_equal(ask(w, member, "cluster.get", NULL, NULL), 200);
    json_array_foreach(json_object_get(w->body, "reasons"), i, o)
    {
        if (strcmp(json_string_value(json_object_get(o, "code")), code) == 0) {
            return json_integer_value(json_object_get(o, "since_at"));
        }
    }
    return 0;
}

/* Without a leader, the others still name the metadata server that failed first, and when. A server
 * that has only restored a snapshot does not: the outage may have ended since. */
static void test_outages__no_leader__first_failure_is_known(void **state)
{
    json_int_t epochs[3], began;
    struct world *w = crowd(epochs);

    (void)state;
    w->c.members[1].away = 1;
    run(w, 5000);
    began = since(w, 0, "member_lost");
    assert_true(began > 0);
    fake_lead(&w->c, -1);
    run(w, 5000);
    assert_int_equal(since(w, 2, "member_lost"), began);
    assert_true(since(w, 2, "no_quorum") > began);
    assert_int_equal(since(w, 1, "member_lost"), 0); /* it is the one */
    restart(w);
    run(w, 2000);
    assert_int_equal(since(w, 2, "member_lost"), 0);
    world_free(w);
}

/* The list is part of the state, and the oldest outages make room. */
static void test_outages__state__keeps_the_latest(void **state)
{
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct kvs_slice left, line;
    struct meta_state s;
    char *text, entry[900], first[32];
    uint64_t ignored;
    int n;

    (void)state;
    state_init(&s, kvs_mock_host(mock));
    text = state_save(&s);
    assert_null(strstr(text, "outages"));
    free(text);
    for (n = 0; n < 200; n++) {
        (void)snprintf(entry, sizeof entry,
                       "{\"op\":\"outages.note\",\"began\":{\"x\":{\"code\":\"%0700d\",\"n\":%d}},"
                       "\"ended\":{\"x\":7}}",
                       n, n);
        assert_int_equal(state_apply(&s, (uint64_t)n + 1, kvs_slice_str(entry), &ignored), 0);
    }
    assert_int_equal(s.lasting.len, 0);
    n = (int)s.version;
    (void)snprintf(entry, sizeof entry, "{\"op\":\"outages.note\",\"ended\":{\"x\":8}}");
    assert_int_equal(state_apply(&s, 999, kvs_slice_str(entry), &ignored), 0);
    assert_int_equal(s.version, n); /* a repeated command has no effect */
    text = state_save(&s);
    assert_int_equal(state_load(&s, kvs_slice_str(text), NULL), 0);
    free(text);
    assert_in_range(s.outages.len, META_OUTAGES_MAX - META_OUTAGE_MAX, META_OUTAGES_MAX);
    left = kvs_buf_slice(&s.outages);
    for (n = 0; state_line_next(&left, &line); n++) {
    }
    (void)snprintf(first, sizeof first, "\"ended_at\":7,\"n\":%d}", 199);
    assert_memory_equal(line.ptr + line.len - strlen(first), first, strlen(first));
    assert_int_equal(n, META_OUTAGES_MAX / (line.len + 1));
    state_fini(&s);
    kvs_mock_free(mock);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_outages__servers_come_back__are_recorded),
        cmocka_unit_test(test_outages__full_disk__refuses_only_without_another_replica),
        cmocka_unit_test(test_outages__no_leader__is_recorded_by_the_next),
        cmocka_unit_test(test_outages__refused_writes__are_recorded_however_short),
        cmocka_unit_test(test_outages__leader_changes__is_one_outage),
        cmocka_unit_test(test_outages__metadata_servers_restart__is_one_outage),
        cmocka_unit_test(test_outages__no_leader__first_failure_is_known),
        cmocka_unit_test(test_outages__state__keeps_the_latest),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
