/* SPDX-License-Identifier: MIT
 *
 * Documents of the config server: the meaning of plain words, flattening and limits. What
 * clients of Spring Cloud Config should get was taken from its answers. */
#include "world.h"

/* The values of all documents as clients of Spring get them: "a=1 b[0]=x | c=2". */
static const char *flat(const char *path, const char *text)
{
    struct kvs_buf b;

    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    for (const struct document *d = parse(path, text); d != NULL; d = d->next) {
        for (const struct value *v = d->root.child; v != NULL; v = v->next) {
            struct value settled = *v;

            value_settle(&settled, DOOR_SPRING, &arena);
            kvs_buf_append(&b, v->key.ptr, v->key.len);
            kvs_buf_append_str(&b, "=");
            value_json(&b, &settled, DOOR_SPRING);
            kvs_buf_append_str(&b, v->next != NULL ? " " : d->next != NULL ? " | " : "");
        }
    }
    if (problems.count > 0) {
        char line[400];

        kvs_buf_clear(&b);
        kvs_buf_append_str(&b, config_problem_text(&problems.list[0], line, sizeof line));
        memset(&problems, 0, sizeof problems);
    }
    return text_of(&b);
}

struct row {
    const char *text, *expected;
};

static void check_rows(const char *path, const struct row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        assert_string_equal(flat(path, rows[i].text), rows[i].expected);
    }
}

/* ---- words ----------------------------------------------------------------------------------- */

/* For our own clients, a plain word that is a JSON value has the type of that value. All other
 * words are text. */
static void test_words__own_clients__get_what_json_says(void **state)
{
    struct tree tree;

    (void)state;
    assert_string_equal(
        LAID(DOOR_OWN,
             "a: [0, -1.5e3, 007, 0x1F, +1, 1., .5, 1e, '2', True, FALSE, ~, null, '', yes]"),
        "{\"a\":[0,-1.5e3,\"007\",\"0x1F\",\"+1\",\"1.\",\".5\",\"1e\",\"2\",true,false,null,"
        "null,\"\",\"yes\"]}");
    assert_string_equal(LAID(DOOR_OWN, "a:\nb: {}\nc: []\nno: 1\n7: 2"),
                        "{\"a\":null,\"b\":{},\"c\":[],\"no\":1,\"7\":2}");
}

/* Clients of Spring get them with the types of YAML 1.1, and numbers in the form that Java prints.
 */
static void test_words__spring_clients__get_what_yaml_1_1_says(void **state)
{
    static const struct row ROWS[] = {
        {"a: [true, yes, on, Yes, YES]", "a[0]=true a[1]=true a[2]=true a[3]=true a[4]=true"},
        {"a: [false, no, off]", "a[0]=false a[1]=false a[2]=false"},
        {"a: [y, n, tRuE, 'yes']", "a[0]=\"y\" a[1]=\"n\" a[2]=\"tRuE\" a[3]=\"yes\""},
        {"a: [0755, 0xFF, 0b110, 1_000, +7, -0x10, 0, -0, 00]",
         "a[0]=493 a[1]=255 a[2]=6 a[3]=1000 a[4]=7 a[5]=-16 a[6]=0 a[7]=0 a[8]=0"},
        {"a: [0089, 0o17, 1.2.3, 45s, 1e, ., +]",
         "a[0]=\"0089\" a[1]=\"0o17\" a[2]=\"1.2.3\" a[3]=\"45s\" a[4]=\"1e\" a[5]=\".\" "
         "a[6]=\"+\""},
        {"a: [2:30, '2:30', 1:30:00, 2:75, 02:30]",
         "a[0]=150 a[1]=\"2:30\" a[2]=5400 a[3]=\"2:75\" a[4]=\"02:30\""},
        {"a: [1.50, 6e2, .5, 5., 0.00005, 10000000.0, 1234567.8, 0.001, -2.5, 0.0, -0.0]",
         "a[0]=1.5 a[1]=600.0 a[2]=0.5 a[3]=5.0 a[4]=5.0E-5 a[5]=1.0E7 a[6]=1234567.8 a[7]=0.001 "
         "a[8]=-2.5 a[9]=0.0 a[10]=-0.0"},
        {"a: [1.7976931348623157e308, 1e999, 123456789012345678901234567890, 0xFFFFFFFFFFFFFFFFFF]",
         "a[0]=1.7976931348623157E308 a[1]=\"Infinity\" a[2]=123456789012345678901234567890 "
         "a[3]=4722366482869645213695"},
        {"a: [.inf, -.inf, .nan]", "a[0]=\"Infinity\" a[1]=\"-Infinity\" a[2]=\"NaN\""},
        {"a: [2031-04-05, 2031-04-05T06:07:08Z]",
         "a[0]=\"2031-04-05\" a[1]=\"2031-04-05T06:07:08Z\""},
        {"a: !!str 1\nb: !!int '2'\nc: !!bool yes", "a=\"1\" b=2 c=true"},
    };

    (void)state;
    check_rows("a.yml", ROWS, KVS_ARRAY_COUNT(ROWS));
}

