/* SPDX-License-Identifier: MIT
 *
 * The configuration: YAML files, conf.d, --set and the environment become one tree, and every
 * problem is reported with its place. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "conf_world.h"

/* The text of the scalar at a dotted path, "(none)" without one. */
static const char *conf_text(struct kvs__conf *c, const char *path)
{
    const struct kvs__node *n = kvs__conf_opt_node(kvs__conf_root(c), path);

    return n == NULL || n->kind != KVS__NODE_SCALAR ? "(none)" : n->text;
}

struct wrong {
    const char *text;
    const char *said; /* everything that is printed */
};

/* A caret marks the first wrong character, whether or not tabs or wide characters come before it.
 */
static void test_conf__text_that_is_no_configuration__is_refused_with_place_and_caret(void **state)
{
    static const struct wrong WRONG[] = {
        {"a: 1\nb: [x\n",
         "c.yaml:3:1: error: did not find expected ',' or ']' while parsing a flow "
         "sequence that begins in line 2\n"},
        {"# a\xc2\xa0\nb: 1\xc2\xa0km\nc: [x\n",
         "c.yaml:4:1: error: did not find expected ',' or ']' while parsing a flow sequence that "
         "begins in line 3\n"},
        {"a: \"x\n", "c.yaml:2:1: error: found unexpected end of stream while scanning a quoted "
                     "scalar that begins in line 1\n"},
        {"a:\n\tb: 1\n", "c.yaml:2:1: error: a tab cannot be used for indentation: type spaces\n"
                         "  \tb: 1\n  ^\n"},
        {"\xc3\xa9: [::1]\n",
         "c.yaml:1:5: error: a value that begins or ends with ':' inside {..} or "
         "[..] must be in quotes\n  \xc3\xa9: [::1]\n      ^\n"},
        {"a: \"\\ud83d\\ude00\"\n", "c.yaml:1:7: error: this escape is half of a character: write "
                                    "the character itself, or \\U "
                                    "and its eight digits\n  a: \"\\ud83d\\ude00\"\n        ^\n"},
        {"a: 1\nb: \x7f\n", "c.yaml:2:4: error: this is a control character: remove it, or write "
                            "\"\\u007F\" in double quotes\n  b: \x7f\n     ^\n"},
        {"just words\n", "c.yaml:1:1: error: a settings file must be a map: 'node: {id: ..}'\n"
                         "  just words\n  ^\n"},
        {"a: 1\na: 2\n", "c.yaml:2:1: error: duplicate key\n  a: 2\n  ^\n"},
        {"a: &x 1\nb: *x\n",
         "c.yaml:2:4: error: aliases (*name) are not supported: repeat the value, or use quotes\n"
         "  b: *x\n     ^\n"},
        {"\xc3\xa9: !int 3\n",
         "c.yaml:1:4: error: tags (!name) are not supported\n  \xc3\xa9: !int 3\n     ^\n"},
        {"{a: {b: ${X}}}\n",
         "c.yaml:1:10: error: a value with ${..} inside {..} or [..] must be in quotes\n"
         "  {a: {b: ${X}}}\n           ^\n"},
        {"a: 1\n---\nb: 2\n",
         "c.yaml:3:1: error: a second document starts here: a file must have one map\n"
         "  b: 2\n  ^\n"},
        {"a: 1\n...\n---\n- 1\n",
         "c.yaml:4:1: error: a second document starts here: a file must have one map\n"
         "  - 1\n  ^\n"},
        {"\xff: 1\n", "kvsd: error: 'c.yaml': line 1 is in another encoding, such as Latin-1: save "
                      "it as UTF-8\n"},
        {"a: \"b\\0c\"\n", "c.yaml:1:5: error: a NUL byte cannot be part of a value\n"
                           "  a: \"b\\0c\"\n      ^\n"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(WRONG); i++) {
        struct kvs__conf *c = conf_of(WRONG[i].text, NULL, 0);

        assert_string_equal(conf_problems(c), WRONG[i].said);
        assert_int_equal(kvs__conf_errors(c), 1);
        kvs__conf_free(c);
    }
}

/* Nesting beyond the limit is an error, not a deep stack. */
static void test_conf__nested_too_deeply__is_refused(void **state)
{
    char text[400];
    struct kvs__conf *c;

    (void)state;
    memset(text, '[', 40);
    memset(text + 40, ']', 40);
    memcpy(text + 80, "\n", 2);
    memmove(text + 3, text, 82);
    memcpy(text, "a: ", 3);
    c = conf_of(text, NULL, 0);
    assert_non_null(strstr(conf_problems(c), "nested too deeply"));
    kvs__conf_free(c);
}

static void test_conf__file_that_cannot_be_read__is_named(void **state)
{
    char *big = calloc(1, KVS__CONF_FILE_SIZE_MAX + 1);
    struct kvs__conf *c = kvs__conf_load("absent.yaml", NULL, 0);

    (void)state;
    assert_string_equal(conf_problems(c),
                        "absent.yaml: error: cannot be read: No such file or directory\n");
    assert_true(kvs__conf_unreadable(c));
    kvs__conf_free(c);
    c = kvs__conf_load("conf.d", NULL, 0);
    assert_string_equal(conf_problems(c), "conf.d: error: cannot be read: Is a directory\n");
    kvs__conf_free(c);
    conf_put("c.yaml", "a\0b", 3);
    c = kvs__conf_load("c.yaml", NULL, 0);
    assert_non_null(strstr(conf_problems(c), "has a NUL byte"));
    kvs__conf_free(c);
    assert_non_null(big);
    memset(big, ' ', KVS__CONF_FILE_SIZE_MAX + 1);
    conf_put("c.yaml", big, KVS__CONF_FILE_SIZE_MAX + 1);
    c = kvs__conf_load("c.yaml", NULL, 0);
    assert_non_null(strstr(conf_problems(c), "larger than 4 MiB"));
    kvs__conf_free(c);
    free(big);
}

static void test_conf__empty_file__is_an_empty_map(void **state)
{
    static const char *const EMPTY[] = {"", "\n\n", "# nothing\n", "---\n", "~\n"};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(EMPTY); i++) {
        struct kvs__conf *c = conf_of(EMPTY[i], NULL, 0);

        assert_int_equal(kvs__conf_errors(c), 0);
        assert_null(kvs__conf_root(c)->child);
        kvs__conf_free(c);
    }
}

