/* SPDX-License-Identifier: MIT
 *
 * Filters, patches and selections on one value. In the tables, ` stands for a double quote. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "pointer.h"
#include "json/forms.h"

#define SIZE_MAX_USUAL (1u << 20)

struct fixture {
    struct kvs_mock *mock;
    struct kvs_arena arena;
    struct kvs_buf value, form;
    struct forms_result result;
    uint64_t size_max;
    int lacks_memory; /* otherwise, each value is tried again as one that is checked and outlined */
};

static int set_up(void **state)
{
    static const struct kvs_mem_tag TAG = {.name = "test"};
    static struct fixture f;

    f = (struct fixture){.mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1}),
                         .size_max = SIZE_MAX_USUAL};
    kvs_arena_init(&f.arena, kvs_mock_host(f.mock), NULL, 0);
    kvs_buf_init(&f.value, kvs_mock_host(f.mock), &TAG);
    f.form = f.value;
    *state = &f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    kvs_arena_fini(&f->arena);
    kvs_buf_fini(&f->value);
    kvs_buf_fini(&f->form);
    kvs_mock_free(f->mock);
    return 0;
}

static struct kvs_slice quoted(struct fixture *f, const char *text)
{
    char *copy = kvs_arena_alloc(&f->arena, strlen(text) + 1);

    assert_non_null(copy);
    for (size_t i = 0; i <= strlen(text); i++) {
        copy[i] = (char)(text[i] == '`' ? '"' : text[i]);
    }
    return kvs_slice_str(copy);
}

static void repeat(struct kvs_buf *b, const char *text, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_append_str(b, text);
    }
}

static enum forms_outcome run(struct fixture *f, struct forms forms, struct kvs_slice value)
{
    struct parsed_forms *parsed;
    enum forms_outcome outcome = forms_parse(&f->arena, &forms, &parsed, &f->result);

    if (outcome != FORMS_DONE) {
        return outcome;
    }
    outcome = forms_apply(&f->arena, parsed, value, TEXT_UNKNOWN, f->size_max, &f->result);
    if (outcome != FORMS_TOO_COSTLY && !f->lacks_memory) {
        struct forms_result again;
        enum text_state examined;
        char outline[OUTLINE_SIZE_MAX];

        *forms_outline(parsed) =
            (struct outline){value.ptr, kvs_slice(outline, pointer_outline(value, outline)), 0};
        assert_int_equal(
            forms_apply(&f->arena, parsed, value, f->result.state, f->size_max, &again), outcome);
        assert_true(kvs_slice_eq(again.patched, f->result.patched));
        assert_true(kvs_slice_eq(again.selected, f->result.selected));
        examined = forms_examine(f->arena.host, value);
        assert_true(examined == TEXT_UNKNOWN || f->result.state == TEXT_UNKNOWN ||
                    examined == f->result.state);
    }
    return outcome;
}

static struct forms operations(struct kvs_slice text)
{
    return (struct forms){.patch = text, .patch_format = PATCH_OPERATIONS};
}

static void expect_text(struct fixture *f, const char *form, struct kvs_slice got, const char *want)
{
    if (!kvs_slice_eq(got, quoted(f, want))) {
        fail_msg("%s gives %.*s, not %s", form, (int)got.len, got.ptr, want);
    }
}

static void expect_outcome(const char *form, enum forms_outcome got, enum forms_outcome want)
{
    if (got != want) {
        fail_msg("%s has the outcome %d, not %d", form, got, want);
    }
}

/* ---- filters --------------------------------------------------------------------------------- */

