# SPDX-License-Identifier: MIT
"""What each kind of query finds. Keys are letters, and so a result is a word."""
import json
import math
import os
import re
import shutil
import struct
import subprocess
from typing import Any

import pytest
from searching import cluster_of, keys, must, refused, search


def test_words(r):
    must(r, "FT.CREATE i SCHEMA t TEXT INDEXEMPTY u TEXT NOSTEM x TEXT NOINDEX")
    r("HSET", "a", "t", "The quick foxes were running", "u", "Straße walks")
    r("HSET", "b", "t", "runs: fox, very quick", "x", "hidden")
    r("HSET", "c", "t", "", "u", r"e\-mail running")
    cases = {
        "fox": "ab",
        "RUN": "ab",
        "running": "abc",
        "walk": "",
        "STRAßE": "a",
        "STRASSE": "",
        r"e\-mail": "c",
        "the": "",
        "the fox -very": "a",
        '"quick foxes"': "a",
        '"the quick fox"': "",
        "qui*": "ab",
        "*xes | *ery*": "ab",
        "w'f?x'": "b",
        "@u:running | very": "bc",
        "@t|u:(running walks)": "a",
        "fox ~hidden": "ab",
        "hidden | @x:hidden": "",
        '@t:""': "c",
        "(fox quick)=>{$slop: 0}": "a",
        "(fox quick)=>{$inorder: true}": "b",
    }
    assert {query: keys(r, query) for query in cases} == cases
    assert keys(r, "fox", "VERBATIM") == "b"
    assert keys(r, "running", "INFIELDS", 1, "u") == "c"
    assert keys(r, "fox", "INKEYS", 2, "b", "c") == "b"
    first = {"@t:very running": "b", "-fox very": "ac", "@u:mail|walks": "a"}
    assert {query: keys(r, query, "DIALECT", 1) for query in first} == first


def test_spellings_of_words(r):
    must(r, "FT.CREATE i SCHEMA t TEXT u TEXT k TAG")
    r("HSET", "a", "t", "covid-19 vaccines 3.14", "u", "short", "k", "x")
    r("HSET", "b", "t", "covid cases ads", "k", "y")
    r("HSET", "c", "t", r"covid \-19 3\.14 long\ walks", "u", "cases", "k", "x")
    cases = {
        "covid-19": "c",
        "-19": "c",
        "covid -(19)": "bc",
        '"covid-19"': "a",
        "3.14": "c",
        "ad": "",
        '"long wa"*': "c",
        '*"g walks"': "c",
        'w"vac*"': "a",
        r"covid\vaccines": "a",
        "'covid cases": "bc",
        '"the" covid': "",
        "@t | u:short": "a",
        "@t:(@u:short)": "",
    }
    assert {query: keys(r, query) for query in cases} == cases
    assert keys(r, "@t:cases", "INFIELDS", 1, "u") == ""
    for query in "@u:*", "-@u:*", "@u:(* short)":
        assert refused(r("FT.SEARCH", "i", query, "DIALECT", 2), "Syntax error")
    first = {
        "-@k:{x} @t:cases": "abc",
        "(-@k:{x}) @t:cases": "b",
        "-vaccines -ads": "c",
        "-vaccines|ads": "c",
        '-vaccines "cases"': "bc",
        "~vaccines @k:{y}": "abc",
        "@t:covid shor*": "a",
        '@t:"vaccines"|"cases"': "ab",
        "@t:vaccines | @u:cases": "ac",
        "@t:-ads @u:short": "a",
        'covid vaccines | "ads" cases': "b",
    }
    assert {query: keys(r, query, "DIALECT", 1) for query in first} == first


def test_a_parameter_may_come_from_a_search_box(r):
    must(r, "FT.CREATE i SCHEMA t TEXT k TAG")
    r("HSET", "a", "t", "Running shoes for off-road use", "k", "x")
    r("HSET", "b", "t", r"shoes by e\-mail", "k", "x")
    cases = {"the shoe runs": "a", "off-road": "a", "shoes ": "ab", "shoes -road": "a"}
    cases |= {"e-mail": "b", r"e\-mail": "b", "the": "", "*": "", "": "", "a|use)": "a"}
    assert {p: keys(r, "@k:{x} @t:$p", "PARAMS", 2, "p", p) for p in cases} == cases
    assert keys(r, "$p*", "PARAMS", 2, "p", "running sho") == "a"
    assert keys(r, "$p*", "PARAMS", 2, "p", "runni shoes") == ""
    assert refused(r(*"FT.SEARCH i $p PARAMS 4 p a p b".split()), "Duplicate")