static void test_conf__texts_in_quotes_and_blocks__keep_each_character(void **state)
{
    static const char *const TEXTS[][2] = {
        {"'it''s'", "it's"},
        {"'a '''' b, c'", "a '' b, c"},
        {"'''' # b", "'"},
        {"\"a \\\"b\\\"\n  c d\n\n  e f\"", "a \"b\" c d\ne f"},
        {"\"\\x41\\u00e9\\U0001f600\"", "A\xc3\xa9\xf0\x9f\x98\x80"},
        {">-\n  a b\n  c\n\n  d e\n", "a b c\nd e"},
        {"|\n  a\n\n   b\n", "a\n\n b\n"},
        {"|2-\n   a\n  b\n", " a\nb"},
        {"|+\n  a\n", "a\n\n"},
        {"\"\"", ""},
    };
    char text[200];

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(TEXTS); i++) {
        struct kvs__conf *c;

        (void)snprintf(text, sizeof text, "a: %s\nz: 1\n", TEXTS[i][0]);
        c = conf_of(text, NULL, 0);
        assert_string_equal(conf_problems(c), "");
        assert_string_equal(conf_text(c, "a"), TEXTS[i][1]);
        kvs__conf_free(c);
    }
}

/* ---- environment ----------------------------------------------------------------------------- */