static void test_where__on_a_document__follows_the_rfc(void **state)
{
    static const char VALUE[] =
        "\xef\xbb\xbf { `n`: 1.0, `big`: 9007199254740993, `s`: `\\u00e4`, `no`: false, "
        "`nil`: null, `tags`: [`a`, `b`], `o`: {`x`: 1, `y`: [2]}, `p`: {`y`: [2.0], `x`: 1}, "
        "`twice`: 1, `twice`: 2, `a b`: 3 }";
    static const struct {
        const char *where;
        int holds;
    } CASES[] = {
        {"@.n == 1", 1},
        {"$.n == 1e0 && @.n <= 1 && @.n >= 1", 1},
        {"@.n == '1'", 0},
        {"@.big == 9007199254740993", 1},
        {"@.big == 9007199254740992", 0},
        {"@.big > 9007199254740992", 1},
        {"@.s == '\xc3\xa4' && @.s > 'z'", 1},
        {"@.no", 1}, /* it exists */
        {"@.no < true", 0},
        {"@.nil == null", 1},
        {"@.none == null", 0},
        {"@.none != 1", 1},
        {"@.none == @.other", 1},
        {"@.none < 1 || @.none >= 1", 0},
        {"!@.none && !(@.n == 2)", 1},
        {"@.n == 2 && @.n == 3 || @.n == 1", 1},
        {"@.tags == 'a'", 0},
        {"@.tags[?@ == 'b']", 1},
        {"@.tags[?@ == $.s]", 0},
        {"@.tags[-1] == 'b'", 1},
        {"@.o == @.p", 1},
        {"@..y[0]", 1},
        {"@.twice == 2", 1},
        {"@['a b'] == 3", 1},
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct forms forms = {.where = kvs_slice_str(CASES[i].where)};

        expect_outcome(CASES[i].where, run(f, forms, quoted(f, VALUE)),
                       CASES[i].holds ? FORMS_DONE : FORMS_UNMATCHED);
    }
}

static void test_where__outside_the_grammar__is_refused_with_the_place(void **state)
{
    static const char *const CASES[] = {
        "",
        "n == 1",
        "@.n = 1",
        "@.n === 1",
        "@.n == 1 and @.m",
        "@.n == 01",
        "@.n == +1",
        "@.n == True",
        "@.n == [1]",
        "@.n == 'a",
        "true",
        "1",
        "(@.n == 1",
        "@.n == 1)",
        "@.n + 1 == 2",
        "@.n =~ 'a'",
        "@.t[*] == 1",
        "@..n == 1",
        "!@.n == 1",
        "@.a-b == 1",
        "@.n == 1 &&",
        "@.n == '\\x'",
        "length(@.n)",
        "length(@.*) == 1",
        "count(1) == 1",
        "lower(@.n) == 1",
        "match(@.n, @.n)",
        "match(@.n, 'a') == true",
        "1 < @.n < 3",
        "@.n == 1 @.m",
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct forms forms = {.where = kvs_slice_str(CASES[i])};

        expect_outcome(CASES[i], run(f, forms, kvs_slice_str("{}")), FORMS_MALFORMED);
        assert_non_null(strstr(f->result.detail, "at byte"));
    }
}

static void test_forms__on_what_is_not_json__match_and_patch_nothing(void **state)
{
    static const char *const VALUES[] = {"", "text", "{`a`:1", "{`a`:NaN}", "{} {}", "`\xff`"};
    struct fixture *f = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(VALUES); i++) {
        struct kvs_slice value = quoted(f, VALUES[i]);

        expect_outcome(VALUES[i], run(f, (struct forms){.where = kvs_slice_str("!@.x")}, value),
                       FORMS_UNMATCHED);
        expect_outcome(VALUES[i], run(f, (struct forms){.patch = kvs_slice_str("{}")}, value),
                       FORMS_MISFIT);
        expect_outcome(VALUES[i], run(f, (struct forms){.select = kvs_slice_str("$")}, value),
                       FORMS_DONE);
        assert_null(f->result.selected.ptr);
    }
}

/* ---- selections ------------------------------------------------------------------------------ */

static void test_select__some_paths__keeps_the_nesting_and_the_digits(void **state)
{
    static const char VALUE[] = "{ `a`: 1.10, `o`: {`x`: [ 1 ], `y`: null}, `c,d`: 2, `e`: {} }";
    static const char *const CASES[][2] = {
        {"$", "{`a`:1.10,`o`:{`x`:[1],`y`:null},`c,d`:2,`e`:{}}"},
        {"$.o.y,$.a", "{`a`:1.10,`o`:{`y`:null}}"},
        {"$.o.x,$.o", "{`o`:{`x`:[1],`y`:null}}"},
        {"$.o.none,$.a.none,$.none", "{}"},
        {"$['c,d'],$.e", "{`c,d`:2,`e`:{}}"},
    };
    static const char *const REFUSED[] = {"", "a", "$.a,", "$.o[0]", "$.*", "$..a", "@.a"};
    struct fixture *f = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct forms forms = {.select = kvs_slice_str(CASES[i][0])};

        expect_outcome(CASES[i][0], run(f, forms, quoted(f, VALUE)), FORMS_DONE);
        expect_text(f, CASES[i][0], f->result.selected, CASES[i][1]);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(REFUSED); i++) {
        struct forms forms = {.select = kvs_slice_str(REFUSED[i])};

        expect_outcome(REFUSED[i], run(f, forms, quoted(f, VALUE)), FORMS_MALFORMED);
    }
}

