"""Whatever names a page under docs/ leads there: links between pages, and comments and messages that name a page and one of its headings.
Pages name sources that are there, and the simulator tests that are there.
usage: references.py   prints what leads nowhere, and fails if there is any"""
import os
import re
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
LINK = re.compile(r"\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)")
# docs/PAGE.md, "Heading": in a comment or a message that may go on in the next line
NAMED = re.compile(r'docs/((?:guides/|reference/|internals/)?[a-z0-9-]+\.md)(?:,?[\s*#/"\\]*\\?"([A-Z][^"\\]*)\\?")?')
SOURCE = re.compile(r"`([\w/.-]+\.(?:c|h|py|sh))`")
TEST = re.compile(r'"(test_\w+)/(\w+)"')  # as sim/src/mutant/ names the test that catches a missing safeguard
EXAMPLES = {"test_NAME.c", "app.c"}  # whoever reads them thinks of a file of his own
BREAK = re.compile(r'"\n\s*"|\n[\s*/#]*')


def headings(path: str) -> dict[str, str]:
    """The headings of a page, by the anchors that they get."""
    with open(path, encoding="utf-8") as page:
        text = re.sub(r"^```.*?^```", "", page.read(), flags=re.M | re.S)
    titles = re.findall(r"^#+ (.*)$", text, flags=re.M)
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-"): title for title in titles}


def broken_links(name: str) -> list[str]:
    """The links of a page that lead nowhere."""
    with open(os.path.join(ROOT, name), encoding="utf-8") as page:
        text = re.sub(r"`[^`\n]*`", "", page.read())
    found = []
    for target, anchor in LINK.findall(text):
        path = os.path.normpath(os.path.join(ROOT, os.path.dirname(name), target)) if target else os.path.join(ROOT, name)
        if not os.path.exists(path) or (anchor and path.endswith(".md") and anchor not in headings(path)):
            found.append(f"{name}: no {target}{'#' + anchor if anchor else ''}")
    return found


def missing_sources(name: str, files: list[str]) -> list[str]:
    """The sources that a page names, by their path or the end of it, and that are not there."""
    with open(os.path.join(ROOT, name), encoding="utf-8") as page:
        named = set(SOURCE.findall(page.read())) - EXAMPLES
    return [f"{name}: no {source}" for source in sorted(named) if not any(f"/{file}".endswith(f"/{source}") for file in files)]


def broken_names(name: str) -> list[str]:
    """What a source says of pages and headings that are not there."""
    with open(os.path.join(ROOT, name), encoding="utf-8") as source:
        text = BREAK.sub(" ", source.read())
    found = []
    for page, title in NAMED.findall(text):
        path = os.path.join(ROOT, "docs", page)
        if not os.path.exists(path):
            found.append(f"{name}: no docs/{page}")
        elif title and title.rstrip(",.") not in headings(path).values():
            found.append(f'{name}: docs/{page} has no "{title}"')
    return found


def missing_tests(name: str, files: list[str]) -> list[str]:
    """The tests that a source names, by their file and function, and that are not there."""
    with open(os.path.join(ROOT, name), encoding="utf-8") as source:
        named = sorted(set(TEST.findall(source.read())))
    found = []
    for test, function in named:
        path = next((file for file in files if file.endswith(f"/{test}.c")), None)
        if path is None:
            found.append(f"{name}: no {test}.c")
            continue
        with open(os.path.join(ROOT, path), encoding="utf-8") as source:
            if not re.search(rf"\b{function}\(", source.read()):
                found.append(f"{name}: {path} has no {function}")
    return found


def main() -> int:
    """Looks through all that is under version control."""
    command = ["git", "-C", ROOT, "ls-files", "-co", "--exclude-standard"]
    files = [name for name in subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines() if os.path.exists(os.path.join(ROOT, name))]
    broken = []
    for name in files:
        if name.endswith(".md"):
            broken += broken_links(name) + missing_sources(name, files)
        if name.endswith((".c", ".h", ".py", ".sh", ".js", ".yml", ".service", ".conf")):
            broken += broken_names(name)
        if name.startswith("sim/src/mutant/"):
            broken += missing_tests(name, files)
    print("\n".join(broken), end="\n" if broken else "")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