static void test_conf__variables__are_replaced_with_their_value_or_default(void **state)
{
    static const char *const CASES[][2] = {
        {"${KVS_T_SET}", "seven"},
        {"a ${KVS_T_SET} b ${KVS_T_SET}", "a seven b seven"},
        {"${KVS_T_SET:-other}", "seven"},
        {"${KVS_T_UNSET:-other}", "other"},
        {"${KVS_T_UNSET:-}", ""},
        {"${KVS_T_EMPTY:-other}", "other"},
        {"${KVS_T_EMPTY}", ""},
        {"${KVS_T_UNSET:-a:-b}", "a:-b"},
        {"${KVS_T_UNSET:-${KVS_T_SET}}", "seven"},
        {"${KVS_T_SET:-${KVS_T_UNSET}}", "seven"},
        {"<${KVS_T_EMPTY:-a${KVS_T_UNSET:-b${KVS_T_NUMBER}c}d}>", "<ab64cd>"},
        {"${KVS_T_UNSET:-$${a}}", "${a}"},
        {"${KVS_T_UNSET:-{a}}", "{a}"},
        {"${KVS_T_NUMBER}MiB", "64MiB"},
        {"$${KVS_T_SET}", "${KVS_T_SET}"},
        {"$$${KVS_T_SET}", "$${KVS_T_SET}"},
        {"\\\\${KVS_T_UNSET}", "\\${KVS_T_UNSET}"},
        {"$KVS_T_SET", "$KVS_T_SET"},
        {"costs 3$", "costs 3$"},
        {"${KVS_T_NESTED}", "${KVS_T_SET}"}, /* variables in the value are not replaced again */
    };

    (void)state;
    (void)setenv("KVS_T_SET", "seven", 1);
    (void)setenv("KVS_T_EMPTY", "", 1);
    (void)setenv("KVS_T_NUMBER", "64", 1);
    (void)setenv("KVS_T_NESTED", "${KVS_T_SET}", 1);
    (void)unsetenv("KVS_T_UNSET");
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        char text[200];
        struct kvs__conf *c;

        (void)snprintf(text, sizeof text, "x: \"%s\"\n", CASES[i][0]);
        c = conf_of(text, NULL, 0);
        assert_int_equal(kvs__conf_errors(c), 0);
        assert_string_equal(conf_text(c, "x"), CASES[i][1]);
        kvs__conf_free(c);
    }
}

static void test_conf__variable_that_is_not_set_or_no_name__is_an_error_at_the_value(void **state)
{
    static const struct wrong WRONG[] = {
        {"x: a${KVS_T_UNSET}\n", "c.yaml:1:4: error: environment variable 'KVS_T_UNSET' is not "
                                 "set. Set it, or write ${KVS_T_UNSET:-default}\n"
                                 "  x: a${KVS_T_UNSET}\n     ^\n"},
        {"x: '${a-b}'\n", "c.yaml:1:5: error: '${..}' needs the name of an environment variable: "
                          "${NAME:-default}\n  x: '${a-b}'\n      ^\n"},
        {"x: '${}'\n", "c.yaml:1:5: error: '${..}' needs the name of an environment variable: "
                       "${NAME:-default}\n  x: '${}'\n      ^\n"},
        {"x: '${A'\n", "c.yaml:1:5: error: '${' without '}'. Write $${ for a literal ${\n"
                       "  x: '${A'\n      ^\n"},
    };

    (void)state;
    (void)unsetenv("KVS_T_UNSET");
    for (size_t i = 0; i < KVS_ARRAY_COUNT(WRONG); i++) {
        struct kvs__conf *c = conf_of(WRONG[i].text, NULL, 0);

        assert_string_equal(conf_problems(c), WRONG[i].said);
        assert_false(kvs__conf_unreadable(c)); /* the other errors are reported as well */
        kvs__conf_free(c);
    }
}

/* ---- merging --------------------------------------------------------------------------------- */

/* Files in conf.d are read in bytewise order. Maps are merged, even with a section that is empty
 * because all of its lines are comments. Any other value is replaced by that of the later file. */