def test_a_tag_finds_only_its_own_documents(r):
    must(r, "FT.CREATE i ON JSON SCHEMA $.t AS t TAG INDEXMISSING")
    tags = ["weiss", "weiß", "sales", "sales ", "a@b", r"c:\d", "x y", "İ", "i", None]
    r.pipeline([("SET", k, json.dumps({"t": t})) for k, t in zip("abcdefghij", tags)])
    r("SET", "k", "{}")
    cases = {"WEISS": "a", "WEIẞ": "b", "sales": "c", "sales ": "d", r"a\@b": "e"}
    cases |= {"a@b": "e", r"c:\d": "f", "x y": "g", "İ": "h", "I": "i", "i|sales": ""}
    assert {p: keys(r, "@t:{$p}", "PARAMS", 2, "p", p) for p in cases} == cases
    assert {p: keys(r, "@t:{'%s'}" % p) for p in cases} == cases
    assert {p: keys(r, '@t:{"%s"}' % p) for p in cases} == cases
    cases = {"@t:{ x   y }": "g", r"@t:{sales\ }": "d", "@t:{'x' $p}": "g"}
    cases |= {"@t:{'sal'*}": "cd", '@t:{w"wei?"}': "b", "ismissing (@t)": "k"}
    assert {q: keys(r, q, "PARAMS", 2, "p", "y") for q in cases} == cases
    assert keys(r, "-@t:{w'??*'}", "SORTBY", "t") == "ijk"


def test_a_final_sigma_has_a_capital(r):
    must(r, "FT.CREATE i SCHEMA t TAG")
    r("HSET", "a", "t", "οδος")
    assert keys(r, "@t:{ΟΔΟΣ}") == "a"


def test_languages_and_stop_words(r):
    must(r, "FT.CREATE i LANGUAGE german STOPWORDS 1 Die SCHEMA t TEXT")
    r("HSET", "a", "t", "die Häuser the")
    assert [keys(r, word) for word in ("haus", "die", "the")] == ["a", "", "a"]


def test_tags_numbers_and_places(r):
    must(
        r,
        "FT.CREATE i SCHEMA t TAG INDEXMISSING c TAG SEPARATOR ; CASESENSITIVE"
        " weight NUMERIC at GEO",
    )
    r("HSET", "a", "t", "Dark Blue , x@y.z", "weight", -1.5, "at", "13.4,52.5")
    r("HSET", "b", "t", "red", "c", "A,b;C", "weight", 7, "at", "2.35,48.86")
    r("HSET", "c", "weight", "inf")
    r("HSET", "d", "t", "red", "weight", "heavy")
    cases = {
        "@t:{dark blue | RED}": "ab",
        r"@t:{x\@y\.z}": "a",
        '@t:{"x@y.z"}': "a",
        "@t:{re*}": "b",
        r"@c:{A\,b}": "b",
        "@c:{c}": "",
        "ismissing(@t)": "c",
        "@weight:[(-1.5 7]": "b",
        "@weight:[7] | @weight<0": "ab",
        "@weight>7": "c",
        "@weight:[(inf inf]": "",
        "@weight!=7": "ac",
        "@at:[13 52 100 km]": "a",
        "@at:[13 52 600 mi]": "ab",
    }
    assert {query: keys(r, query) for query in cases} == cases
    assert keys(r, "*", "FILTER", "weight", 0, "(inf") == "b"
    assert keys(r, "*", "GEOFILTER", "at", 2, 49, 50, "km") == "b"
    assert keys(r, "*", "SORTBY", "t", "DESC") == "bac"
    assert keys(r, "*", "SORTBY", "weight", "DESC", "LIMIT", 1, 5) == "ba"
    by_weight = "FT.SEARCH", "i", "@weight:[7]", "SORTBY", "weight", "WITHSORTKEYS"
    assert (r(*by_weight)[2], r(*by_weight, "RETURN", 1, "t")[2]) == (b"$7", b"#7")
    info = r("FT.INFO", "i")
    assert (info[9], info[39]) == (3, 1), "node-redis reads them by their places"


