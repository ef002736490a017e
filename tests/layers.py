#!/usr/bin/env python3
"""Checks the diagram at the top of docs/internals/architecture.md against the sources.

A file may include the headers and call the functions of its own layer and of the layers below it. The folders inside a layer must
not depend on each other in a cycle. A public header belongs to the highest layer that implements it or that it includes.
The files directly in src/ assemble the programs, and are above all layers.

usage: layers.py [ROOT]   prints each violation, and fails if there is any
"""

import collections
import graphlib
import pathlib
import re
import sys
from collections.abc import Iterator

import names

Path = pathlib.Path
ROW = re.compile(r"^(\w*) +│ (\w+)/ ", re.MULTILINE)
INCLUDE = re.compile(r'^#include "(.*)"', re.MULTILINE)
NOT_CODE = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\])'|(?:\bstruct |\benum |->|\.)\w+""", re.DOTALL)


def read_diagram(root: Path) -> list[Path]:
    """The folders of the layers, from the bottom up."""
    layers: list[Path] = []
    library = ""
    for label, layer in ROW.findall((root / "docs/internals/architecture.md").read_text(encoding="utf-8")):
        library = label or library
        layers.insert(0, root / library / "src" / layer)
    return layers


class Sources:
    """The C files of the libraries, and what each of them uses."""

    def __init__(self, layers: list[Path]) -> None:
        self.layers = layers
        self.libraries = sorted({layer.parent.parent for layer in layers})
        self.search_path = [library / part for library in self.libraries for part in ("src", "include")]
        files = [path for folder in self.search_path for path in sorted(folder.rglob("*.[ch]"))]
        self.definitions = {name: path for path in files if path.suffix == ".c" for name in names.functions(path)[0] if name != "main"}
        self.uses = {path: dict(self.find_uses(path)) for path in files}
        self.heights: dict[Path, int] = {}

    def find_uses(self, path: Path) -> Iterator[tuple[str, Path]]:
        """The headers and functions that a file names, each with the file that provides it."""
        text = path.read_text(encoding="utf-8")
        for name in INCLUDE.findall(text):
            yield from [(name, (folder / name).resolve()) for folder in (path.parent, *self.search_path) if (folder / name).exists()][:1]
        words = set(re.findall(r"\w+", NOT_CODE.sub(" ", text))).difference(*names.functions(path))
        yield from ((word, self.definitions[word]) for word in sorted(words) if word in self.definitions)

    def height(self, path: Path) -> int:
        """The index of the file's layer."""
        if path not in self.heights:
            if path.parent.parent.name == "include":
                self.heights[path] = max(map(self.height, self.uses[path].values()), default=0)
            else:
                self.heights[path] = next((i for i, layer in enumerate(self.layers) if path.is_relative_to(layer)), len(self.layers))
        return self.heights[path]

    def module(self, path: Path) -> Path | None:
        """The folder directly inside a layer that contains the file."""
        return next((folder for folder in path.parents if folder.parent in self.layers), None)


def unlisted_folders(root: Path, sources: Sources) -> Iterator[str]:
    for library in sources.libraries:
        listed = {layer.name for layer in sources.layers if layer.is_relative_to(library)}
        for name in sorted(listed ^ {path.name for path in (library / "src").iterdir() if path.is_dir()}):
            yield f"{library}/src/{name}: the folders and the diagram disagree"
        for path in sorted((root / "tests/unit" / library.name).glob("*")):
            if path.name not in listed:
                yield f"{path}: unit tests belong in the folder of their layer"


def upward_uses(sources: Sources) -> Iterator[str]:
    for path, uses in sources.uses.items():
        if above := [name for name, provider in uses.items() if sources.height(provider) > sources.height(path)]:
            yield f"{path} uses a higher layer: {', '.join(above)}"


def cycles(sources: Sources) -> Iterator[str]:
    """One cycle for each layer that has any, with an example of each of its edges."""
    graphs: dict[Path, dict[Path, dict[Path, str]]] = collections.defaultdict(dict)
    for path, uses in sources.uses.items():
        user = sources.module(path)
        for name, provider in uses.items():
            if user and provider.parent != path.parent and (used := sources.module(provider)) and user != used and user.parent == used.parent:
                graphs[user.parent].setdefault(user, {})[used] = f"{path.relative_to(user.parent)} uses {name}"
    for layer, graph in graphs.items():
        try:
            graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as error:
            ring = error.args[1]
            yield f"{layer} has a cycle: " + "; ".join(graph[user][used] for used, user in zip(ring, ring[1:]))


def main() -> int:
    root = Path(sys.argv[1]).resolve() if sys.argv[1:] else names.ROOT
    layers = read_diagram(root)
    if not layers:
        sys.exit("docs/internals/architecture.md has no diagram of the layers")
    sources = Sources(layers)
    violations = [*unlisted_folders(root, sources), *upward_uses(sources), *cycles(sources)]
    for violation in violations:
        print(violation.replace(f"{root}/", ""))
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
