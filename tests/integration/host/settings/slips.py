# SPDX-License-Identifier: MIT
"""The ways in which each setting is dropped, misspelt and changed."""
import copy
import re

TAKEN = 9999  # the port of another program


def paths(tree, start=()):
    for key, value in tree.items():
        yield (*start, key), value
        if isinstance(value, dict):
            yield from paths(value, (*start, key))


def edited(tree, path, **members):
    """A copy that has these members in place of the setting."""
    tree = parent = copy.deepcopy(tree)
    for key in path[:-1]:
        parent = parent.setdefault(key, {})
    parent.pop(path[-1], None)
    parent.update(members)
    return tree


def other_values(value):
    if isinstance(value, bool):
        return {"flip": not value}
    if isinstance(value, int):
        return {"double": value * 2}
    if isinstance(value, list):
        others = [other_values(item) for item in value]
        return {how: [o[how] for o in others] for o in others[:1] for how in o}
    if not isinstance(value, str) or not value:
        return {}
    if m := re.fullmatch(r"(.*?)([\d.]+):(\d+)", value):
        found = {
            "port": f"{m[1]}{m[2]}:{int(m[3]) + 1}",
            "host": f"{m[1]}10.9.9.9:{m[3]}",
        }
        if not m[1]:
            found |= {"taken": f"{m[2]}:{TAKEN}", "local": f"127.0.0.1:{m[3]}"}
        if m[1] == "https://":
            found["scheme"] = value.replace("https", "http")
        return found
    if value.startswith("/"):
        return {"typo": value.replace("/kvs/", "/ksv/")}
    if m := re.fullmatch(r"(\d+)(\w*)", value):
        return {"double": f"{int(m[1]) * 2}{m[2]}"}
    return {"typo": value + "x"}


def slips(tree, defaults):
    """By name. `defaults` has the values of the settings that the tree leaves out."""
    found = {}
    for path, value in paths(tree):
        name = ".".join(path)
        found["drop " + name] = edited(tree, path)
        found["misspell " + name] = edited(tree, path, **{path[-1] + "x": value})
    for path, value in (defaults | dict(paths(tree))).items():
        for how, other in other_values(value).items():
            found[f"{how} {'.'.join(path)}"] = edited(tree, path, **{path[-1]: other})
    return found
