"""A user reads the README, the concepts and one guide. Checks that these stay short, that the index lists each page, that each
guarantee has tests, that only the pages on upgrades speak of old releases, and that the generated tables are current.
usage: manual.py   prints the problems, and fails if there are any"""
import pathlib
import re
import sys
from collections.abc import Iterator

import tables

ROOT = pathlib.Path(__file__).resolve().parent.parent
WORDS_MAX = 4000  # as `wc -w` counts them, with code and tables
README_PAGES_MAX = 20
OLD_RELEASE = re.compile(r"\b(?:[Rr]elease|(?:nodes?|voters?|caches?|mounts?) of|older than|upgraded from) 0\.\d\b(?! ?m?s\b)")

def read(page: str) -> str:
    return (ROOT / page).read_text(encoding="utf-8")

def problems() -> Iterator[str]:
    for guide in sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("docs/guides/*.md")):
        words = sum(len(read(page).split()) for page in ("README.md", "docs/concepts.md", guide))
        if words > WORDS_MAX:
            yield f"{guide}: {words} words with the README and the concepts, but at most {WORDS_MAX} are allowed; shorten it, or split it by job"
    for page in sorted([*ROOT.glob("docs/guides/*.md"), *ROOT.glob("docs/reference/*.md")]):
        if f"]({page.relative_to(ROOT / 'docs')})" not in read("docs/README.md"):
            yield f"{page.relative_to(ROOT)}: the index in docs/README.md does not list it"
    linked = set(re.findall(r"\]\((docs/[^)#]+)", read("README.md")))
    if len(linked) > README_PAGES_MAX:
        yield f"README.md: links to {len(linked)} pages, but at most {README_PAGES_MAX} are allowed; list the others in docs/README.md"
    tests = read("docs/internals/guarantees.md")
    for title in re.findall(r"^## (.*)", read("docs/reference/guarantees.md"), re.M):
        if not re.search(rf"^\| \[{re.escape(title)}\]\(.*\) \| `test_", tests, re.M):
            yield f'docs/internals/guarantees.md: names no test for "{title}"'
    for page in sorted([*ROOT.glob("docs/guides/*.md"), *ROOT.glob("docs/reference/*.md")]):
        found = OLD_RELEASE.search(page.read_text(encoding="utf-8"))
        if found and page.name not in ("upgrades.md", "rollback.md", "old-releases.md"):
            yield f'{page.relative_to(ROOT)}: "{found[0]}" belongs in the upgrade guide or in old-releases.md; this page describes the current release'
    for path in tables.outdated():
        yield f"{path}: a generated table differs from its source; change only the source, and run `python3 tests/tables.py`"

if __name__ == "__main__":
    sys.exit("\n".join(problems()) or 0)