static void test_conf__conf_d__is_merged_in_bytewise_order(void **state)
{
    struct kvs__conf *c;
    const struct kvs__node *list, *conflict;
    char origin[KVS__CONF_ORIGIN_SIZE];

    (void)state;
    conf_put("conf.d/10-a.yaml", "a: {x: 10a, y: 10a}\nl: [3]\nm: {deep: {er: 1}}\n",
             strlen("a: {x: 10a, y: 10a}\nl: [3]\nm: {deep: {er: 1}}\n"));
    conf_put("conf.d/9-b.yaml", "a: {x: 9b}\nm: word\n", strlen("a: {x: 9b}\nm: word\n"));
    conf_put("conf.d/B.yaml", "a: {z: B}\n", strlen("a: {z: B}\n"));
    conf_put("conf.d/C.yaml", "a:\n  # w: 1\n", strlen("a:\n  # w: 1\n")); /* changes nothing */
    conf_put("conf.d/ignored.yml", "a: {x: ignored}\n", strlen("a: {x: ignored}\n"));
    conf_put("conf.d/.hidden.yaml", "a: {x: hidden}\n", strlen("a: {x: hidden}\n"));
    c = conf_of("a: {x: main, w: main}\nl: [1, 2]\n", NULL, 0);
    assert_int_equal(kvs__conf_errors(c), 0);
    assert_string_equal(conf_text(c, "a.w"), "main");
    assert_string_equal(conf_text(c, "a.x"), "9b"); /* "10" sorts before "9" */
    assert_string_equal(conf_text(c, "a.y"), "10a");
    assert_string_equal(conf_text(c, "a.z"), "B");
    list = kvs__node_get(kvs__conf_root(c), "l");
    assert_int_equal(list->kind, KVS__NODE_LIST);
    assert_string_equal(list->child->text, "3");
    assert_null(list->child->next);
    conflict = kvs__node_get(kvs__conf_root(c), "m");
    assert_int_equal(conflict->kind, KVS__NODE_SCALAR);
    assert_string_equal(kvs__conf_origin(conflict, origin), "conf.d/9-b.yaml:2:4");
    kvs__conf_free(c);
    (void)unlink("conf.d/B.yaml");
    (void)unlink("conf.d/C.yaml");
    (void)unlink("conf.d/ignored.yml");
    (void)unlink("conf.d/.hidden.yaml");

    /* Errors of all files are reported together. */
    conf_put("conf.d/10-a.yaml", "a: [\n", strlen("a: [\n"));
    conf_put("conf.d/9-b.yaml", "a: {\n", strlen("a: {\n"));
    c = conf_of("a: {}\n", NULL, 0);
    assert_non_null(strstr(conf_problems(c), "conf.d/10-a.yaml:2:1: error"));
    assert_non_null(strstr(conf_problems(c), "conf.d/9-b.yaml:2:1: error"));
    assert_int_equal(kvs__conf_errors(c), 2);
    kvs__conf_free(c);
    (void)unlink("conf.d/10-a.yaml");
    (void)unlink("conf.d/9-b.yaml");

    /* A conf.d that exists but cannot be read is an error. */
    assert_int_equal(rmdir("conf.d"), 0);
    conf_put("conf.d", "", 0);
    c = conf_of("a: {}\n", NULL, 0);
    assert_string_equal(conf_problems(c), "conf.d: error: cannot be read: Not a directory\n");
    kvs__conf_free(c);
    (void)unlink("conf.d");
    assert_int_equal(mkdir("conf.d", 0700), 0);
}