/* ---- YAML ------------------------------------------------------------------------------------ */

static void test_yaml__maps_and_lists__become_flat(void **state)
{
    static const struct row ROWS[] = {
        {"a: {b: 1}\nc.d: 2", "a.b=1 c.d=2"},
        {"a.b: 1\na: {b: 2}\na.c: 3", "a.b=2 a.c=3"},
        {"a: [x, {b: 1}, [y]]", "a[0]=\"x\" a[1].b=1 a[2][0]=\"y\""},
        {"a:\nb: ~\nc: null\nd: ''\ne: {}\nf: []\ng: [~, {}]",
         "a=\"\" b=\"\" c=\"\" d=\"\" e=\"\" f=\"\" g[0]=\"\" g[1]=\"\""},
        {"m: {'[/x.y]': 1, /x/**: 2, 'two words': 3}", "m[/x.y]=1 m./x/**=2 m.two words=3"},
        {"7: a\ntrue: b\nm: {7: c, off: d, '8': e}",
         "[7]=\"a\" [true]=\"b\" m[7]=\"c\" m[false]=\"d\" m.8=\"e\""},
        {"- a\n- b: 1", "document[0]=\"a\" document[1].b=1"},
        {"just words", "document=\"just words\""},
        {"\xef\xbb\xbf"
         "a: 1\r\nb:\r\n  c: 2\r\n",
         "a=1 b.c=2"},
        {"a: 1\n---\n# nothing\n---\nb: 2\n---\n", "a=1 | b=2"},
        {"a: '''it''''s'''\nb: 'a \n  ''''\n\n c'\n'x''''y': 1",
         "a=\"'it''s'\" b=\"a ''\\nc\" x''y=1"},
        {"", ""},
        {"{}", ""},
    };

    (void)state;
    check_rows("a.yml", ROWS, KVS_ARRAY_COUNT(ROWS));
}

/* A map's own keys win over merged ones, which are replaced as a whole. Of several merged maps the
 * first one wins. */
static void test_yaml__anchors__are_expanded(void **state)
{
    static const struct row ROWS[] = {
        {"x: &x {a: 1, m: {p: 1, q: 2}}\ny: {<<: *x, m: {q: 3}}\nz: *x",
         "x.a=1 x.m.p=1 x.m.q=2 y.a=1 y.m.q=3 z.a=1 z.m.p=1 z.m.q=2"},
        {"x: &x {a: 1}\ny: &y {a: 2, b: 2}\nz: {<<: [*x, *y], c: 3}",
         "x.a=1 y.a=2 y.b=2 z.a=1 z.b=2 z.c=3"},
        {"x: &x {a: 1}\ny: &y {<<: *x, b: 2}\nz: {<<: *y}", "x.a=1 y.a=1 y.b=2 z.a=1 z.b=2"},
        {"x: &x {a: 1}\ny: &y {<<: *x}\nw: &w {a: 2}\nz: {<<: [*y, *w]}",
         "x.a=1 y.a=1 w.a=2 z.a=1"},
        {"a: &x 1\nb: *x\nc: &x 2\nd: *x", "a=1 b=1 c=2 d=2"},
        {"a: *no", "a.yml:1:4: this alias (*name) has no anchor (&name) above it"},
        {"a: {<<: 1}", "a.yml:1:9: '<<' takes a map, or a list of maps: '<<: *name'"},
    };

    (void)state;
    check_rows("a.yml", ROWS, KVS_ARRAY_COUNT(ROWS));
}

