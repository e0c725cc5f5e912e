/* SPDX-License-Identifier: MIT
 *
 * API tokens of the cluster: in the replicated state, and in the API for administrators and
 * servers. */
#include "kvs/support.h"
#include "machine/state.h"
#include "metadata.h"
#include "metadata_members.h"

#define HASH "7692c3ad3540bb803c020b3aee66cd8887123234ea0c6e7143c0add73ff431ed"
#define DAY  86400

/* ---- replicated state ------------------------------------------------------------------------ */

static int apply(struct meta_state *s, const char *command, const char *text, uint64_t now_s)
{
    char entry[2048];
    uint64_t value;

    (void)snprintf(entry, sizeof entry, "{\"op\":\"%s\",%s,\"now\":%" PRIu64 "}", command, text,
                   now_s * 1000);
    return state_apply(s, 1, kvs_slice_str(entry), &value);
}

static int create(struct meta_state *s, const char *line, uint64_t now_s)
{
    char text[1500];

    (void)snprintf(text, sizeof text, "\"line\":\"%s\"", line);
    return apply(s, "token.create", text, now_s);
}

/* Names are unique. A line that hosts could not read is refused and changes nothing. */
static void test_state__bad_tokens__are_refused(void **state)
{
    static const struct {
        const char *line;
        int rc;
    } CASES[] = {
        {"a viewer " HASH " 2026-01-02 *\\n", 0},
        {"a admin " HASH " 2026-01-02 *\\n", KVS_EEXIST},
        {"b viewer " HASH " 2026-01-02 *", KVS_EINVAL},
        {"b viewer " HASH " 2026-01-02\\n", KVS_EINVAL},
        {"b peer " HASH " 2026-01-02 *\\n", KVS_EINVAL},
        {"b viewer abcd 2026-01-02 *\\n", KVS_EINVAL},
        {"b viewer " HASH " 2026-01-02 *\\nc admin " HASH " 2026-01-02 *\\n", KVS_EINVAL},
        {"# b\\nc admin " HASH " 2026-01-02 *\\n", KVS_EINVAL},
        {"", KVS_EINVAL},
    };
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct meta_state s;

    (void)state;
    state_init(&s, kvs_mock_host(mock));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        assert_int_equal(create(&s, CASES[i].line, 1), CASES[i].rc);
        assert_int_equal(s.version, 1);
        assert_int_equal(s.tokens_version, 1);
    }
    assert_int_equal(apply(&s, "token.delete", "\"name\":\"b\"", 1), KVS_ENOTFOUND);
    assert_int_equal(apply(&s, "token.limit", "\"name\":\"b\",\"rate\":5", 1), KVS_ENOTFOUND);
    assert_int_equal(apply(&s, "token.limit", "\"name\":\"a\",\"rate\":1000001", 1), KVS_EINVAL);
    assert_int_equal(apply(&s, "token.limit", "\"name\":\"a\",\"rate\":5", 1), 0);
    assert_non_null(strstr(s.tokens.ptr, HASH " 2026-01-02 * rate=5\n"));
    assert_int_equal(apply(&s, "token.delete", "\"name\":\"a\"", 1), 0);
    assert_int_equal(s.tokens_version, 3);
    assert_int_equal(state_tokens(&s).len, 0);
    state_fini(&s);
    kvs_mock_free(mock);
}

/* There is room for a few hundred tokens. Expired ones are listed for a day, then they make room.
 */
static void test_state__expired_tokens__make_room(void **state)
{
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct meta_state s;
    char line[200];
    int count = 0, rc;

    (void)state;
    state_init(&s, kvs_mock_host(mock));
    do {
        (void)snprintf(line, sizeof line,
                       "t%d viewer " HASH " 2026-01-02 * expires=2026-01-03T00:00:00Z\\n", count);
        rc = create(&s, line, 1767312000); /* 2026-01-02 */
        count += rc == 0;
    } while (rc == 0);
    assert_int_equal(rc, KVS_ETOOMANY);
    assert_true(count > 300);
    assert_int_equal(create(&s, "a viewer " HASH " 2026-01-03 *\\n", 1767312000 + 2 * DAY),
                     KVS_ETOOMANY);
    assert_int_equal(create(&s, "a viewer " HASH " 2026-01-04 *\\n", 1767312001 + 2 * DAY), 0);
    assert_true(kvs_slice_eq_str(state_tokens(&s), "a viewer " HASH " 2026-01-04 *\n"));
    state_fini(&s);
    kvs_mock_free(mock);
}