/* ---- patches --------------------------------------------------------------------------------- */

static void test_merge__into_a_document__keeps_order_and_digits(void **state)
{
    static const char *const CASES[][3] = {
        {"{ `b`: 1.50, `a`: 1 }", "{`a`: 2, `c`: 3}", "{`b`:1.50,`a`:2,`c`:3}"},
        {"{`a`:{`x`:1,`y`:2}}", "{`a`:{`x`:null},`z`:null}", "{`a`:{`y`:2}}"},
        {"{`a`:[1]}", "{`a`:{`x`:null,`y`:[null]}}", "{`a`:{`y`:[null]}}"},
        {"{`\\u0061`:1}", "{`a`:null}", "{}"},
        {"{`a`:1}", "[2]", "[2]"},
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct forms forms = {.patch = quoted(f, CASES[i][1])};

        expect_outcome(CASES[i][1], run(f, forms, quoted(f, CASES[i][0])), FORMS_DONE);
        expect_text(f, CASES[i][1], f->result.patched, CASES[i][2]);
    }
}

static void test_patch__each_operation__gives_its_result_or_does_not_fit(void **state)
{
    static const char VALUE[] = "{`n`:9223372036854775806,`l`:[1,2],`a/b`:0.5}";
    static const char *const CASES[][2] = {
        {"[]", VALUE},
        {"[{`op`:`add`,`path`:`/l/-`,`value`:3},{`op`:`remove`,`path`:`/n`}]",
         "{`l`:[1,2,3],`a/b`:0.5}"},
        {"[{`op`:`move`,`from`:`/l/0`,`path`:`/n`}]", "{`n`:1,`l`:[2],`a/b`:0.5}"},
        {"[{`op`:`copy`,`from`:`/l`,`path`:``},{`op`:`replace`,`path`:`/1`,`value`:{}}]", "[1,{}]"},
        {"[{`op`:`test`,`path`:`/l`,`value`:[1.0,2]}]", VALUE},
        {"[{`op`:`increment`,`path`:`/n`,`value`:1},{`op`:`increment`,`path`:`/a~1b`,`value`:1}]",
         "{`n`:9223372036854775807,`l`:[1,2],`a/b`:1.5}"},
        {"[{`op`:`replace`,`path`:``,`value`:{}},{`op`:`increment`,`path`:`/m`,`value`:-2}]",
         "{`m`:-2}"},
        {"[{`op`:`increment`,`path`:`/n`,`value`:2}]", NULL},
        {"[{`op`:`increment`,`path`:`/l`,`value`:1}]", NULL},
        {"[{`op`:`increment`,`path`:`/n/m`,`value`:1}]", NULL},
        {"[{`op`:`add`,`path`:`/l/3`,`value`:1}]", NULL},
        {"[{`op`:`remove`,`path`:`/l/01`}]", NULL},
        {"[{`op`:`replace`,`path`:`/none`,`value`:1}]", NULL},
        {"[{`op`:`remove`,`path`:`/n`},{`op`:`test`,`path`:`/l/0`,`value`:`1`}]", NULL},
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        enum forms_outcome outcome = run(f, operations(quoted(f, CASES[i][0])), quoted(f, VALUE));

        expect_outcome(CASES[i][0], outcome, CASES[i][1] != NULL ? FORMS_DONE : FORMS_MISFIT);
        expect_text(f, CASES[i][0], f->result.patched, CASES[i][1] != NULL ? CASES[i][1] : "");
    }
}

static void test_patch__malformed__is_refused_before_any_value(void **state)
{
    static const char *const CASES[] = {
        "",
        "{}",
        "[1]",
        "[{`path`:`/a`}]",
        "[{`op`:`append`,`path`:`/a`}]",
        "[{`op`:`add`,`path`:`/a`}]",
        "[{`op`:`add`,`path`:`a`,`value`:1}]",
        "[{`op`:`remove`,`path`:`/~2`}]",
        "[{`op`:`move`,`path`:`/a`}]",
        "[{`op`:`increment`,`path`:`/a`,`value`:`1`}]",
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        expect_outcome(CASES[i], run(f, operations(quoted(f, CASES[i])), kvs_slice(NULL, 0)),
                       FORMS_MALFORMED);
    }
}

