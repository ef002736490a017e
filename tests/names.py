#!/usr/bin/env python3
"""Whether a function's name leads to its file.

A function that other files use is called library_file_verb (or file_verb inside a library): whoever meets its name in a call or a
backtrace opens the file whose name he finds in it. Where several files' names are in it, he takes the longest: quorum_mint_send
should be in quorum_mint.c, if there is one, rather than in quorum.c.

A function that only its file uses need not name it. But "begin" says nothing, and is found in twenty files.

usage: names.py            checks both against the bounds below
       names.py FOLDER…    also lists the functions of these folders that lead elsewhere, or nowhere
"""

import collections
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
LIBRARIES = ["replica", "gossip", "node", "sim"]

# Percent of the functions in a folder whose names lead to their files.
FOUND_MIN = 80

# So many files may have a function of their own under the same name.
SHARED_MAX = 10

# remora.h's functions are named for the programs that call them, and main for the system.
NAMED_FOR_OTHERS = re.compile(r"remora_\w+|main")

# What a name may begin with before it comes to the file.
LIBRARY = re.compile(r"((replica|gossip|node|cli)_)?(verb_)?")

# clang-format puts what a function returns, its name and its parameters before a brace that stands alone.
FUNCTION = re.compile(r"^((?:\w+[ *]+)+)(\w+)\([^;{}]*?\)\n\{", re.MULTILINE)


def functions(path):
    """The names of a file's functions: those that other files can use, and its own."""
    shared, own = [], []
    for returned, name in FUNCTION.findall(path.read_text(encoding="utf-8")):
        (own if {"static", "INLINE"} & set(returned.split()) else shared).append(name)
    return shared, own


def library_of(path):
    """The command line is a library of its own inside of node, and its names begin with cli_."""
    parts = path.relative_to(ROOT).parts
    return "cli" if "cli" in parts else parts[0]


def folder_of(path: pathlib.Path) -> pathlib.Path:
    """The folders inside fs/mount are parts of one module, and share its prefix and its public header."""
    return path.parent.parent if path.parent.parent.name == "mount" else path.parent


def keys(path):
    """What a name begins with that leads to this file: its own name, perhaps after its folder's."""
    folder = "contents" if path.parent.parent.name == "data" else folder_of(path).name  # one interface for the whole layer
    return path.stem, f"{folder}_{path.stem}"


def where_to(name, places):
    """The files whose keys match the most words of that name, with or without its library."""
    starts = 0, LIBRARY.match(name).end()
    for end in reversed([gap.start() for gap in re.finditer("_|$", name)]):
        if paths := {path for start in starts for path in places.get(name[start:end], ())}:
            return paths
    return set()


def main():
    files = {path: functions(path) for library in LIBRARIES for path in sorted((ROOT / library).rglob("src/**/*.c"))}
    counts = collections.defaultdict(lambda: [0, 0])
    owners = collections.defaultdict(set)
    places = collections.defaultdict(lambda: collections.defaultdict(set))
    for path in files:
        for key in keys(path):
            places[library_of(path)][key].add(path)
    failed = False
    for path, (shared, own) in files.items():
        folder = str(folder_of(path).relative_to(ROOT))
        for name in own:
            owners[name].add(path)
        for name in shared:
            if NAMED_FOR_OTHERS.fullmatch(name):
                continue
            leads = where_to(name, places[library_of(path)])
            counts[folder][0] += path in leads
            counts[folder][1] += 1
            if path not in leads and folder in sys.argv[1:]:
                print(f"{path.relative_to(ROOT)}: {name}", *(f"leads to {other.relative_to(ROOT)}" for other in sorted(leads)))
    for folder, (found, n) in sorted(counts.items()):
        if 100 * found < FOUND_MIN * n:
            print(f"{folder}: the names of {found} of {n} functions lead to their files, which is less than {FOUND_MIN} %;"
                  f" tests/names.py {folder} lists the others")
            failed = True
    for name, paths in sorted(owners.items()):
        if len(paths) > SHARED_MAX:
            print(f"{name}: {len(paths)} files have a function of that name, which says too little; at most {SHARED_MAX} may")
            failed = True
    return failed


if __name__ == "__main__":
    sys.exit(main())