/* Snapshots contain the tokens. Without tokens, a snapshot has the form of older releases. */
static void test_state__tokens__survive_a_snapshot(void **state)
{
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct meta_state s, copy;
    char *text;

    (void)state;
    state_init(&s, kvs_mock_host(mock));
    text = state_save(&s);
    assert_null(strstr(text, "token"));
    free(text);
    assert_int_equal(create(&s, "a viewer " HASH " 2026-01-02 *\\n", 1), 0);
    assert_int_equal(state_copy(&s, &copy), 0);
    assert_int_equal(apply(&s, "token.delete", "\"name\":\"a\"", 1), 0);
    text = state_save(&copy);
    state_fini(&copy);
    assert_int_equal(state_load(&s, kvs_slice_str(text), NULL), 0);
    assert_true(kvs_slice_eq_str(state_tokens(&s), "a viewer " HASH " 2026-01-02 *\n"));
    assert_int_equal(s.tokens_version, 1);
    *strstr(text, "viewer") = 'x';
    assert_int_equal(state_load(&s, kvs_slice_str(text), NULL), KVS_ECORRUPT);
    free(text);
    state_fini(&s);
    kvs_mock_free(mock);
}

/* Members of older releases keep no names, and all members must have the same state. */
static void test_state__deleted_tokens__leave_their_names(void **state)
{
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    static const char LAST[] = "token-3998\ntoken-3999\n";
    struct meta_state s, copy;
    char line[200], *text;

    (void)state;
    state_init(&s, kvs_mock_host(mock));
    for (int i = 0; i < 4000; i++) {
        s.level = i == 0 ? KVS_LEVEL_SETUP - 1 : KVS_LEVEL_SETUP;
        (void)snprintf(line, sizeof line, "token-%d viewer " HASH " 2026-01-02 *\\n", i);
        assert_int_equal(create(&s, line, 1), 0);
        (void)snprintf(line, sizeof line, "\"name\":\"token-%d\"", i);
        assert_int_equal(apply(&s, "token.delete", line, 1), 0);
        assert_int_equal(s.revoked.len == 0, i == 0);
    }
    assert_int_equal(state_copy(&s, &copy), 0);
    text = state_save(&copy);
    state_fini(&copy);
    assert_int_equal(state_load(&s, kvs_slice_str(text), NULL), 0);
    assert_in_range(s.revoked.len, META_REVOKED_MAX - strlen(LAST), META_REVOKED_MAX);
    assert_memory_equal(s.revoked.ptr, "token-", strlen("token-"));
    assert_memory_equal(s.revoked.ptr + s.revoked.len - strlen(LAST), LAST, strlen(LAST));
    free(text);
    state_fini(&s);
    kvs_mock_free(mock);
}

/* ---- the service ----------------------------------------------------------------------------- */

/* The tokens last passed to the host of the first member. */
static struct {
    char text[4096];
    uint64_t version;
    int awaited, rc;
} given;

static int on_tokens(void *ctx, uint64_t version, struct kvs_slice text)
{
    (void)ctx;
    if (text.ptr != NULL) {
        given.awaited = 0;
        given.version = version;
        (void)snprintf(given.text, sizeof given.text, "%.*s", (int)text.len, text.ptr);
    }
    return given.rc;
}

static struct world *world_with_tokens(uint32_t members)
{
    struct world *w = world_new(members);

    memset(&given, 0, sizeof given);
    ((struct kvs_host *)(uintptr_t)kvs_mock_host(w->mocks[0]))->tokens_set = on_tokens;
    return w;
}