/* Spring's parser accepts more than YAML allows. */
static void test_yaml__what_snakeyaml_reads__is_read(void **state)
{
    static const struct row ROWS[] = {
        {"a:\n  b: [\nx,\n  ]\n  c: {\n  d: 1\n  }", "a.b[0]=\"x\" a.c.d=1"},
        {"a:\n- x\n- # none\n\n-\n  b: 1\n-\nc: 2", "a[0]=\"x\" a[1]=\"\" a[2].b=1 a[3]=\"\" c=2"},
        {"a:\n  b: 'x\ny\n\tz'", "a.b=\"x y z\""},
        {"a: \"x\"#c\nb: [x,#c\n y]#c\nc: |\n  'x'#\nd: x\n  \"y\"#z",
         "a=\"x\" b[0]=\"x\" b[1]=\"y\" c=\"'x'#\\n\" d=\"x \\\"y\\\"#z\""},
        {"a: [-, -1]", "a[0]=\"-\" a[1]=-1"},
        {"a: &x k\n*x: 2", "a=\"k\" k=2"},
        {"a: [1]\n%YAML 1.1\n---\nb: 1", "a[0]=1 | b=1"},
        {"a: |\r  x\r\r  y\rb: 1\r", "a=\"x\\n\\ny\\n\" b=1"},
        {"a: !!set {x, y}\nb: !!omap [c: 1]\nd: !!binary |\n  aG\n  k=\ne: ! 1\nf: {'': 1}",
         "a[0]=\"x\" a[1]=\"y\" b.c=1 d=\"aGk=\" e=1 f.=1"},
    };

    (void)state;
    check_rows("a.yml", ROWS, KVS_ARRAY_COUNT(ROWS));
}

/* Each error gives its place and what to do. */
static void test_yaml__broken__says_where(void **state)
{
    static const struct row ROWS[] = {
        {"a: 1\nb: [1\n", "a.yml:3:1: did not find expected ',' or ']' while parsing a flow "
                          "sequence that begins in line 2"},
        {"a: 1\na: 2\n", "a.yml:2:1: duplicate key"},
        {"b: {y: 1, x: 1,\n x: 2}", "a.yml:2:2: duplicate key"},
        {"a: !x 1\n", "a.yml:1:4: this tag (!name) is not supported"},
        {"a: {x: ${y}}", "a.yml:1:9: a value with ${..} inside {..} or [..] must be in quotes"},
        {"a:\xc2\xa0x\nb: 1", "a.yml:1:3: a no-break space (U+00A0): type a normal space"},
        {"é: &x:y 1",
         "a.yml:1:4: the name of an anchor can only have letters, digits, '-' and '_'"},
        {"a: [?x]",
         "a.yml:1:5: a value that begins with '?' inside {..} or [..] must be in quotes"},
        {"a: {?x: 1}",
         "a.yml:1:5: a value that begins with '?' inside {..} or [..] must be in quotes"},
        {"# c\xe2\x80\xa8z: 1", "a.yml:1:4: this is an invisible line break: remove it, or write "
                                "\"\\u2028\" in double quotes"},
        {"a: \"x\xc2\x85y\"", "a.yml:1:6: this is an invisible line break: remove it, or write "
                              "\"\\u0085\" in double quotes"},
        {"a: \xff", "a.yml: line 1 is in another encoding, such as Latin-1: save it as UTF-8"},
        {"\xff\xfe", "a.yml: this is UTF-16 text: save it as UTF-8"},
        {"? {a: 1}\n: 2", "a.yml:1:3: a key must be a scalar"},
        {"? [a]\n: 2", "a.yml:1:3: a key must be a scalar"},
    };

    (void)state;
    check_rows("a.yml", ROWS, KVS_ARRAY_COUNT(ROWS));
    for (const char *const *t = (const char *const[]){"a: @x", "a: %x", "a: `x", "a:\n\t- 1", NULL};
         *t != NULL; t++) {
        assert_non_null(strstr(flat("a.yml", *t), "a.yml:"));
    }
}

static void test_yaml__places__are_those_of_values(void **state)
{
    static const struct {
        const char *text;
        uint32_t line, column;
    } ROWS[] = {{"a: 1", 1, 4},        {"a:   'x'", 1, 6},  {"a: \"x\"", 1, 4},
                {"a: |\n  x\n", 1, 4}, {"a:\n  - x", 2, 5}, {"b|c: >- # |\n  x", 1, 6},
                {"a: {b: 1}\n", 1, 8}, {"\n\na:\n", 3, 3},  {"x: &x 1\ny: 2", 1, 4}};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(ROWS); i++) {
        const struct document *d = parse("a.yml", ROWS[i].text);

        assert_non_null(d);
        assert_int_equal(d->root.child->line, ROWS[i].line);
        assert_int_equal(d->root.child->column, ROWS[i].column);
    }
}