static void test_conf__set__wins_over_files_and_the_last_one_over_others(void **state)
{
    static const char *const SETS[] = {
        "a.x=1",
        "a.x=2",
        "new.deep.key=v",
        "l=[p, q]",
        "s.t=now a map",
        "empty=",
        "a.y={z: 3}",
        "quoted=\"[::1]:0\"",
        "a.w=${KVS_T_SET}",
        "eq=a=b",
        "any=*:9200",
        "both=[*:9200/health, \"*:1\"]",
    };
    char origin[KVS__CONF_ORIGIN_SIZE];
    struct kvs__conf *c;

    (void)state;
    (void)setenv("KVS_T_SET", "seven", 1);
    c = conf_of("a: {x: 0, y: {q: 1}}\ns: word\n", SETS, KVS_ARRAY_COUNT(SETS));
    assert_string_equal(conf_problems(c), "");
    assert_string_equal(conf_text(c, "a.x"), "2");
    assert_string_equal(conf_text(c, "new.deep.key"), "v");
    assert_string_equal(conf_text(c, "s.t"), "now a map");
    assert_string_equal(conf_text(c, "empty"), "");
    assert_string_equal(conf_text(c, "a.y.z"), "3");
    assert_string_equal(conf_text(c, "a.y.q"), "1");
    assert_string_equal(conf_text(c, "quoted"), "[::1]:0");
    assert_string_equal(conf_text(c, "eq"), "a=b");
    assert_string_equal(conf_text(c, "any"), "*:9200");
    assert_string_equal(kvs__conf_opt_node(kvs__conf_root(c), "both")->child->text,
                        "*:9200/health");
    assert_string_equal(kvs__conf_origin(kvs__conf_opt_node(kvs__conf_root(c), "a.x"), origin),
                        "--set");
    assert_string_equal(kvs__conf_origin(kvs__conf_opt_node(kvs__conf_root(c), "a.w"), origin),
                        "--set (environment KVS_T_SET)");
    assert_string_equal(kvs__conf_origin(kvs__conf_opt_node(kvs__conf_root(c), "a.y.q"), origin),
                        "c.yaml:1:18");
    assert_string_equal(kvs__conf_origin(NULL, origin), "default");
    kvs__conf_free(c);
}