static const char *text_of(const struct world *w, const char *name)
{
    const char *text = json_string_value(json_object_get(w->body, name));

    return text == NULL ? "" : text;
}

/* The token itself is only in the response. Hosts and storage servers receive its hash, clients do
 * not. After it is deleted, no server accepts it. */
static void test_service__token__reaches_every_server(void **state)
{
    struct world *w = world_with_tokens(1);
    char token[64], *map;
    json_int_t version;

    (void)state;
    assert_int_equal(ask(w, 0, "tokens.list", NULL, NULL), 200);
    assert_true(json_is_true(json_object_get(w->body, "required")));
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, NULL), 200);
    assert_string_equal(text_of(w, "tokens"), "");
    version = number(w, "version");
    assert_int_equal(ask(w, 0, "tokens.create",
                         "{\"name\":\"shop\",\"role\":\"writer\",\"tables\":\"orders-*\","
                         "\"expires\":\"90d\"}",
                         NULL),
                     201);
    (void)snprintf(token, sizeof token, "%s", text_of(w, "token"));
    assert_int_equal(strlen(token), 47);
    assert_true(number(w, "expires_at") > 90 * DAY * INT64_C(1000));
    assert_non_null(strstr(given.text, "shop writer "));
    assert_null(strstr(given.text, token));
    assert_int_equal(ask(w, 0, "tokens.create", "{\"name\":\"shop\",\"role\":\"admin\"}", NULL),
                     409);
    assert_string_equal(code(w), "already_exists");

    assert_int_equal(ask(w, 0, "tokens.list", NULL, NULL), 200);
    map = json_dumps(w->body, 0);
    assert_non_null(strstr(map, "orders-*"));
    assert_null(strstr(map, "kvs_"));
    free(map);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, NULL), 200);
    assert_string_equal(text_of(w, "tokens"), given.text);
    assert_int_equal(number(w, "tokens_version"), given.version);
    assert_true(number(w, "tokens_version") > version);
    assert_int_equal(ask(w, 0, "metadata.get", NULL, NULL), 200);
    assert_null(json_object_get(w->body, "tokens"));

    assert_int_equal(ask(w, 0, "tokens.delete", NULL, PARAMS("name", "shop")), 204);
    assert_string_equal(given.text, "");
    assert_int_equal(ask(w, 0, "tokens.delete", NULL, PARAMS("name", "shop")), 404);
    world_free(w);
}

/* As after a restart, the first member hears of a leader while an entry is not applied. */
static struct world *world_catching_up(void)
{
    struct world *w = world_with_tokens(1);
    struct metadata *member = w->services[0];

    member->tokens_told = 0;
    member->first_led_ns = 0;
    given.awaited = 1;
    w->c.members[0].unapplied = 1;
    fake_lead(&w->c, 0);
    run(w, 500);
    return w;
}

/* Its snapshot may lack a token, which would get a final 401, or have one that was deleted. */
static void test_service__restarted_member__waits_for_its_log(void **state)
{
    struct world *w = world_catching_up();

    (void)state;
    assert_int_equal(ask(w, 0, "tokens.list", NULL, NULL), 200);
    assert_true(given.awaited);
    w->c.index++; /* that entry changes no view, and the log has grown meanwhile */
    run(w, 500);
    assert_false(given.awaited);
    world_free(w);
}

static void test_service__log_that_seems_unapplied__delays_tokens_for_seconds(void **state)
{
    struct world *w = world_catching_up();

    (void)state;
    run(w, 3000);
    assert_true(given.awaited);
    run(w, 2000);
    assert_false(given.awaited);
    world_free(w);
}