/* ---- limits ---------------------------------------------------------------------------------- */

/* Documents that would take minutes or all memory are refused immediately. Otherwise this test
 * would not end in time. */
static void test_yaml__limits__are_named(void **state)
{
    struct kvs_buf b;
    const char *text;

    (void)state;
    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    for (int i = 0; i < 40000; i++) {
        kvs_buf_printf(&b, "k%05d: {a: %d}\n", i, i);
    }
    text = text_of(&b);
    assert_non_null(parse("a.yml", text)); /* real documents can be as large */
    kvs_buf_init(&b, kvs_mock_host(mock), &config_memory);
    kvs_buf_append_str(&b, text);
    kvs_buf_append_str(&b, "x: [");
    for (int i = 0; i < 40000; i++) {
        kvs_buf_append_str(&b, "1, ");
    }
    kvs_buf_append_str(&b, "]\n");
    assert_non_null(strstr(flat("a.yml", text_of(&b)), "a.yml:40001:"));
    assert_non_null(strstr(flat("a.yml", repeated("a: ", "[", 60, "")), "a.yml:"));
    assert_non_null(strstr(flat("a.yml", repeated("a: ", "[", 51, repeated("", "]", 51, ""))),
                           "nested more than 50 levels deep"));
    assert_non_null(strstr(flat("a.yml", repeated("a: ", "[", 100000, "")), "a.yml:"));
    assert_non_null(strstr(flat("a.yml", repeated("? ", "x", 3000, "\n: 1")), "longer than 2048"));
    assert_non_null(
        strstr(flat("a.yml", repeated("", "a: 1\n---\n", 1001, "")), "more than 1000 documents"));
    text = "a: &a [1,1,1,1,1,1,1,1,1]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a]\n"
           "c: &c [*b,*b,*b,*b,*b,*b,*b,*b,*b]\nd: &d [*c,*c,*c,*c,*c,*c,*c,*c,*c]\n"
           "e: &e [*d,*d,*d,*d,*d,*d,*d,*d,*d]\nf: [*e,*e,*e,*e,*e,*e,*e,*e,*e]\n";
    assert_non_null(strstr(flat("a.yml", text), "100000 values"));
    assert_non_null(strstr(flat("a.yml", "a: &a [*a]"), "a.yml:1"));
}

/* Whatever is expanded counts, and a long line is read in linear time. */
static void test_files__expansion__is_bounded(void **state)
{
    const char *large = repeated("t: &t ", "0123456789", 10000, "\nl:\n"), *merges = "m0: &m0 {}\n";

    (void)state;
    for (int i = 0; i < 14; i++) {
        merges = kvs_arena_printf(&arena, "%sm%d: &m%d {<<: [%s]}\n", merges, i + 1, i + 1,
                                  repeated("", kvs_arena_printf(&arena, "*m%d, ", i), 8, ""));
    }
    assert_non_null(strstr(flat("a.yml", merges), "100000 values"));
    assert_non_null(strstr(flat("a.yml", repeated(large, "- *t\n", 3000, "")), "16 MiB larger"));
    assert_non_null(
        strstr(flat("a.yml", repeated(large, "- *t : 1\n", 2, "")), "longer than 2048"));
    assert_non_null(strstr(flat("a.yml", repeated("[", "1,", 300000, "]")), "100000 values"));
    assert_non_null(
        strstr(flat("a.yml", repeated("a: x\n \"\nb: ", "[", 300000, "")), "50 levels"));
    assert_non_null(strstr(flat("a.yml", repeated("", "%TAG ! x\n", 3000, "")), "directives"));
    assert_non_null(
        strstr(flat("a.properties", repeated("a[]=", ",", 100001, "")), "100000 values"));
    assert_non_null(parse("a.yml", repeated("a: [", "'a long line', ", 50000, "]")));
    assert_non_null(
        parse("a.yml", repeated("a: |\n  ", "[", 1000, repeated("\nb: x\n  ", "[", 1000, ""))));
}

/* ---- properties ------------------------------------------------------------------------------ */

