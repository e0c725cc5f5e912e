/* SPDX-License-Identifier: MIT
 *
 * Documents of the config server: merging, placeholders and writing. */
#include "world.h"

/* ---- merging --------------------------------------------------------------------------------- */

/* Later documents win, maps are merged, and lists are replaced. A dotted key equals nested maps. */
static void test_merge__maps_lists_and_order__later_wins(void **state)
{
    struct tree tree;

    (void)state;
    assert_string_equal(LAID(DOOR_OWN, "a: {x: 1, y: 2}\nl: [1, 2]\nz: 3",
                             "z: 4\nnew: 5\na: {y: {deep: 1}}\nl: [3]"),
                        "{\"a\":{\"x\":1,\"y\":{\"deep\":1}},\"l\":[3],\"z\":4,\"new\":5}");
    assert_string_equal(LAID(DOOR_OWN, "a: {x: 1}\nl: [{b: 1, c: 2}]", "a: 1", "l[0].d: 5"),
                        "{\"a\":1,\"l\":[{\"d\":5}]}");
    assert_string_equal(LAID(DOOR_OWN, "a: 1\nb: [1]", "a: {b: 2}\nb: {}"),
                        "{\"a\":{\"b\":2},\"b\":{}}");
    assert_string_equal(LAID(DOOR_OWN, "m: {'[/x.y]': 1, 404: no, 0: a, 1: b}", "m: {}"),
                        "{\"m\":{\"/x.y\":1,\"404\":\"no\",\"0\":\"a\",\"1\":\"b\"}}");
    assert_string_equal(LAID(DOOR_OWN, "l: [1, 2, 3]", "l: []"), "{\"l\":[]}");
    assert_string_equal(LAID(DOOR_OWN, "'l[2]': x\n'[0]': y"),
                        "{\"l\":[null,null,\"x\"],\"0\":\"y\"}");
}

/* A name can have a value and also begin longer names, in either order and in any documents. */
static void test_merge__name_is_prefix__keeps_both(void **state)
{
    struct kvs_buf b;
    struct tree tree;

    (void)state;
    for (enum door door = DOOR_OWN; door <= DOOR_SPRING; door++) {
        assert_string_equal(LAID(door, "l: {a: 1, a.b: 2, a.b.c: 3, a.d.e: 4}"),
                            "{\"l\":{\"a\":1,\"a.b\":2,\"a.b.c\":3,\"a.d\":{\"e\":4}}}");
        assert_string_equal(LAID(door, "l: {a: {b: x}}", "!l.a=y", "l: {a: z}"),
                            "{\"l\":{\"a.b\":\"x\",\"a\":\"z\"}}");
        assert_string_equal(LAID(door, "!a=x", "a: {b: y}"), "{\"a\":\"x\",\"a.b\":\"y\"}");
        assert_string_equal(LAID(door, "!a[0]=x\na=y\nb[0]=x\nb[0].c=y"),
                            "{\"a.0\":\"x\",\"a\":\"y\",\"b\":[{\"\":\"x\",\"c\":\"y\"}]}");
        assert_string_equal(LAID(door, "a: [1]", "!a=x,y"), "{\"a\":\"x,y\"}");
        assert_string_equal(LAID(door, "a.b: 1\na:"), "{\"a\":{\"b\":1}}");
    }
    assert_string_equal(LAID(DOOR_OWN, "a.b: 1\na: 2", "a:"), "{\"a\":null}");
    assert_string_equal(LAID(DOOR_SPRING, "a: {b: 1}", "a: 2"), "{\"a.b\":1,\"a\":2}");
    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    value_yaml(&b, &tree.root, &arena);
    value_origins(&b, &tree.root);
    assert_string_equal(text_of(&b), "a.b: 1\na: 2\n{\"a.b\":\"a.yaml:1:8\",\"a\":\"a.yaml:1:4\"}");
}

/* For our own clients a key in quotes stays whole, yet the same name with dots is the same
 * value. */