def test_what_libraries_ask_before_they_search(r):
    def errors():
        info = r("FT.INFO", "i")
        info = dict(zip(info[::2], info[1::2]))
        assert len(info[b"cursor_stats"]) == 8, "go-redis reads them by their places"
        return info[b"Index Errors"][1:6:2]

    assert [b"name", b"search", b"ver", 21005] in r("MODULE", "LIST")
    assert r("FT.DROPINDEX", "i") == "Unknown Index name", "Redis OM compares it whole"
    for words in "SEARCH_INDEX_NOT_FOUND Index not found: i", "i: no such index":
        assert refused(r("FT.INFO", "i"), words)
        assert refused(r("FT.SEARCH", "i", "*"), words)
    assert r("FT.INFO", "i").startswith("Unknown index name")
    assert r("FT.SEARCH", "i", "*").startswith("No such index i")
    must(r, "FT.CREATE i SCHEMA n NUMERIC at GEO")
    assert errors() == [0, b"N/A", b"N/A"]
    for key in "zyxwb":
        r("HSET", key, "at", "nowhere")
    r("HSET", "c", "n", "many")
    assert errors() == [6, b"the NUMERIC field 'n' needs a number", b"c"]
    r("HSET", "c", "n", 1)
    assert errors()[::2] == [5, b"b"] and b"GEO field 'at'" in errors()[1]


def test_long_strings_beside_json_documents(server):
    r = server.redis()  # database 0 has the default settings, which allow such strings
    must(r, "FT.CREATE i ON JSON SCHEMA $.t AS t TAG")
    r("SET", "a", '{"t": "x"}')
    for key, beginning in ("b", ""), ("c", "{"), ("d", '["' + "x" * 2000):
        r("SET", key, beginning)
        assert r("SETBIT", key, 2_000_000_000, 1) == 0
    r("SET", "e", '{"t": "x",')
    r("SETRANGE", "e", 10, " " * 2_000_000 + '"more": 1}')
    assert keys(r, "@t:{x}") == "ae"
    assert r("FT.INFO", "i")[-1][1:6:2] == [
        1,
        b"the document is longer than 64 MiB",
        b"d",
    ]


def test_json_documents(r):
    must(
        r,
        "FT.CREATE i ON JSON SCHEMA $.parts[*].n AS n NUMERIC $['on'] AS on TAG"
        " $.names AS name TEXT $.parts[-1].id AS last TAG",
    )
    a = {"parts": [{"n": 1}, {"n": 5, "id": "x,y"}], "on": True, "names": ["p q", "r"]}
    r("JSON.SET", "a", "$", json.dumps(a))
    r("SET", "b", '{"on": false, "names": "caf\\u00e9", "parts": null}')
    r.pipeline([("SET", "c", "[1]"), ("SET", "d", "{"), ("SET", "e", '{"on": 1}')])
    cases = {"*": "abc", "@n:[4 6]": "a", "@on:{false}": "b", "café": "b"}
    cases |= {r"@last:{x\,y}": "a", '"p q"': "a", '"q r"': ""}
    assert {query: keys(r, query) for query in cases} == cases
    returned = "RETURN", 5, "n", "$.names", "AS", "all", "last"
    first = [b"n", b"1", b"all", b'["p q","r"]', b"last", b"x,y"]
    assert search(r, "i", "@n:[1 1]", *returned) == [1, b"a", first]
    assert search(r, "i", "@n:[1 1]", *returned, "DIALECT", 3)[2][1] == b"[1,5]"
    assert search(r, "i", "@on:{false}") == [1, b"b", [b"$", r("GET", "b")]]
    assert search(r, "i", "@on:{false}", "DIALECT", 3)[2][1] == b"[%b]" % r("GET", "b")


@pytest.mark.parametrize(
    "path, document",
    [
        ("$.first name", '{"first": "no", "first name": "x"}'),
        ("$. a ", '{"a": "no", " a ": "x"}'),
        ("$.a(b)]='&", '{"a(b)]=\'&": "x"}'),
        ('$.a"\\b', r'{"a\"\\b": "x"}'),
        ("$.*a", '{"b": {"a": "no"}, "*a": "x"}'),
        ("$.é/", r'{"\u00e9\/": "x"}'),
        ("a.b", '{"a": {"b": "x"}}'),
        ("*", '["x"]'),
        ("$.['a.b'][\"\"]", '{"a.b": {"": "x"}}'),
        ("$[01][-1]", '["no", ["no", "x"]]'),
        ("$.a", '{"a": "no", "a": "x"}'),
        ("$.a", '{"a": "x", "b": ' + "[" * 1024 + "]" * 1024 + "}"),
    ],
    ids=lambda text: text[:20],
)
def test_stored_paths_keep_their_meaning(r: Any, path: str, document: str) -> None:
    r("FT.CREATE", "i", "ON", "JSON", "SCHEMA", path, "AS", "t", "TAG")
    r("SET", "a", document)
    assert (keys(r, "@t:{x}"), keys(r, "@t:{no}")) == ("a", "")


