/* SPDX-License-Identifier: MIT
 *
 * Options of plugins: types, units, limits, names, defaults, and how they are printed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "conf_world.h"

struct opts {
    const char *id, *note, *token;
    uint32_t on, mode;
    int64_t count;
    uint64_t size, wait_ms, pin;
    struct kvs_str_list names, paths, values;
};

static const char *const MODES[] = {"always", "interval", "os", NULL};

#define AT(field) offsetof(struct opts, field)

static const struct kvs_opt OPTS[] = {
    {"id", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 1, 8, AT(id), NULL, "Who this is."},
    {"note", KVS_OPT_STR, 0, NULL, 0, 0, AT(note), NULL, "Free text."},
    {"on", KVS_OPT_BOOL, 0, "true", 0, 0, AT(on), NULL, "Whether."},
    {"count", KVS_OPT_INT, 0, "3", -5, 1000, AT(count), NULL, "How many."},
    {"size", KVS_OPT_BYTES, KVS_OPT_RELOAD, "64KiB", 1024, 1 << 30, AT(size), NULL, "How large."},
    {"timing.wait", KVS_OPT_DURATION, 0, "30s", 100, 3600000, AT(wait_ms), NULL, "How long."},
    {"timing.mode", KVS_OPT_ENUM, 0, "always", 0, 0, AT(mode), MODES, "When."},
    {"names", KVS_OPT_LIST, 0, NULL, 0, 0, AT(names), NULL,
     "Which they are, in the order in which they are asked, and that to the very last one."},
    {"paths", KVS_OPT_LIST, KVS_OPT_COMMAS, NULL, 0, 0, AT(paths), NULL, "Where."},
    {"values", KVS_OPT_LIST, KVS_OPT_MAP, NULL, 0, 0, AT(values), NULL, "What."},
    {"token", KVS_OPT_STR, KVS_OPT_SECRET, NULL, 4, 64, AT(token), NULL, "A secret."},
    {"pin", KVS_OPT_BYTES, KVS_OPT_SECRET, NULL, 0, INT64_MAX, AT(pin), NULL, "A secret number."},
    KVS_OPTS_END,
};

static struct kvs__conf *apply(const char *text, struct opts *o)
{
    struct kvs__conf *c = conf_of(text, NULL, 0);

    memset(o, 0, sizeof *o);
    kvs__conf_apply(c, kvs__node_get(kvs__conf_root(c), "p"), "p", OPTS, o);
    return c;
}

static void test_options__right_values__fill_the_structure(void **state)
{
    struct opts o;
    struct kvs__conf *c = apply("p:\n  id: me\n  on: false\n  count: -5\n  size: 1MiB\n"
                                "  timing: {wait: 5m, mode: os}\n  names: [a, 'b c']\n",
                                &o);

    (void)state;
    assert_string_equal(conf_problems(c), "");
    assert_string_equal(o.id, "me");
    assert_string_equal(o.note, "");
    assert_int_equal(o.on, 0);
    assert_int_equal(o.count, -5);
    assert_int_equal(o.size, 1 << 20);
    assert_int_equal(o.wait_ms, 300000);
    assert_int_equal(o.mode, 2);
    assert_int_equal(o.names.count, 2);
    assert_string_equal(o.names.items[1], "b c");
    kvs__conf_free(c);
    c = apply("p: {id: me, names: alone, timing.wait: 250ms}\n", &o);
    assert_string_equal(conf_problems(c), "");
    assert_int_equal(o.on, 1);
    assert_int_equal(o.count, 3);
    assert_int_equal(o.size, 65536);
    assert_int_equal(o.wait_ms, 250);
    assert_int_equal(o.names.count, 1);
    assert_string_equal(o.names.items[0], "alone");
    kvs__conf_free(c);
}

/* A list separated by commas may be one word, and a map with any names becomes a list. */
static void test_options__commas_and_maps__become_lists(void **state)
{
    struct opts o;
    struct kvs__conf *c =
        apply("p: {id: x, paths: 'a, {b},,c/*', values: {x: 1, y: {z: two, n: }}}\n", &o);

    (void)state;
    assert_string_equal(conf_problems(c), "");
    assert_int_equal(o.paths.count, 3);
    assert_string_equal(o.paths.items[1], "{b}");
    assert_string_equal(o.paths.items[2], "c/*");
    assert_int_equal(o.values.count, 3);
    assert_string_equal(o.values.items[0], "x=1");
    assert_string_equal(o.values.items[1], "y.z=two");
    assert_string_equal(o.values.items[2], "y.n=");
    kvs__conf_free(c);
    c = apply("p: {id: x, paths: {a: 1}, values: [a], names: 'a,b'}\n", &o);
    assert_int_equal(kvs__conf_errors(c), 3);
    kvs__conf_free(c);
}