static void test_conf__set_that_is_none__is_refused(void **state)
{
    static const struct wrong WRONG[] = {
        {"a.b",
         "--set: error: expected --set path=value, as in node.data_dir=/srv/kvs\n  a.b\n  ^\n"},
        {"=v",
         "--set : error: expected --set path=value, as in node.data_dir=/srv/kvs\n  v\n  ^\n"},
        {".=v",
         "--set .: error: expected --set path=value, as in node.data_dir=/srv/kvs\n  v\n  ^\n"},
        {"a..b=v",
         "--set a..b: error: expected --set path=value, as in node.data_dir=/srv/kvs\n  v\n  ^\n"},
        {"a=[::1]:0", "--set a: error: a value that begins or ends with ':' inside {..} or [..] "
                      "must be in quotes. Put it in quotes to make it text: "
                      "'path=\"value\"'\n  [::1]:0\n   ^\n"},
        {"a={", "--set a: error: did not find expected node content while parsing a flow node. Put "
                "it in quotes to make it text: "
                "'path=\"value\"'\n"},
        {"a=1\n---\n2",
         "--set a: error: this is more than one value. Put it in quotes to make it text: "
         "'path=\"value\"'\n  2\n  ^\n"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(WRONG); i++) {
        struct kvs__conf *c = conf_of(NULL, &WRONG[i].text, 1);

        assert_string_equal(conf_problems(c), WRONG[i].said);
        assert_true(kvs__conf_unreadable(c));
        kvs__conf_free(c);
    }
}

/* Beyond the limit, problems are only counted. */
static void test_conf__more_errors_than_the_limit__are_counted(void **state)
{
    struct kvs__conf *c = conf_of("a: 1\n", NULL, 0);
    const char *said;

    (void)state;
    for (uint32_t i = 0; i < KVS__CONF_ERROR_MAX + 7; i++) {
        kvs__conf_error(c, kvs__conf_root(c)->child, 1, "a", "wrong %u", i);
    }
    said = conf_problems(c);
    assert_non_null(strstr(said, "a: wrong 0\n"));
    assert_non_null(strstr(said, "a: wrong 99\n"));
    assert_null(strstr(said, "a: wrong 100\n"));
    assert_non_null(strstr(said, "... and 7 more\n"));
    assert_int_equal(kvs__conf_errors(c), KVS__CONF_ERROR_MAX + 7);
    kvs__conf_free(c);
}

/* An application's document may also have sections for other programs. Whatever they contain, kvsd
 * does not read them. */
static void test_conf__served__other_programs_sections_are_not_read(void **state)
{
    static const char SERVED[] =
        "{\"version\":\"abc\",\"config\":{\"db\":{\"url\":\"${NO_SUCH_DB}/${db.name}\"},"
        "\"deep\":[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]],\"\":1,\"node\":{\"id\":\"a\"},\"nodes\":2},"
        "\"origins\":{\"db.url\":\"s.yaml:1:1\",\"node.id\":\"s.yaml:3:7\"}}";
    struct kvs__conf *c = kvs__conf_load_served(NULL, NULL, 0, SERVED);
    char origin[KVS__CONF_ORIGIN_SIZE];

    (void)state;
    assert_string_equal(conf_problems(c), "");
    assert_string_equal(conf_text(c, "node.id"), "a");
    assert_string_equal(kvs__conf_origin(kvs__conf_opt_node(kvs__conf_root(c), "node.id"), origin),
                        "s.yaml:3:7 (config server, abc)");
    assert_null(kvs__conf_root(c)->child->next);
    kvs__conf_free(c);
}

/* libyaml would refuse the first value, and Jansson would change or refuse the numbers. */
static void test_conf__served__values_keep_their_text(void **state)
{
    static const char SERVED[] =
        "{\"version\":\"abc\",\"config\":{\"node\":{\"a\":\"\x7f \xe2\x80\xa8 \\ud83d\\ude00\","
        "\"b\":1.10,\"c\":18446744073709551615,\"d\":true,\"e\":\"null\",\"f\":null}}}";
    struct kvs__conf *c = kvs__conf_load_served(NULL, NULL, 0, SERVED);

    (void)state;
    assert_string_equal(conf_problems(c), "");
    assert_string_equal(conf_text(c, "node.a"), "\x7f \xe2\x80\xa8 \xf0\x9f\x98\x80");
    assert_string_equal(conf_text(c, "node.b"), "1.10");
    assert_string_equal(conf_text(c, "node.c"), "18446744073709551615");
    assert_string_equal(conf_text(c, "node.d"), "true");
    assert_string_equal(conf_text(c, "node.e"), "null");
    assert_string_equal(conf_text(c, "node.f"), "(none)");
    kvs__conf_free(c);
    c = kvs__conf_load_served(NULL, NULL, 0, "{\"config\":{\"node\":{\"a\":1}");
    assert_non_null(strstr(conf_problems(c), "this is not JSON"));
    kvs__conf_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_conf__text_that_is_no_configuration__is_refused_with_place_and_caret),
        cmocka_unit_test(test_conf__nested_too_deeply__is_refused),
        cmocka_unit_test(test_conf__file_that_cannot_be_read__is_named),
        cmocka_unit_test(test_conf__empty_file__is_an_empty_map),
        cmocka_unit_test(test_conf__texts_in_quotes_and_blocks__keep_each_character),
        cmocka_unit_test(test_conf__variables__are_replaced_with_their_value_or_default),
        cmocka_unit_test(test_conf__variable_that_is_not_set_or_no_name__is_an_error_at_the_value),
        cmocka_unit_test(test_conf__conf_d__is_merged_in_bytewise_order),
        cmocka_unit_test(test_conf__set__wins_over_files_and_the_last_one_over_others),
        cmocka_unit_test(test_conf__set_that_is_none__is_refused),
        cmocka_unit_test(test_conf__more_errors_than_the_limit__are_counted),
        cmocka_unit_test(test_conf__served__other_programs_sections_are_not_read),
        cmocka_unit_test(test_conf__served__values_keep_their_text),
    };

    return cmocka_run_group_tests(tests, conf_world_setup, conf_world_teardown);
}