static void test_merge__quoted_keys__stay_whole(void **state)
{
    struct tree tree;

    (void)state;
    assert_string_equal(LAID(DOOR_OWN, "'a.b': 1\na: {b: 2}\n'[::1]:80': {'^[a-z].*': [3]}"),
                        "{\"a.b\":1,\"a\":{\"b\":2},\"[::1]:80\":{\"^[a-z].*\":[3]}}");
    assert_string_equal(LAID(DOOR_SPRING, "'a.b': 1"), "{\"a\":{\"b\":1}}");
    assert_string_equal(LAID(DOOR_OWN, "m: {'a.b': {c: x}}", "!m.a.b.c=y"),
                        "{\"m\":{\"a.b\":{\"c\":\"y\"}}}");
    assert_string_equal(LAID(DOOR_OWN, "a.b: 1", "'a.b': 2"), "{\"a\":{\"b\":2},\"a.b\":2}");
}

static void test_merge__far_elements__are_refused(void **state)
{
    struct tree tree;
    const struct document *d = parse("a.yml", "'l[999999999]': x");

    (void)state;
    tree_init(&tree, DOOR_OWN, &arena);
    assert_int_equal(tree_put(&tree, d->root.child, 1, &problems), KVS_ECONFLICT);
    assert_non_null(strstr(problems.list[0].text, "far beyond the end of its list"));
    d = parse("a.yml", repeated("", "a.", 60, "b: 1"));
    assert_int_equal(tree_put(&tree, d->root.child, 1, &problems), KVS_ECONFLICT);
}

/* ---- placeholders ---------------------------------------------------------------------------- */

static const char *resolved(enum door door, const char *text)
{
    struct resolver r;
    struct tree tree;

    lay(&tree, door, (const char *const[]){text, NULL});
    r = tree_resolver(&tree, &problems);
    r.strict = door == DOOR_SPRING;
    return values_resolve(&r, &tree.root) == 0 ? json_of(&tree.root, door) : problems.list[0].text;
}

/* For our own clients, a placeholder that is the whole value keeps the type of what it refers to. A
 * placeholder without a value stays as written. */
static void test_placeholders__own_clients__keep_types(void **state)
{
    (void)state;
    assert_string_equal(resolved(DOOR_OWN, "n: 7\nt: '7'\na: ${n}\nb: ${t}\nc: x${n}${no:-y}\n"
                                           "d: $${n}\ne: ${f.g}\nf: {g: '${a}'}\nh: ${no:-true}\n"
                                           "i: ${no}\nj: ${PORT:8080}\nk: ${no:-${n}}"),
                        "{\"n\":7,\"t\":\"7\",\"a\":7,\"b\":\"7\",\"c\":\"x7y\",\"d\":\"${n}\","
                        "\"e\":7,\"f\":{\"g\":7},\"h\":true,\"i\":\"${no}\",\"j\":8080,\"k\":7}");
    assert_string_equal(resolved(DOOR_OWN, "a: ${a}\nb: x${c}\nc: ${b}\nd: ${m}\nm: {x: 1}\ne: ${"),
                        "{\"a\":\"${a}\",\"b\":\"x${b}\",\"c\":\"${b}\",\"d\":\"${m}\","
                        "\"m\":{\"x\":1},\"e\":\"${\"}");
    assert_string_equal(resolved(DOOR_OWN, "a: 1\na.b: 2\n'a.c': 3\nd: ${a}${a.b}${a.c}"),
                        "{\"a\":1,\"a.b\":2,\"a.c\":3,\"d\":\"123\"}");
}

static void test_placeholders__spring_clients__get_text(void **state)
{
    (void)state;
    assert_string_equal(
        resolved(DOOR_SPRING, "n: 7\na: ${n}\nb: ${x:}\nc: ${x:${y:z}}\nd: \\${n}\ne: $${n}\n"
                              "f: ${x:-y}\ng: ${x}\nk: n\nh: ${${k}}\ni: ${x:a:b}\nl: ''\nm: ${l}"),
        "{\"n\":7,\"a\":\"7\",\"b\":\"\",\"c\":\"z\",\"d\":\"${n}\",\"e\":\"$7\",\"f\":\"-y\","
        "\"g\":\"${x}\",\"k\":\"n\",\"h\":\"7\",\"i\":\"a:b\",\"l\":\"\",\"m\":\"\"}");
    assert_non_null(strstr(resolved(DOOR_SPRING, "a: ${b}\nb: ${a}"), "refers back to itself"));
}

