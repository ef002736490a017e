#!/usr/bin/env python3
"""Checks that the user docs and everything that the programs print use the field's standard terms.

Only prose is checked. Names that programs depend on (API methods, flags, JSON keys, log events, metrics) and quoted program output may
contain any word: in Markdown, write them as code.

usage: terms.py          checks all user docs, help texts and messages
       terms.py FILE.md… checks these pages
"""
import ast
import pathlib
import re
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent

# Each pattern, with the term to use instead. Words that also have an ordinary meaning are matched only in the phrases that misuse them.
RETIRED = {
    r"processors?": "CPU, core or CPU time",
    r"verbs?": "command",
    r"contents": "file data",
    r"holders?|givers?": "peer or source",
    r"(?:lets?|letting) go|(?:gives?|gave|given|giving) way": "evict, release or free",
    r"(?:stands?|stood|standing) still": "is stalled",
    r"mend(?:s|ed|ing)?": "repair or fix",
    r"(?:is|are|was|were|found) well(?=\s*(?:[.,;:|)]|$))": "healthy or intact",
    r"anew": "again",
    r"(?:stop(?:s|ped)?|end(?:s|ed)?) in order(?! to\b| of\b)": "gracefully",
    r"candidates?": "storage node",
    r"seats?": "replica or voter",
    r"(?:begins?|began|begun|beginning) (?:a|the|another) cluster": "bootstrap",
    r"exchang(?:e|es|ed|ing) (?:(?:the|its|a) )?(?:cluster )?(?:keys?|credentials?)|(?:keys?|credentials?) (?:is|are) exchanged": "rotate",
    r"lesser (?:credentials?|keys?)": "scoped credential",
    r"rights": "permissions",
    r"the (?:node's )?page(?! cache| size| table)": "the dashboard",
    r"(?:a|each|every|two|one) looks?(?! up| at| for| like)": "a scan or a check",
    r"patience": "timeout",
    r"(?:nothing|no volume) names": "references",
    r"he|him|his|himself": "the user, the node or it",
}

# These pages are for contributors and use the vocabulary of the source code, which docs/internals/architecture.md defines.
INTERNAL_PAGES = re.compile(r"architecture|decisions|protocol.*|simulation|storage-format")
# Users read the strings in these files: help, errors, log lines, metric descriptions, the dashboard, docstrings and alerts.
MESSAGE_FILES = ["node/src/**/*.[ch]", "gossip/**/*.[ch]", "replica/src/**/*.[ch]", "replica/include/replica/error.h",
                 "sim/src/program/*.[ch]", "sim/src/mutant/mutants.c", "node/src/services/dashboard/page/*.js", "node/python/src/remora/*.py",
                 "docs/examples/alerts/remora.yml", "docs/examples/grafana/remora.json"]
# A string without a space is a name, such as a JSON key. So are these enumerated values.
NAMES_WITH_SPACES = {"no holder"}

C_STRING = r'"(?:[^"\\\n]|\\.)*"'
C_TOKEN = re.compile(rf"/\*.*?\*/|//[^\n]*|#include[^\n]*|_Static_assert\(.*?\);|'(?:[^'\\]|\\.)'"
                     rf"|(?P<text>{C_STRING}(?:[\s\\]*{C_STRING})*)", re.S)
SCRIPT_TOKEN = re.compile(rf"/\*.*?\*/|//[^\n]*|(?P<text>{C_STRING}|`(?:[^`\\]|\\.)*`)", re.S)
CODE_BLOCK = re.compile(r"^ *```.*?^ *```|(?<=\n\n)(?:(?: {4}[^\n]*)?\n)+", re.M | re.S)
NOT_PROSE = re.compile(r"`[^`]*`|\]\([^)]*\)|<!--.*?-->", re.S)


def blank(text: str) -> str:
    """Hides text from the patterns, and keeps its line numbers."""
    return re.sub(r"[^\n]", "~", text)


def markdown_prose(page: str) -> str:
    """A page without its code and link targets. Comments in code blocks are prose."""
    def comments(block: re.Match[str]) -> str:
        lines = (line.partition("# ") for line in block[0].split("\n"))
        return "\n".join(blank(code + mark) + comment for code, mark, comment in lines)

    return CODE_BLOCK.sub(comments, page)


def c_strings(source: str) -> Iterator[tuple[int, str]]:
    """The line and the text of each string in C source. Adjacent literals are joined, as the compiler joins them."""
    for token in C_TOKEN.finditer(source):
        if token["text"]:
            text = "".join(literal[1:-1] for literal in re.findall(C_STRING, token["text"]))
            yield source.count("\n", 0, token.start()) + 1, re.sub(r"\\\\f[BIR]|\\.", " ", text)


def script_strings(source: str) -> Iterator[tuple[int, str]]:
    """The line and the text of each quoted string in JavaScript, JSON or YAML, without the expressions in templates."""
    for token in SCRIPT_TOKEN.finditer(source):
        if token["text"]:
            yield source.count("\n", 0, token.start()) + 1, re.sub(r"\$\{[^}]*\}", "~", token["text"][1:-1])


def python_strings(source: str) -> Iterator[tuple[int, str]]:
    """The line and the text of each string and docstring in Python source."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.lineno, node.value


def retired_terms(text: str) -> list[tuple[int, str, str]]:
    """The line (from 0), the wording and the replacement of each retired term. Words inside flags, identifiers and paths do not count."""
    prose = NOT_PROSE.sub(lambda match: blank(match[0]), text)
    found = []
    for pattern, replacement in RETIRED.items():
        phrase = pattern.replace(" ", r"\s+")
        for match in re.finditer(rf"(?<![\w./-])(?:{phrase})(?![\w/=-]|\.\w)", prose, re.I):
            found.append((prose.count("\n", 0, match.start()), " ".join(match[0].split()), replacement))
    return sorted(found)


def user_pages() -> list[pathlib.Path]:
    """Every page that is not known to be internal, so that a new page is checked from the start."""
    pages = [ROOT / "README.md", ROOT / "node/python/README.md", *sorted((ROOT / "docs").rglob("*.md"))]
    return [page for page in pages if not INTERNAL_PAGES.fullmatch(page.stem)]


def messages() -> Iterator[tuple[pathlib.Path, int, str]]:
    """The file, the line and the text of each string in MESSAGE_FILES that is not a name."""
    for pattern in MESSAGE_FILES:
        paths = sorted(ROOT.glob(pattern))
        if not paths:
            sys.exit(f"terms.py: no file matches {pattern}; update MESSAGE_FILES")
        for path in paths:
            strings = {".c": c_strings, ".h": c_strings, ".py": python_strings}.get(path.suffix, script_strings)
            for line, text in strings(path.read_text(encoding="utf-8")):
                if " " in text and text not in NAMES_WITH_SPACES:
                    yield path, line, text


def main(arguments: list[str]) -> int:
    """Prints each retired term, and fails if there is any."""
    pages = [pathlib.Path(name) for name in arguments] or user_pages()
    texts = [(page, 1, markdown_prose(page.read_text(encoding="utf-8"))) for page in pages]
    if not arguments:
        texts += messages()
    status = 0
    for path, first_line, text in texts:
        for line, wording, replacement in retired_terms(text):
            print(f'{path}:{first_line + line}: "{wording}": write {replacement}')
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