static void test_properties__keys_and_values__are_read_as_in_spring(void **state)
{
    static const struct row ROWS[] = {
        {"a=1\nb:2\nc 3\nd  =  4\n  e = 5\nf\ng=\nb=6",
         "a=\"1\" b=\"6\" c=\"3\" d=\"4\" e=\"5\" f=\"\" g=\"\""},
        {"# x\n! y\n  # z\na=b # c  \nq=\"q\"", "a=\"b # c  \" q=\"\\\"q\\\"\""},
        {"a=1\rb=2\r\nc=3", "a=\"1\" b=\"2\" c=\"3\""},
        {"a=x\\\n   y\\\n#z\nb=1", "a=\"xy#z\" b=\"1\""},
        {"a\\ b\\=c=1\nd=C:\\oven\\t\\u00fc\\\\", "a b=c=\"1\" d=\"C:oven\\t\xc3\xbc\\\\\""},
        {"a=\\ud83d\\ude00 \\ud83d", "a=\"\xf0\x9f\x98\x80 ?\""},
        {"a=\xfc\xc3\xbc", "a=\"\xc3\xbc\xc3\x83\xc2\xbc\""},
        {"\xef\xbb\xbf"
         "a=1",
         "\xc3\xaf\xc2\xbb\xc2\xbf"
         "a=\"1\""},
        {"a[0]=x\na[1]=y\ns[]=a, b,c", "a[0]=\"x\" a[1]=\"y\" s[0]=\"a\" s[1]=\"b\" s[2]=\"c\""},
        {"a=\\u00g0", "a.properties:1:3: '\\u' needs 4 hexadecimal digits. Write '\\\\u' for a "
                      "backslash"},
    };

    (void)state;
    check_rows("a.properties", ROWS, KVS_ARRAY_COUNT(ROWS));
}

static void test_properties__own_clients__get_utf8(void **state)
{
    struct tree tree;

    (void)state;
    assert_string_equal(LAID(DOOR_OWN,
                             "!\xef\xbb\xbf"
                             "a=\xc3\xa9",
                             "!b=\xe9"),
                        "{\"a\":\"\xc3\xa9\",\"b\":\"\xc3\xa9\"}");
    assert_int_equal(parse_for(DOOR_OWN, "a.properties", "#\xc3\xa9\na=\xc3\xa9")->garbled_line, 2);
    assert_int_equal(parse_for(DOOR_OWN, "a.properties", "a=\\u00e9")->garbled_line, 0);
}

static void test_properties__documents__are_parted_by_a_remark(void **state)
{
    static const struct row ROWS[] = {
        {"a=1\n#---\nb=2\n!---  \nc=3", "a=\"1\" | b=\"2\" | c=\"3\""},
        {"a=1\n #---\nb=2\n#--- x\nc=3", "a=\"1\" b=\"2\" c=\"3\""},
        {"a=1\n# x\n#---\nb=2\n! x\n#---\nc=3", "a=\"1\" b=\"2\" | c=\"3\""},
        {"a=1\n#---\n# x\nb=2", "a=\"1\" b=\"2\""},
        {"#---\na=1\n#---\n", "a=\"1\""},
    };

    (void)state;
    check_rows("a.properties", ROWS, KVS_ARRAY_COUNT(ROWS));
}

/* ---- conditions ------------------------------------------------------------------------------ */

static void test_conditions__profiles__choose_documents(void **state)
{
    static const struct {
        const char *condition;
        int fits; /* whether it applies to prod and eu */
    } ROWS[] = {
        {"spring.config.activate.on-profile: prod", 1},
        {"spring.config.activate.onProfile: prod", 1},
        {"spring.config.activate.on-profile: test", 0},
        {"spring.config.activate.on-profile: '!test'", 1},
        {"spring.config.activate.on-profile: prod & eu", 1},
        {"spring.config.activate.on-profile: prod & us", 0},
        {"spring.config.activate.on-profile: us | eu", 1},
        {"spring.config.activate.on-profile: (us | eu) & !test", 1},
        {"spring.config.activate.on-profile: [us, eu]", 1},
        {"spring.config.activate.on-profile: us, eu", 1},
        {"spring: {profiles: '!prod'}", 0},
        {"spring: {profiles: 'test,eu'}", 1},
        {"spring: {profiles: {active: test}}", 1},
        {"spring.config.activate.on-cloud-platform: kubernetes", 0},
    };
    static const char *const ASKED[] = {"prod", "eu"};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(ROWS); i++) {
        const struct document *d = parse("a.yml", ROWS[i].condition);

        assert_non_null(d);
        assert_int_equal(document_applies(d, ASKED, 2, &problems), ROWS[i].fits);
    }
    for (const char *const *c = (const char *const[]){"a & b | c", "a &", "(a", "!", "a b", NULL};
         *c != NULL; c++) {
        char text[80];

        (void)snprintf(text, sizeof text, "spring.config.activate.on-profile: '%s'", *c);
        assert_non_null(strstr(flat("a.yml", text), "a.yml:1:36: "));
    }
}