/* The default of a list may have each form of a setting. A malformed one leaves the list empty. */
static void test_options__defaults_of_lists__are_applied(void **state)
{
    static const struct {
        const char *fallback;
        uint32_t flags;
        const char *json;
    } CASES[] = {
        {"payroll", 0, "[\"payroll\"]"},
        {"[::1]:80", 0, "[\"[::1]:80\"]"},
        {"", 0, "[]"},
        {"[ ]", 0, "[]"},
        {"[a:1 , b c,]", 0, "[\"a:1\",\"b c\"]"},
        {"['it''s', \"a,\\\"\", '']", 0, "[\"it's\",\"a,\\\"\",\"\"]"},
        {"a, b", KVS_OPT_COMMAS, "[\"a\",\"b\"]"},
        {"{a: 1, b.c: 'x y'}", KVS_OPT_MAP, "[\"a=1\",\"b.c=x y\"]"},
        {"a, b", 0, "[]"},
        {"[a, 'b]", 0, "[]"},
        {"[a, [b]]", 0, "[]"},
        {"{a}", KVS_OPT_MAP, "[]"},
        {"{a: 1", KVS_OPT_MAP, "[]"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        const struct kvs_opt opts[] = {
            {"list", KVS_OPT_LIST, CASES[i].flags, CASES[i].fallback, 0, 0, 0, NULL, "Words."},
            KVS_OPTS_END};
        struct kvs__conf *c = kvs__conf_load(NULL, NULL, 0);
        struct kvs_str_list list = {0};
        struct kvs_buf b;

        kvs__conf_apply(c, NULL, "p", opts, &list);
        assert_int_equal(kvs__conf_errors(c), 0);
        kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
        kvs__conf_opt_json(&b, opts, &list);
        kvs_buf_append(&b, "", 1);
        assert_string_equal(b.ptr, CASES[i].json);
        kvs_buf_fini(&b);
        kvs__conf_free(c);
    }
}

static void test_options__units__are_exact(void **state)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } RIGHT[] = {{"100ms", 100}, {"1s", 1000}, {"60m", 3600000}, {"1h", 3600000}};
    static const char *const WRONG[] = {
        "5", "5 s", "5sec", "s", "-5s", "1.5s", "99ms", "61m", "99999999999999999999s", ""};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(RIGHT); i++) {
        struct opts o;
        char text[80];
        struct kvs__conf *c;

        (void)snprintf(text, sizeof text, "p: {id: x, timing: {wait: %s}}\n", RIGHT[i].text);
        c = apply(text, &o);
        assert_int_equal(kvs__conf_errors(c), 0);
        assert_int_equal(o.wait_ms, RIGHT[i].ms);
        kvs__conf_free(c);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(WRONG); i++) {
        struct opts o;
        char text[80];
        struct kvs__conf *c;

        (void)snprintf(text, sizeof text, "p: {id: x, timing: {wait: '%s'}}\n", WRONG[i]);
        c = apply(text, &o);
        assert_int_equal(kvs__conf_errors(c), 1);
        assert_non_null(strstr(conf_problems(c), "c.yaml:1:28: error: p.timing.wait: "));
        kvs__conf_free(c);
    }
}

struct wrong {
    const char *text, *said;
};

