# SPDX-License-Identifier: MIT
"""Valid JSON is imported without a complaint, however it is nested or named."""
import json
import random

import pytest

FORMS = {
    "lines": lambda records: "\n".join(records),
    "array": lambda records: "[" + ",\n".join(records) + "]",
    "broken lines": lambda records: "\n".join(records).replace(":", ":\n"),
}


def nested(depth):
    rng, text = random.Random(depth), "1"
    for _ in range(depth):
        text = rng.choice(["[%s]", "[0,%s,2]", '{"a":%s}', '{"a":%s,"b":2}']) % text
    return text


@pytest.fixture
def kvsctl(server):
    def run(command, db, *words, given=""):
        line = "--timeout", "100s", "-o", "json", command, f"redis-{db.number}", *words
        return server.kvsctl(*line, status=None, input=given, text=True)

    return run


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("words", [[], ["--key", "key"], ["--from", "mongodb"]])
def test_deep_documents(kvsctl, db, form, words):
    name = "_id" if "mongodb" in words else "key"
    depths = 100, 1, 63, 64, 65, 127, 128, 129, 1000
    records = [f'{{"{name}":"{n}","value":{nested(n)}}}' for n in depths]
    done = kvsctl("import", db, *words, given=FORMS[form](records))
    assert (done.returncode, done.stderr) == (0, "")
    for n, record in zip(depths, records):
        stored = db("GET", n).decode().replace("\n", "")
        assert stored == (record if words else nested(n))


def test_the_deepest_item_of_dynamodb(kvsctl, db):
    typed, plain = {"N": "1"}, 1
    for _ in range(32):
        typed, plain = {"M": {"a": typed}}, {"a": plain}
    item = json.dumps({"Item": {"id": {"S": "k"}, "a": typed}})
    assert not kvsctl("import", db, "--from=dynamodb", "--key=id", given=item).stderr
    assert json.loads(db("GET", "k")) == {"id": "k", "a": plain}


@pytest.mark.parametrize("form", FORMS)
def test_only_the_record_past_the_limit_is_refused(kvsctl, db, form):
    records = [f'{{"key":"{n}","value":{nested(n)}}}' for n in (1, 1025, 1024, 5000, 2)]
    done = kvsctl("import", db, given=FORMS[form](records))
    assert done.returncode == 1 and "nested too deeply" in done.stdout + done.stderr
    assert sorted(db("KEYS", "*")) == [b"1", b"1024", b"2"]


def test_an_export_of_documents(kvsctl, server, db):
    documents, target = {"deep": nested(128), "k" * 2000: "[1]"}, server.database()
    for key, text in documents.items():
        assert db("JSON.SET", key, "$", text) == "OK"
    done = kvsctl("import", target, given=kvsctl("export", db).stdout)
    assert (done.returncode, done.stderr) == (0, "")
    assert {key: target("JSON.GET", key).decode() for key in documents} == documents