/* ---- dates and problems ---------------------------------------------------------------------- */

/* Readers of YAML 1.1 take these words for dates. */
static void test_words__dates__are_known(void **state)
{
    static const char *const DATES[] = {
        "2031-04-05",          "2031-04-05T06:07:08Z",      "2031-4-5 6:07:08.5 +1:30",
        "2031-04-05t06:07:08", "2031-04-05   06:07:08 -03", NULL};
    static const char *const NONE[] = {"2031-4-5",
                                       "2031-04-05x",
                                       "2031-04-05 ",
                                       "2031-04-05T06:07",
                                       "20310-04-05",
                                       "2031-04",
                                       "2031-04-05 x",
                                       "2031-04-05T6:7:8",
                                       "",
                                       NULL};

    (void)state;
    for (const char *const *d = DATES; *d != NULL; d++) {
        assert_true(value_is_date(kvs_slice_str(*d)));
    }
    for (const char *const *d = NONE; *d != NULL; d++) {
        assert_false(value_is_date(kvs_slice_str(*d)));
    }
}

/* A file that could not be read because memory ran out is not reported as invalid: its last valid
 * version would be served until the next commit. */
static void test_parse__out_of_memory__is_no_problem_of_the_file(void **state)
{
    static const char *const FILES[][2] = {
        {"a.yaml", "a: &x {b: 1, 7: [2, three]}\nc: {<<: *x}\n---\nd: 1\n"},
        {"a.properties", "a=1\nb[]=2,3\n#---\nc=4\n"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(FILES); i++) {
        int fired = 1;

        for (uint64_t n = 1; fired; n++) {
            struct document *d;

            kvs_arena_fini(&arena);
            memset(&problems, 0, sizeof problems);
            kvs_mock_fail_alloc(mock, n, 1);
            d = parse(FILES[i][0], FILES[i][1]);
            fired = kvs_mock_fault_fired(mock);
            kvs_mock_fail_alloc(mock, 0, 0);
            assert_int_equal(problems.count, 0);
            assert_int_equal(d == NULL, fired);
            assert_int_equal(problems.no_memory, fired);
        }
    }
    memset(&problems, 0, sizeof problems);
}

/* Errors are sent as JSON, so they must be valid UTF-8 whatever the name of the file. */
static void test_problem__names_of_any_bytes__are_utf8(void **state)
{
    char name[300] = "", twice[] = "\xc3\xa9";

    (void)state;
    for (size_t i = 0; i + 2 < sizeof name; i += 2) {
        memcpy(name + i, twice, 3);
    }
    config_problem_add(&problems, name, 1, 1, "'%s'", name);
    config_problem_add(&problems, "\xff.yaml", 1, 1, "wrong");
    assert_int_equal(strlen(problems.list[0].path), 126);
    assert_int_equal(strlen(problems.list[0].text), 199);
    assert_true(kvs_utf8_valid(kvs_slice_str(problems.list[0].path)));
    assert_true(kvs_utf8_valid(kvs_slice_str(problems.list[0].text)));
    assert_string_equal(problems.list[1].path, "?.yaml");
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        CASE(test_words__own_clients__get_what_json_says),
        CASE(test_words__spring_clients__get_what_yaml_1_1_says),
        CASE(test_yaml__maps_and_lists__become_flat),
        CASE(test_yaml__anchors__are_expanded),
        CASE(test_yaml__what_snakeyaml_reads__is_read),
        CASE(test_yaml__broken__says_where),
        CASE(test_yaml__places__are_those_of_values),
        CASE(test_yaml__limits__are_named),
        CASE(test_files__expansion__is_bounded),
        CASE(test_properties__keys_and_values__are_read_as_in_spring),
        CASE(test_properties__own_clients__get_utf8),
        CASE(test_properties__documents__are_parted_by_a_remark),
        CASE(test_conditions__profiles__choose_documents),
        CASE(test_words__dates__are_known),
        CASE(test_parse__out_of_memory__is_no_problem_of_the_file),
        CASE(test_problem__names_of_any_bytes__are_utf8),
    };

    return cmocka_run_group_tests(cases, NULL, NULL);
}