/* ---- limits ---------------------------------------------------------------------------------- */

static void test_patch__that_doubles_the_value__stops_at_the_size(void **state)
{
    struct fixture *f = *state;

    kvs_buf_append_str(&f->form, "[");
    repeat(&f->form, "{\"op\":\"copy\",\"from\":\"\",\"path\":\"/-\"},", 60);
    kvs_buf_append_str(&f->form, "{\"op\":\"replace\",\"path\":\"\",\"value\":1}]");
    assert_int_equal(run(f, operations(kvs_buf_slice(&f->form)), kvs_slice_str("[1]")),
                     FORMS_TOO_LARGE);
}

static void test_patch__that_nests_too_deeply__does_not_fit(void **state)
{
    struct fixture *f = *state;

    repeat(&f->value, "[", KVS_JSON_DOCUMENT_DEPTH_MAX);
    repeat(&f->value, "]", KVS_JSON_DOCUMENT_DEPTH_MAX);
    assert_int_equal(
        run(f, (struct forms){.where = kvs_slice_str("@[0][0]")}, kvs_buf_slice(&f->value)),
        FORMS_DONE);
    assert_int_equal(run(f, operations(kvs_slice_str("[]")), kvs_buf_slice(&f->value)), FORMS_DONE);
    assert_int_equal(run(f, operations(quoted(f, "[{`op`:`copy`,`from`:``,`path`:`/-`}]")),
                         kvs_buf_slice(&f->value)),
                     FORMS_MISFIT);
}

static void test_where__with_nested_searches__is_too_costly(void **state)
{
    struct forms forms = {.where = kvs_slice_str("@..[?@..[?@..[?@..[?@..x]]]]")};
    struct fixture *f = *state;

    repeat(&f->value, "[", 128);
    repeat(&f->value, "]", 128);
    assert_int_equal(run(f, forms, kvs_buf_slice(&f->value)), FORMS_TOO_COSTLY);
    forms.where = kvs_slice_str("@..x");
    assert_int_equal(run(f, forms, kvs_buf_slice(&f->value)), FORMS_UNMATCHED);
}

static void test_forms__nth_allocation_fails__say_so(void **state)
{
    struct fixture *f = *state;
    struct kvs_slice value = quoted(f, "{ `a`: [1, 2], `b`: 1 }");
    struct forms forms = operations(quoted(f, "[ {`op`:`move`,`from`:`/a/0`,`path`:`/c`} ]"));
    enum forms_outcome outcome = FORMS_NO_MEMORY;
    uint64_t nth = 0;

    forms.where = kvs_slice_str("@.a[?@ == 2] && !match(@.b, 'x+')");
    f->lacks_memory = 1;
    forms.select = kvs_slice_str("$.a,$.c");
    kvs_mock_split_arenas(f->mock);
    while (outcome == FORMS_NO_MEMORY) {
        kvs_mock_fail_alloc(f->mock, ++nth, 1);
        outcome = run(f, forms, value);
        assert_int_equal(kvs_mock_fault_fired(f->mock), outcome == FORMS_NO_MEMORY);
    }
    kvs_mock_fail_alloc(f->mock, 0, 1);
    assert_true(nth > 5);
    expect_text(f, "all forms", f->result.selected, "{`a`:[2],`c`:1}");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_where__on_a_document__follows_the_rfc),
        TEST(test_where__outside_the_grammar__is_refused_with_the_place),
        TEST(test_forms__on_what_is_not_json__match_and_patch_nothing),
        TEST(test_select__some_paths__keeps_the_nesting_and_the_digits),
        TEST(test_merge__into_a_document__keeps_order_and_digits),
        TEST(test_patch__each_operation__gives_its_result_or_does_not_fit),
        TEST(test_patch__malformed__is_refused_before_any_value),
        TEST(test_patch__that_doubles_the_value__stops_at_the_size),
        TEST(test_patch__that_nests_too_deeply__does_not_fit),
        TEST(test_where__with_nested_searches__is_too_costly),
        TEST(test_forms__nth_allocation_fails__say_so),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