static void test_options__wrong_values__are_said_with_place_bounds_and_a_guess(void **state)
{
    static const struct wrong WRONG[] = {
        {"{id: x, size: 64MB}", "1:18: error: p.size: '64MB' is not a size such as 64MiB. Did you "
                                "mean '64MiB'?"},
        {"{id: x, size: 1}", "1:18: error: p.size: '1' is out of range (1KiB to 1GiB)"},
        {"{id: x, count: 1.5}", "1:19: error: p.count: '1.5' is not a whole number"},
        {"{id: x, count: -6}", "1:19: error: p.count: '-6' is out of range (-5 to 1000)"},
        {"{id: x, count: 9223372036854775808}",
         "1:19: error: p.count: '9223372036854775808' is not a whole number"},
        {"{id: x, on: tRUE}", "1:16: error: p.on: 'tRUE' must be true or false"},
        {"{id: x, on: yes}", "1:16: error: p.on: 'yes' must be true or false"},
        {"{id: x, timing: {mode: alway}}",
         "1:27: error: p.timing.mode: 'alway' is none of always, interval, os. Did you mean "
         "'always'?"},
        {"{id: x, timing: {mode: everysec}}",
         "1:27: error: p.timing.mode: 'everysec' is none of always, interval, os. Did you mean "
         "'interval'?"},
        {"{id: ninechars}", "1:9: error: p.id: must be 1 to 8 bytes long"},
        {"{id: ''}", "1:10: error: p.id: must be 1 to 8 bytes long"},
        {"{id: ~}", "1:5: error: p.id: has no value"},
        {"{id: [x]}", "1:10: error: p.id: expected a single value"},
        {"{id: {a: b}}", "p.id: expected a single value"},
        {"{id: x, names: {a: b}}", "p.names: expected a single value"},
        {"{id: x, names: [[a]]}", "p.names: expected a list of words: [a, b]"},
        {"{id: x, names: 'a,b'}", "p.names: expected one word; write several as a list: [a,b]"},
        {"{id: x, timing: 5s}", "1:20: error: p.timing: expected a map: {timing: ..}"},
        {"{id: x, szie: 1MiB}", "1:12: error: p.szie: unknown key. Did you mean 'size'?"},
        {"{id: x, timin: {wait: 5s}}", "1:12: error: p.timin: unknown key. Did you mean 'timing'?"},
        {"{id: x, timing: {wiat: 5s}}",
         "1:21: error: p.timing.wiat: unknown key. Did you mean 'timing.wait'?"},
        {"{id: x, entirely-different: 1}", "1:12: error: p.entirely-different: unknown key\n"},
        {"{}", "p.id: is required: Who this is."},
        {"word", "1:4: error: p: expected a map of settings: {}"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(WRONG); i++) {
        struct opts o;
        char text[200];
        struct kvs__conf *c;

        (void)snprintf(text, sizeof text, "p: %s\n", WRONG[i].text);
        c = apply(text, &o);
        if (strstr(conf_problems(c), WRONG[i].said) == NULL) {
            print_error("%s -> %s", text, conf_problems(c));
        }
        assert_non_null(strstr(conf_problems(c), WRONG[i].said));
        kvs__conf_free(c);
    }
}

/* Every error is reported, and only once. */
static void test_options__several_errors__are_all_shown_once(void **state)
{
    struct opts o;
    struct kvs__conf *c;

    (void)state;
    (void)unsetenv("KVS_T_UNSET");
    c = apply("p:\n  size: ${KVS_T_UNSET}\n  count: many\n  names: [a, '${KVS_T_UNSET}']\n"
              "  nope: &x 1\n  note: *x\n",
              &o);
    assert_string_equal(
        conf_problems(c),
        "c.yaml:2:9: error: environment variable 'KVS_T_UNSET' is not set. Set it, or write "
        "${KVS_T_UNSET:-default}\n"
        "    size: ${KVS_T_UNSET}\n          ^\n"
        "c.yaml:4:15: error: environment variable 'KVS_T_UNSET' is not set. Set it, or write "
        "${KVS_T_UNSET:-default}\n"
        "    names: [a, '${KVS_T_UNSET}']\n                ^\n"
        "c.yaml:6:9: error: aliases (*name) are not supported: repeat the value, or use quotes\n"
        "    note: *x\n          ^\n"
        "c.yaml:1:1: error: p.id: is required: Who this is.\n  p:\n  ^\n"
        "c.yaml:3:10: error: p.count: 'many' is not a whole number\n    count: many\n           ^\n"
        "c.yaml:5:3: error: p.nope: unknown key. Did you mean 'note'?\n    nope: &x 1\n    ^\n");
    kvs__conf_free(c);
}

/* A secret is never printed: not as a value, not in an error, and not in the quoted line of an
 * error. */
static void test_options__secrets__are_never_shown(void **state)
{
    struct opts o;
    struct kvs_buf b;
    struct kvs__conf *c = apply("p: {id: x, token: hunter2}\n", &o);

    (void)state;
    assert_string_equal(conf_problems(c), "");
    assert_string_equal(o.token, "hunter2");
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs__conf_print(&b, kvs__node_get(kvs__conf_root(c), "p"), "p", OPTS, &o);
    kvs_buf_append(&b, "", 1);
    assert_null(strstr(b.ptr, "hunter2"));
    assert_non_null(strstr(b.ptr, "p.token: ***"));
    kvs_buf_fini(&b);
    kvs__conf_free(c);
    c = apply("p: {id: x, pin: hunter2, nope: 1}\n", &o);
    assert_null(strstr(conf_problems(c), "hunter2"));
    assert_non_null(strstr(conf_problems(c), "c.yaml:1:17: error: p.pin: is not accepted; the "
                                             "value is secret and not shown\n"));
    assert_non_null(strstr(conf_problems(c), "c.yaml:1:26: error: p.nope: unknown key"));
    kvs__conf_free(c);
}

/* What is printed can be read again and gives the same values. */
static void test_options__printed__reads_back_the_same(void **state)
{
    struct opts o, again;
    struct kvs_buf b;
    struct kvs__conf *c = apply(
                         "p:\n  id: '- x'\n  note: \"a: b # c\\n\\\"d\\\"\"\n  count: -1\n"
                         "  size: 12345\n  timing: {wait: 90s}\n  names: ['null', 'a, b', '']\n",
                         &o),
                     *d;

    (void)state;
    assert_string_equal(conf_problems(c), "");
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_append_str(&b, "p:\n");
    for (const struct kvs_opt *opt = OPTS; opt->type != KVS_OPT_END; opt++) {
        if ((opt->flags & KVS_OPT_SECRET) == 0) {
            kvs_buf_printf(&b, "  %s: ", opt->name);
            kvs__conf_opt_text(&b, opt, &o);
            kvs_buf_append_str(&b, "\n");
        }
    }
    kvs_buf_append(&b, "", 1);
    d = apply(b.ptr, &again);
    assert_string_equal(conf_problems(d), "");
    assert_string_equal(o.id, again.id);
    assert_string_equal(o.note, again.note);
    assert_int_equal(o.count, again.count);
    assert_int_equal(o.size, again.size);
    assert_int_equal(o.wait_ms, again.wait_ms);
    assert_int_equal(o.names.count, again.names.count);
    for (uint64_t i = 0; i < o.names.count; i++) {
        assert_string_equal(o.names.items[i], again.names.items[i]);
    }
    kvs_buf_fini(&b);
    kvs__conf_free(c);
    kvs__conf_free(d);
}

static void test_options__help__names_type_bounds_default_and_flags(void **state)
{
    char *text = NULL;
    size_t size = 0;
    FILE *f = open_memstream(&text, &size);

    (void)state;
    assert_non_null(f);
    kvs__conf_help(f, OPTS);
    assert_int_equal(fclose(f), 0);
    assert_non_null(strstr(text, "  id: text of 1 to 8 bytes, required\n      Who this is.\n"));
    assert_non_null(strstr(text, "  note: text\n"));
    assert_non_null(strstr(text, "  on: true | false, default true\n"));
    assert_non_null(strstr(text, "  count: number, -5 to 1000, default 3\n"));
    assert_non_null(
        strstr(text, "  size: size, 1KiB to 1GiB, default 64KiB, SIGHUP applies a change\n"));
    assert_non_null(strstr(text, "  timing.wait: duration, 100ms to 1h, default 30s\n"));
    assert_non_null(strstr(text, "  timing.mode: always | interval | os, default always\n"));
    assert_non_null(strstr(text, "  names: list\n"
                                 "      Which they are, in the order in which they are asked, and "
                                 "that to the\n      very last one.\n"));
    assert_non_null(strstr(text, "  pin: size\n"));
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_options__right_values__fill_the_structure),
        cmocka_unit_test(test_options__commas_and_maps__become_lists),
        cmocka_unit_test(test_options__defaults_of_lists__are_applied),
        cmocka_unit_test(test_options__units__are_exact),
        cmocka_unit_test(test_options__wrong_values__are_said_with_place_bounds_and_a_guess),
        cmocka_unit_test(test_options__several_errors__are_all_shown_once),
        cmocka_unit_test(test_options__secrets__are_never_shown),
        cmocka_unit_test(test_options__printed__reads_back_the_same),
        cmocka_unit_test(test_options__help__names_type_bounds_default_and_flags),
    };

    return cmocka_run_group_tests(tests, conf_world_setup, conf_world_teardown);
}