/* Values that grow without end are refused. */
static void test_placeholders__growth__is_refused(void **state)
{
    struct kvs_buf b;

    (void)state;
    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    kvs_buf_append_str(&b, "v0: 0123456789\n");
    for (int i = 1; i < 30; i++) { /* 10 GiB */
        kvs_buf_printf(&b, "v%d: ${v%d}${v%d}\n", i, i - 1, i - 1);
    }
    assert_non_null(strstr(resolved(DOOR_OWN, text_of(&b)), "becomes too long"));
    memset(&problems, 0, sizeof problems);
    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    kvs_buf_append_str(&b, repeated("v: ", "0123456789", 6000, ""));
    for (int i = 0; i < 300; i++) { /* each is small enough, but together they have 18 MB */
        kvs_buf_printf(&b, "\nv%d: ${v}", i);
    }
    assert_non_null(strstr(resolved(DOOR_OWN, text_of(&b)), "longer than 16 MiB"));
    memset(&problems, 0, sizeof problems);
    assert_non_null(
        strstr(resolved(DOOR_OWN, repeated("v: ", "${", 200000, "")), "without a closing"));
    memset(&problems, 0, sizeof problems);
    /* A long text is accepted if it does not grow. */
    assert_null(strstr(resolved(DOOR_OWN, repeated("v: ", "it is $5, ", 10000, "end")), "long"));
}

/* ---- writing --------------------------------------------------------------------------------- */

/* A reader of YAML 1.1 gets the same values again. */
static void test_yaml__written__looks_as_in_spring(void **state)
{
    static const char WORDS[] = "one two three four five six seven eight nine ten eleven twelve "
                                "thirteen fourteen";
    struct kvs_buf b;
    struct tree tree;
    char text[1000];

    (void)state;
    (void)snprintf(text, sizeof text,
                   "a: '1'\nb: 'yes'\nc: ''\nd: 1.0\ne: {f: [1, {g: 2, h: [x]}], i: {}}\n"
                   "j: \"a\\nb\\n\"\nk: \"a\\n\\n b\"\nl: 'it''s: so'\nm: \"\\t\"\nn: ' x'\n"
                   "o: '2031-04-05'\np: '#'\nq: a#b\nr: %s\ns: '%s: x'\n'null': ~\n"
                   "t: \"%s\\t\\tx \\ty\"\nu: \"\\N\\L\\P\\uffff\"",
                   WORDS, WORDS, WORDS);
    lay(&tree, DOOR_SPRING, (const char *const[]){text, NULL});
    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    value_yaml(&b, &tree.root, &arena);
    assert_string_equal(
        text_of(&b), "a: '1'\nb: 'yes'\nc: ''\nd: 1.0\ne:\n  f:\n  - 1\n  - g: 2\n    h:\n"
                     "    - x\n  i: ''\nj: |\n  a\n  b\nk: |-\n  a\n\n   b\nl: 'it''s: so'\n"
                     "m: \"\\t\"\nn: ' x'\no: '2031-04-05'\np: '#'\nq: a#b\n"
                     "r: one two three four five six seven eight nine ten eleven twelve thirteen "
                     "fourteen\n"
                     "s: 'one two three four five six seven eight nine ten eleven twelve thirteen "
                     "fourteen:\n  x'\n'null': ''\n"
                     "t: \"one two three four five six seven eight nine ten eleven twelve thirteen "
                     "fourteen\\t\\\n  \\tx \\ty\"\nu: \"\\x85\\u2028\\u2029\\uffff\"\n");
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        CASE(test_merge__maps_lists_and_order__later_wins),
        CASE(test_merge__name_is_prefix__keeps_both),
        CASE(test_merge__quoted_keys__stay_whole),
        CASE(test_merge__far_elements__are_refused),
        CASE(test_placeholders__own_clients__keep_types),
        CASE(test_placeholders__spring_clients__get_text),
        CASE(test_placeholders__growth__is_refused),
        CASE(test_yaml__written__looks_as_in_spring),
    };

    return cmocka_run_group_tests(cases, NULL, NULL);
}