@pytest.mark.parametrize(
    "kind, code",
    dict(
        FLOAT32="f", FLOAT64="d", FLOAT16="e", BFLOAT16="", INT8="b", UINT8="B"
    ).items(),
)
def test_vectors(r, kind, code):
    def packed(numbers):
        if code:
            return struct.pack(f"<{len(numbers)}{code}", *numbers)
        return b"".join(struct.pack("<f", n)[2:] for n in numbers)

    def dot(a, b):
        return sum(x * y for x, y in zip(a, b))

    metrics = {
        "L2": lambda a, b: math.dist(a, b) ** 2,
        "IP": lambda a, b: 1 - dot(a, b),
        "COSINE": lambda a, b: 1 - dot(a, b) / math.hypot(*a) / math.hypot(*b),
    }
    vectors = {k: [(i * i + ord(k) * i) % 11 for i in range(19)] for k in "abcde"}
    point = list(range(19))
    r.pipeline([("HSET", k, "v", packed(v), "n", -ord(k)) for k, v in vectors.items()])
    for name, distance in metrics.items():
        form = f"HNSW 6 TYPE {kind} DIM 19 DISTANCE_METRIC {name}"
        must(r, f"FT.CREATE i SCHEMA n NUMERIC v VECTOR {form}")
        wanted = sorted((distance(v, point), k) for k, v in vectors.items())[:3]
        nearest = "*=>[KNN 3 @v $p AS d]", "PARAMS", 2, "p", packed(point)
        reply = search(r, "i", *nearest, "RETURN", 1, "d")
        assert [k.decode() for k in reply[1::2]] == [k for _, k in wanted]
        found = [float(fields[1]) for fields in reply[2::2]]
        assert found == pytest.approx([d for d, _ in wanted], abs=1e-5)
        by_key = "".join(sorted(k for _, k in wanted))
        assert keys(r, *nearest, "SORTBY", "n", "DESC") == by_key
        within = f"@v:[VECTOR_RANGE {wanted[-1][0] + 1e-4} $p]"
        assert keys(r, within, *nearest[1:]) == by_key
        must(r, "FT.DROPINDEX i")


def test_errors_name_what_is_not_supported(r):
    must(r, "FT.CREATE i SCHEMA t TEXT k TAG")
    cases = {
        "FT.SEARCH i a SCORER TFIDF": "TFIDF",
        "FT.SEARCH i %word%": "fuzzy",
        "FT.SEARCH i a DIALECT 4": "DIALECT 4",
        "FT.SEARCH i a LIMIT 9999 2": "results_max",
        "FT.SEARCH i @t:{a}": "its type is TEXT",
        "FT.SEARCH i @k:{a,b}": "SEPARATOR",
        "FT.SEARCH i (a": "Syntax error",
        "FT.AGGREGATE i *": "FT.AGGREGATE",
        "FT.CREATE i SCHEMA t TEXT": "Index already exists",
        "FT.CREATE j FILTER 1 SCHEMA t TEXT": "FILTER",
        "FT.CREATE j SCHEMA t GEOSHAPE": "GEOSHAPE",
        "FT.CREATE j SCHEMA t TEXT PHONETIC dm:en": "PHONETIC",
        "FT.CREATE j ON JSON SCHEMA $..t AS t TEXT": "$..t",
    }
    assert [line for line in cases if not refused(r(*line.split()), cases[line])] == []
    assert r("FT._LIST") == [b"i"]


@pytest.mark.skipif(not shutil.which("redis-cli"), reason="there is no redis-cli")
def test_the_page_of_the_manual(source, build):
    """A comment after a command is a part of what it prints."""
    page = (source / "sdk/manual/search.md").read_text(encoding="utf-8")
    with cluster_of(source, build, 1) as c:
        c.servers[0].redis()
        port = c.servers[0].ports["resp"]
        name = f'redis-cli() {{ command redis-cli -e -p {port} "$@"; }}\n'
        env = {"PATH": os.environ["PATH"]}
        for line in "".join(re.findall(r"```sh\n(.*?)```", page, re.S)).splitlines():
            said = subprocess.check_output(
                ["bash", "-c", name + line], env=env, text=True
            )
            assert line.partition(" # ")[2] in " ".join(said.split()), line