/* A delta contains the tokens only if they changed. */
static void test_service__delta__has_changed_tokens(void **state)
{
    struct world *w = world_with_tokens(1);
    char after[24];

    (void)state;
    assert_int_equal(ask(w, 0, "tokens.create", "{\"name\":\"a\",\"role\":\"viewer\"}", NULL), 201);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, NULL), 200);
    (void)snprintf(after, sizeof after, "%" JSON_INTEGER_FORMAT, number(w, "version"));
    assert_int_equal(ask(w, 0, "configuration.set", "{\"table_count_max\":9}", NULL), 200);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, PARAMS("after", after, "delta", "true")),
                     200);
    assert_null(json_object_get(w->body, "tokens"));
    assert_int_equal(ask(w, 0, "tokens.delete", NULL, PARAMS("name", "a")), 204);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, PARAMS("after", after, "delta", "true")),
                     200);
    assert_true(json_is_string(json_object_get(w->body, "tokens")));
    world_free(w);
}

/* Invalid requests get an error that names the member. If the server needs no tokens, none are
 * created. */
static void test_service__bad_requests__are_explained(void **state)
{
    static const char *const BAD[][2] = {
        {"{\"role\":\"viewer\"}", "'name'"},
        {"{\"name\":\"a b\",\"role\":\"viewer\"}", "'name'"},
        {"{\"name\":7,\"role\":\"viewer\"}", "'name'"},
        {"{\"name\":\"a\"}", "'role'"},
        {"{\"name\":\"a\",\"role\":\"peer\"}", "'role'"},
        {"{\"name\":\"a\",\"role\":\"viewer\",\"tables\":\"\"}", "'tables'"},
        {"{\"name\":\"a\",\"role\":\"viewer\",\"tables\":\"a, b\"}", "'tables'"},
        {"{\"name\":\"a\",\"role\":\"viewer\",\"tables\":[\"a\"]}", "'tables'"},
        {"{\"name\":\"a\",\"role\":\"viewer\",\"expires\":\"soon\"}", "'expires'"},
        {"{\"name\":\"a\",\"role\":\"viewer\",\"expires\":90}", "'expires'"},
        {"{\"name\":\"a\",\"role\":\"viewer\",\"expire\":\"1d\"}", "Did you mean 'expires'"},
    };
    struct world *w = world_with_tokens(1);

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(BAD); i++) {
        assert_int_equal(ask(w, 0, "tokens.create", BAD[i][0], NULL), 400);
        assert_non_null(strstr(text_of(w, "detail"), BAD[i][1]));
    }
    given.rc = KVS_ESTATE;
    assert_int_equal(ask(w, 0, "tokens.create", "{\"name\":\"a\",\"role\":\"viewer\"}", NULL), 409);
    assert_non_null(strstr(text_of(w, "detail"), "node.access.tokens_file"));
    assert_int_equal(ask(w, 0, "tokens.list", NULL, NULL), 200);
    assert_true(json_is_false(json_object_get(w->body, "required")));
    world_free(w);
}

static void test_service__too_many_tokens__says_what_to_do(void **state)
{
    struct world *w = world_new(1);
    uint32_t status = 201;

    (void)state;
    for (uint32_t i = 0; i <= META_TOKEN_MAX && status == 201; i++) {
        char body[64];

        (void)snprintf(body, sizeof body, "{\"name\":\"t%u\",\"role\":\"viewer\"}", i);
        status = ask(w, 0, "tokens.create", body, NULL);
    }
    assert_string_equal(code(w), "limit_reached");
    assert_non_null(strstr(text(w, "detail"), "delete some"));
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_state__bad_tokens__are_refused),
        cmocka_unit_test(test_state__expired_tokens__make_room),
        cmocka_unit_test(test_state__tokens__survive_a_snapshot),
        cmocka_unit_test(test_state__deleted_tokens__leave_their_names),
        cmocka_unit_test(test_service__token__reaches_every_server),
        cmocka_unit_test(test_service__restarted_member__waits_for_its_log),
        cmocka_unit_test(test_service__log_that_seems_unapplied__delays_tokens_for_seconds),
        cmocka_unit_test(test_service__delta__has_changed_tokens),
        cmocka_unit_test(test_service__too_many_tokens__says_what_to_do),
        cmocka_unit_test(test_service__bad_requests__are_explained),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
