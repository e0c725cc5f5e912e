# SPDX-License-Identifier: MIT
"""Generates the pages of all settings and of all metrics, for reference.py."""
import re
import subprocess
from pathlib import Path

NOTE = "<!-- Generated from the tables in the code: tests/integration/manual/reference.py SOURCE_DIR BUILD_DIR --write -->"
SETTINGS = f"""# Settings reference

{NOTE}

These are the settings of a server, for [its settings file](../../../etc/README.md) or for `--set SECTION.NAME=VALUE`. A dot in a name stands
for a nested map. A running server applies a change of a setting marked *live*; the others need a restart. `kvsd --help-plugin NAME` prints
the same text, and `kvsctl settings` shows the cluster settings."""
METRICS = f"""# Metrics reference

{NOTE}

Each server reports the metrics of its plugins at `GET /metrics`, in the format of Prometheus. The [runbooks](../../../deploy/runbooks)
describe the alerts that use them."""
OWNERS = {"core": "Every server", "sdk": "plugins.transport"}
LIVE = ", SIGHUP applies a change"
STRING = r'"((?:[^"\\]|\\.)*)"'
METRIC = rf"KVS_METRIC\(\s*{STRING},\s*(\w+),\s*{STRING},\s*{STRING},\s*(?:NULL|{STRING})\)"


def row(*cells: str) -> str:
    def escape(cell: str) -> str:
        text = re.sub(r"`.*?`|([*<])", lambda m: "\\" + m[1] if m[1] else m[0], " ".join(cell.split()))
        return text.replace("|", r"\|")

    return "| " + " | ".join(map(escape, cells)) + " |"


def settings(build: Path) -> str:
    def kvsd(*words: str) -> str:
        return subprocess.check_output([build / "bin/kvsd", *words], text=True)

    lines = [SETTINGS]
    for plugin in ["node", *re.findall(r"(?m)^\w+-\S+", kvsd("--list-plugins"))]:
        for section, text in re.findall(r"(?m)^(\S+):\n((?:  .*\n)+)", kvsd("--help-plugin", plugin)):
            options = re.findall(r"(?m)^  (\S+): (.*)\n((?:      .*\n)*)", text)
            lines += [f"\n## {section}\n", "| name | value | meaning |\n|---|---|---|"] if options else []
            lines += [row(f"`{name}`", value.replace(LIVE, "; live"), meaning) for name, value, meaning in options]
    return "\n".join(lines) + "\n"


def join_strings(code: str) -> str:
    """Joins adjacent literals of C, also around a macro of the same file."""
    for name, text in re.findall(rf"#define (\w+) +{STRING}", code):
        code = code.replace(f'" {name} "', text)
    return re.sub(r'"\n\s*"', "", code)


def metrics(source: Path, served: str) -> str:
    """`served` is the /metrics of a server. It adds the few that the host writes without a table."""
    found = {name: ("Every server", kind, text, "") for name, text, kind in re.findall(r"# HELP (\S+) (.*)\n# TYPE \S+ (\w+)", served)}
    for file in sorted([*source.glob("core/**/*.c"), *source.glob("plugins/**/*.c"), *source.glob("sdk/net/*.c")]):
        code = join_strings(file.read_text(encoding="utf-8"))
        declared, folders = re.findall(METRIC, code), file.parent.relative_to(source).parts
        assert len(declared) == code.count("KVS_METRIC("), f"{file}: the arguments of KVS_METRIC must be literals"
        for name, kind, _, text, advice in declared:
            found[name] = (OWNERS.get(folders[0], ".".join(folders[:3])), kind.lower(), text, advice)
    lines = [METRICS]
    for owner in sorted({metric[0] for metric in found.values()}):
        lines += [f"\n## {owner}\n", "| name | type | meaning | what to watch for |\n|---|---|---|---|"]
        lines += [row(f"`{name}`", *metric[1:]) for name, metric in sorted(found.items()) if metric[0] == owner]
    return "\n".join(lines) + "\n"
