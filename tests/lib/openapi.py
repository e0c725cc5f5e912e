# SPDX-License-Identifier: MIT
"""Checks that an OpenAPI 3.1 document is valid, and that it describes the responses of a server.

    document = openapi.Document(text_as_json)      fails if the document is invalid
    document.describes(method, target, headers, body, answer)

describes() fails unless the status, content type, headers and JSON of the response are described, and the
parameters of the request are known. This is stricter than JSON Schema: if a schema lists properties, other members
are errors. Only the keywords used in our schemas are supported; others are errors, so that none is ignored
silently."""
import json
import re
import urllib.parse

from wire import check

VERBS = ("get", "put", "post", "delete", "patch")
# Headers of HTTP itself, or of the connection.
GENERIC = {"date", "content-length", "content-type", "connection", "vary", "content-encoding", "cache-control",
           "transfer-encoding"}
ANNOTATIONS = {"description", "default", "title"}
TYPES = {"object": dict, "array": list, "string": str, "integer": int, "number": (int, float),
         "boolean": bool, "null": type(None)}


def is_type(value, name):
    if isinstance(value, bool) and name != "boolean":
        return False
    return isinstance(value, TYPES[name])


class Document:
    def __init__(self, tree):
        self.tree = tree
        self.seen = set()  # operation ids and their statuses that occurred
        self.sound()

    # ---- is the document valid? --------------------------------------------------------------

    def resolve(self, node):
        while "$ref" in node:
            check(node["$ref"].startswith("#/"), f"$ref {node['$ref']} leaves the document")
            target = self.tree
            for name in node["$ref"][2:].split("/"):
                check(name in target, f"$ref {node['$ref']} does not exist")
                target = target[name]
            node = target
        return node

    def sound(self):
        t = self.tree
        check(re.fullmatch(r"3\.1\.\d+", t.get("openapi", "")), "not OpenAPI 3.1")
        check(t["info"]["title"] and t["info"]["version"], "info without title or version")
        check(not set(t) - {"openapi", "info", "servers", "tags", "paths", "components"}, "unknown members")
        for name, schema in t["components"]["schemas"].items():
            check(re.fullmatch(r"[A-Za-z0-9._-]+", name), f"schema name {name}")
            self.sound_schema(name, schema)
        for name, response in t["components"]["responses"].items():
            self.sound_response(name, response)
        ids = [op["operationId"] for _, _, op in self.operations()]
        check(len(ids) == len(set(ids)), "duplicate operationId")
        for path, verb, operation in self.operations():
            self.sound_operation(f"{verb} {path}", path, operation)

    def operations(self):
        for path, item in self.tree["paths"].items():
            check(path.startswith("/"), f"path {path}")
            for verb, operation in item.items():
                check(verb in VERBS, f"{path}: unknown verb {verb}")
                yield path, verb, operation

    def sound_operation(self, where, path, operation):
        check(operation["summary"], f"{where}: no summary")
        names = [(p["in"], p["name"]) for p in operation["parameters"]]
        check(len(names) == len(set(names)), f"{where}: duplicate parameter")
        check({n for place, n in names if place == "path"} == set(re.findall(r"{(\w+)}", path)),
              f"{where}: parameters of the path")
        for p in operation["parameters"]:
            check(p["in"] in ("path", "query", "header"), f"{where}: {p['name']} has an unknown place")
            check(p["in"] != "path" or p.get("required") is True, f"{where}: {p['name']} optional")
            check(p["description"], f"{where}: {p['name']} has no description")
            self.sound_schema(f"{where} {p['name']}", p["schema"])
            if "default" in p["schema"]:
                self.fits(f"{where} {p['name']}", p["schema"]["default"], p["schema"])
        if "requestBody" in operation:
            content = operation["requestBody"]["content"]
            self.sound_content(where, content)
            check("*" not in next(iter(content)), f"{where}: a generated client would send a wildcard as Content-Type")
        check(operation["responses"], f"{where}: no responses")
        for status, response in operation["responses"].items():
            check(re.fullmatch(r"[1-5]\d\d|default", status), f"{where}: status {status}")
            self.sound_response(f"{where} {status}", self.resolve(response))

    def sound_response(self, where, response):
        check(response.get("description"), f"{where}: no description")
        check(not set(response) - {"description", "headers", "content"}, f"{where}: members")
        for name, header in response.get("headers", {}).items():
            self.sound_schema(f"{where} {name}", header["schema"])
        self.sound_content(where, response.get("content", {}))

    def sound_content(self, where, content):
        for media, inner in content.items():
            check(re.fullmatch(r"[\w*+.-]+/[\w*+.-]+", media), f"{where}: media type {media}")
            if "schema" in inner:
                self.sound_schema(f"{where} {media}", inner["schema"])

    def sound_schema(self, where, schema):
        check(isinstance(schema, dict), f"{where}: the schema is not an object")
        for word, value in schema.items():
            if word == "$ref":
                self.resolve(schema)
            elif word == "type":
                names = value if isinstance(value, list) else [value]
                check(all(n in TYPES for n in names), f"{where}: type {value}")
            elif word == "properties":
                for name, inner in value.items():
                    self.sound_schema(f"{where}.{name}", inner)
                check(not set(schema.get("required", ())) - set(value), f"{where}: required")
            elif word in ("items", "additionalProperties"):
                if not isinstance(value, bool):
                    self.sound_schema(f"{where}[]", value)
            elif word == "oneOf":
                for inner in value:
                    self.sound_schema(where, inner)
            elif word == "pattern":
                re.compile(value)
            else:
                check(word in ANNOTATIONS | {"required", "enum", "minimum", "maximum", "minLength",
                                             "maxLength", "maxItems"}, f"{where}: keyword {word}")

    # ---- does it describe a response? ---------------------------------------------------------

    def find(self, method, path):
        """The path with the fewest parameters that matches, like the router."""
        fits = []
        for template, item in self.tree["paths"].items():
            parts, given = template.split("/"), path.split("/")
            if len(parts) == len(given) and all(
                    p == g or (p.startswith("{") and g) for p, g in zip(parts, given)):
                fits.append((template.count("{"), template, item))
        if not fits:
            return None, None
        _, template, item = min(fits, key=lambda fit: fit[0])
        verb = "get" if method == "HEAD" else method.lower()
        return template, item.get(verb)

    def describes(self, method, target, headers, body, answer):
        path, _, query = target.partition("?")
        template, operation = self.find(method, path)
        if operation is None:  # not part of the API: 404, 405, OPTIONS
            check(answer.status in (204, 400, 404, 405), "a response that is not part of the API", answer)
            return
        self.seen.add((operation["operationId"], answer.status))
        where = f"{method} {template} -> {answer.status}"
        known = {(p["in"], p["name"].lower()) for p in operation["parameters"]}
        if answer.status < 400:
            for name in urllib.parse.parse_qs(query, keep_blank_values=True):
                check(("query", name) in known, f"{where}: parameter {name}", answer)
            check(body is None or "requestBody" in operation, f"{where}: a body", answer)
        response = operation["responses"].get(str(answer.status))
        check(response is not None, f"{where}: the status is not described", answer)
        response = self.resolve(response)
        described = {n.lower() for n in response.get("headers", {})}
        for name, _ in answer.headers:
            check(name.lower() in described | GENERIC, f"{where}: header {name}", answer)
        if method != "HEAD":
            self.describes_body(where, response, answer)

    def describes_body(self, where, response, answer):
        content = response.get("content", {})
        if not answer.body:
            check(not content or "*/*" in content, f"{where}: the described body is missing", answer)
            return
        media = (answer.header("Content-Type") or "").split(";")[0]
        inner = content.get(media, content.get("*/*"))
        check(inner is not None, f"{where}: content type {media}", answer)
        if "schema" not in inner or media == "*/*":
            return
        if media == "application/x-ndjson":
            element = self.element(content["application/json"]["schema"])
            for line in answer.body.splitlines():
                self.fits(where, json.loads(line), element, answer)
        else:
            self.fits(where, answer.json(), inner["schema"], answer)

    def element(self, schema):
        """The schema of a line in the NDJSON form of a list, or of an object with one list."""
        schema = self.resolve(schema)
        lists = [self.resolve(p) for p in schema.get("properties", {"": schema}).values()]
        return next(p["items"] for p in lists if p.get("type") == "array")

    def fits(self, where, value, schema, answer=None):
        schema = self.resolve(schema)
        if "oneOf" in schema:
            matches = [s for s in schema["oneOf"] if self.matches(value, s)]
            check(len(matches) == 1, f"{where}: matches {len(matches)} schemas of oneOf", answer)
            self.fits(where, value, matches[0], answer)
        if "type" in schema:
            names = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
            check(any(is_type(value, n) for n in names), f"{where}: {value!r} is not {names}",
                  answer)
        check("enum" not in schema or value in schema["enum"], f"{where}: {value!r}", answer)
        if isinstance(value, (int, float)) and not isinstance(value, bool):
            check(schema.get("minimum", value) <= value <= schema.get("maximum", value),
                  f"{where}: {value} is out of bounds", answer)
        if isinstance(value, str):
            check(re.search(schema.get("pattern", ""), value), f"{where}: {value!r}", answer)
            check(schema.get("minLength", 0) <= len(value) <= schema.get("maxLength", len(value)),
                  f"{where}: length of {value!r}", answer)
        if isinstance(value, list):
            for i, inner in enumerate(value):
                self.fits(f"{where}[{i}]", inner, schema.get("items", {}), answer)
        if isinstance(value, dict):
            self.fits_object(where, value, schema, answer)

    def fits_object(self, where, value, schema, answer):
        for name in schema.get("required", ()):
            check(name in value, f"{where}: {name} is missing", answer)
        more = schema.get("additionalProperties")
        for name, inner in value.items():
            known = schema.get("properties", {}).get(name)
            if known is None:
                check("properties" not in schema or isinstance(more, dict) or more is True,
                      f"{where}: member {name} is not described", answer)
                known = more if isinstance(more, dict) else {}
            self.fits(f"{where}.{name}", inner, known, answer)

    def matches(self, value, schema):
        """Chooses among alternatives by type and required members."""
        schema = self.resolve(schema)
        names = schema.get("type", list(TYPES))
        names = names if isinstance(names, list) else [names]
        return any(is_type(value, n) for n in names) and (
            not isinstance(value, dict) or set(schema.get("required", ())) <= set(value))
