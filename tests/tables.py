"""Generates what repeats the C sources: the manual's tables of settings, metrics and limits, and the chart's list of settings.

A page marks a generated table with <!-- table: NAME --> and <!-- end -->. The texts of the settings come from `remora node --help`, and
those of the metrics from their HELP lines. The limits come from limits.txt. Nothing has to be built, because the sources are read as text.

usage: tables.py   rewrites the files that are out of date. manual.py checks that there are none"""
import json
import pathlib
import re
import sys
from collections.abc import Iterator
from fractions import Fraction

from integration.c_constants import constant

ROOT = pathlib.Path(__file__).resolve().parent.parent
PAGES = ["docs/reference/settings.md", "docs/reference/monitoring.md", "docs/reference/limits.md", "docs/internals/limits.md"]
SCHEMA = "node/helm/values.schema.json"
MARKED = re.compile(r"(<!-- table: (.+?) -->\n).*?(?=<!-- end -->)", re.S)

LITERAL = r'"(?:[^"\\\n]|\\.)*"'
STRING = rf"{LITERAL}(?:\s*(?:{LITERAL}|[A-Z]\w+))*"  # adjacent literals and macros, which the compiler joins

# The code that writes these metrics takes the name as a parameter, so no format string has both the name and the label.
SHARED_LABELS = {r"remora_volume_\w+": "volume", r"remora_(commit|reload)_failures_total": "reason",
                 r"remora_fleet_nodes": "state", r"remora_fleet_problem_nodes": "code,severity", r"remora_fleet_release_nodes": "version",
                 r"remora_version_bytes": "volume,at", r"remora_version_nodes": "volume,at,state",
                 r"remora_version_(cached_bytes|pins|mounts|other_mounts)": "volume,at,node,store"}

UNITS = {
    "size": {"TiB": 1 << 40, "GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "bytes": 1},
    "time": {"hours": 3_600_000, "minutes": 60_000, "s": 1000, "ms": 1},
}


def read(path: str) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


def text_of(string: str) -> str:
    """The value of a C expression that matches STRING."""
    parts = re.findall(rf"{LITERAL}|\w+", string)
    return "".join(json.loads(part) if part.startswith('"') else constant(part) for part in parts)


def markdown(text: str) -> str:
    """Plain text for a table's cell. Flags, paths and URLs become code, and other markup is escaped."""
    pieces = re.split(r'`(.*?)`|"(.*?)"|(?<!\S)(--[a-z][\w-]*|[^\s(]*/\S*[\w/])', text)
    plain = [re.sub(r"[*<]", r"\\\g<0>", piece) for piece in pieces[::4]]
    code = [f"`{piece}`" for index, piece in enumerate(pieces) if index % 4 != 0 and piece is not None]
    return "".join(before + span for before, span in zip(plain, [*code, ""])).replace("|", r"\|")


def table(header: list[str], rows: list[list[str]]) -> str:
    lines = [f"| {' | '.join(row)} |\n" for row in [header, *rows]]
    return lines[0] + "|---" * len(header) + "|\n" + "".join(lines[1:])


def settings() -> Iterator[tuple[str, str, str, str]]:
    """The group, the name, the argument and the help of each setting, in the order of `remora node --help`."""
    source = read("node/src/platform/config/settings.c")
    group_from = dict(re.findall(r'{"([\w-]+)", "(.*)"},', source))
    rows = re.findall(rf'{{"([\w-]+)",\s+\w+,\s+AT\([^"]*?(NULL|{LITERAL}),\s+({STRING})}}', source)
    if len(rows) != len(re.findall(r",\s+AT\(", source)):
        sys.exit("tables.py: cannot read every row of the table in settings.c")

    group = ""
    for name, argument, description in rows:
        group = group_from.get(name, group)
        yield group, name, "" if argument == "NULL" else text_of(argument), text_of(description)


def settings_tables() -> dict[str, str]:
    groups: dict[str, list[list[str]]] = {}
    for group, name, argument, description in settings():
        flag = f"--{name} {argument}".strip()
        variable = "REMORA_" + name.upper().replace("-", "_")
        groups.setdefault(group, []).append([markdown(f"`{flag}`"), variable, markdown(description)])
    return {f"settings.c, {group}": table(["flag", "variable", "description"], rows) for group, rows in groups.items()}


def labels_of(metric: str, source: str) -> list[str]:
    written = re.search(rf'"{metric}{{(.*?)}}', source)
    if written:
        return re.findall(r"(\w+)=", written[1])
    return [label for pattern, label in SHARED_LABELS.items() if re.fullmatch(pattern, metric)]


def metrics_table() -> str:
    """A metric's help is the first string after its name that begins like a sentence."""
    source = "".join(path.read_text(encoding="utf-8") for path in sorted(ROOT.glob("node/src/**/*.c")))
    helps = dict(re.findall(rf'"(remora_\w+)",[^;{{}}]*?(?="[A-Z0-9])({STRING})', source))
    if unexplained := set(re.findall(r'"(remora_[\w%]+)["{]', source)) - set(helps):
        sys.exit(f"tables.py: no help text follows the name of {', '.join(sorted(unexplained))}")

    rows = []
    for metric in sorted(helps):
        name = metric.removeprefix("remora_")
        if labels := labels_of(metric, source):
            name += "{" + ",".join(labels) + "}"
        rows.append([f"`{name}`", markdown(text_of(helps[metric]))])
    return table(["name (`remora_…`)", "description"], rows)


def limit(placeholder: re.Match[str]) -> str:
    """The text for {EXPRESSION} or {EXPRESSION:UNITS}, as limits.txt describes them."""
    expression, _, units = placeholder[1].partition(":")
    arithmetic = re.sub(r"[A-Za-z][\w.]*", lambda name: str(constant(name[0])), expression)
    value = Fraction(eval(arithmetic)).limit_denominator()
    if value.denominator != 1:
        return str(value)
    if not units:
        return f"{value.numerator:,}"

    unit, factor = next((unit, factor) for unit, factor in UNITS[units].items() if value % factor == 0)
    if value == factor and units == "time":
        unit = {"hours": "hour", "minutes": "minute"}.get(unit, unit)
    return f"{value // factor:,} {unit}"


def limits_tables() -> dict[str, str]:
    sections = re.findall(r"^\[(.+)\]\n((?:\|.*\n)+)", read("tests/limits.txt"), re.M)
    return {f"tests/limits.txt, {name}": re.sub(r"{(.*?)}", limit, rows) for name, rows in sections}


def outdated() -> dict[str, str]:
    """The right text of each file that has another one."""
    tables = {**settings_tables(), "metrics": metrics_table(), **limits_tables()}
    marked = [name for page in PAGES for _, name in MARKED.findall(read(page))]
    if unmatched := set(tables) ^ set(marked):
        sys.exit("\n".join(f"tables.py: <!-- table: {name} --> needs both a source and a place on a page" for name in sorted(unmatched)))
    texts = {page: MARKED.sub(lambda place: place[1] + tables[place[2]], read(page)) for page in PAGES}

    schema = json.loads(read(SCHEMA))
    schema["definitions"]["settings"]["propertyNames"]["enum"] = sorted(name for _, name, _, _ in settings())
    texts[SCHEMA] = json.dumps(schema, indent=4) + "\n"
    return {path: text for path, text in texts.items() if text != read(path)}


if __name__ == "__main__":
    for path, text in outdated().items():
        (ROOT / path).write_text(text, encoding="utf-8")
        print(f"rewrote {path}")
