#!/usr/bin/env python3
"""Checks that the user docs and everything that the programs print use the field's standard terms.

Only prose is checked. Names that programs depend on (API methods, flags, JSON keys, log events, metrics) and quoted program output may
contain any word: in Markdown, write them as code.

The README, the concepts, the guides and the messages are held to the glossary: they may not use the terms of the reference pages.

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

GLOSSARY_TERMS_MAX = 45

# Terms that only the reference needs: each pattern, with the page in docs/reference that defines it, and what to write elsewhere.
REFERENCE_TERMS = {
    r"voters?": ("api.md", "storage node"),
    r"replicas?": ("api.md", "copy"),
    r"founders?": ("api.md", "the first storage nodes"),
    r"blobs?": ("api.md", "file, or file data"),
    r"content ids?": ("api.md", "hash"),
    r"drafts?": ("api.md", "uncommitted file or changes"),
    r"tombstones?": ("api.md", "deletion"),
    r"private views?": ("api.md", "ordinary mount, or view without a label"),
    r"operators?": ("api.md", "administrator"),
    r"leftovers?": ("mount.md", "uncommitted changes"),
    r"abandoned": ("saves.md", "unfinished"),
    r"(?:sets?|setting) (?:\w+ )?aside": ("mount.md", "move to lost+found"),
    r"keepers?": ("mount.md", "the process that holds the mounts"),
    r"archivers?": ("bucket-volumes.md", "the storage node that uploads"),
    r"fenced": ("bucket-volumes.md", "read-only, or taken over"),
    r"scattered reads?": ("caching.md", "small random read"),
    r"resolved versions?": ("guarantees.md", "the target of @current"),
    r"rescued cop(?:y|ies)": ("repairs.md", "the copy of a lost state"),
    r"quarantine": ("repairs.md", "the name of the directory"),
    r"(?:the|its|volume's) map": ("repairs.md", "metadata"),
}
# Other systems have their own meaning of "blob": Azure, git and the browser.
OTHER_BLOBS = re.compile(r"azure|cloud|download/checksum\.c|dashboard/serve\.c")
# Commands and options have these words in their names. So have the labels of aligned output, which repeat the JSON keys.
NAMES_IN_TEXT = re.compile(r"volume voters|--role voter|\b(?:voters|fenced)(?= {2})")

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


def find_terms(text: str, terms: dict[str, str]) -> list[tuple[int, str, str]]:
    """The line (from 0), the wording and the replacement of each of these terms. Words inside flags, identifiers and paths do not count."""
    prose = NOT_PROSE.sub(lambda match: blank(match[0]), text)
    found = []
    for pattern, replacement in terms.items():
        phrase = pattern.replace(" ", r"\s+")
        for match in re.finditer(rf"(?<![\w./-])(?:{phrase})(?![\w/=-]|\.\w)", prose, re.I):
            found.append((prose.count("\n", 0, match.start()), " ".join(match[0].split()), replacement))
    return sorted(found)


def retired_terms(text: str) -> list[tuple[int, str, str]]:
    """The terms that no text for users may have."""
    return find_terms(text, RETIRED)


def reference_terms(text: str, path: pathlib.Path) -> list[tuple[int, str, str]]:
    """The terms that only the reference may have."""
    terms = {pattern: replacement for pattern, (_, replacement) in REFERENCE_TERMS.items()}
    if OTHER_BLOBS.search("/".join(path.parts[-2:])):
        del terms["blobs?"]
    return find_terms(NAMES_IN_TEXT.sub(lambda match: blank(match[0]), text), terms)


def is_held_to_glossary(path: pathlib.Path) -> bool:
    """Python's strings are mostly docstrings, which form a reference page. The simulator is for contributors."""
    if path.suffix == ".md":
        return path.parent.name == "guides" or path in (ROOT / "README.md", ROOT / "docs/README.md", ROOT / "docs/concepts.md")
    return path.suffix != ".py" and ROOT / "sim" not in path.parents


def glossary_problems() -> Iterator[str]:
    """The glossary stays short, and each term that it leaves to the reference is defined there, in italics."""
    glossary = (ROOT / "docs/reference/glossary.md").read_text(encoding="utf-8")
    _, *terms = re.findall(r"^\| (.+?) \|", glossary, re.M)
    if len(terms) > GLOSSARY_TERMS_MAX:
        yield f"glossary.md: {len(terms)} terms, but at most {GLOSSARY_TERMS_MAX} are allowed; define a rare one on its reference page"

    for pattern, (page, _) in REFERENCE_TERMS.items():
        definitions = re.findall(r"(?<!\*)\*([\w ]+)\*", (ROOT / "docs/reference" / page).read_text(encoding="utf-8"))
        if not any(re.fullmatch(pattern, article + term, re.I) for term in definitions for article in ("", "the ")):
            yield f'{page}: does not define "{pattern}"'
        if any(re.fullmatch(pattern, term) for term in terms):
            yield f'glossary.md: "{pattern}" belongs only in {page}'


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
    """Prints each term that is out of place, and fails if there is any."""
    pages = [pathlib.Path(name).absolute() for name in arguments] or user_pages()
    texts = [(page, 1, markdown_prose(page.read_text(encoding="utf-8"))) for page in pages]
    problems = []
    if not arguments:
        texts += messages()
        problems += glossary_problems()

    for path, first_line, text in texts:
        found = retired_terms(text)
        if is_held_to_glossary(path):
            found += reference_terms(text, path)
        problems += [f'{path}:{first_line + line}: "{wording}": write {replacement}' for line, wording, replacement in found]

    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
