"""Each command line that a page or a message names has a command that exists, and only flags that its help lists."""
import functools
import pathlib
import re
import unittest

import remora

ROOT = pathlib.Path(__file__).resolve().parents[2]
# A command line is quoted, or begins a line of a code block. It ends where a comment, another program or its arguments begin.
COMMAND = re.compile(r"`remora ([a-z][^`]*)`|^(?: {4,}|\$ )?remora ([a-z].*)", re.M)
END = re.compile(r" -- |[#|;&]|\$\(")
FLAG = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*(?![\w%-])")
HASH_LABELS = {"certificate", "data", "gate", "hello", "key id", "metadata", "orig", "own words", "revocation", "span"}  # "remora …" in the formats
CONTINUATION = re.compile(r'"\s*\\?\n\s*f?"|\\\n')


@functools.cache
def help_of(*words):
    return remora.run(*words, "--help").stdout.decode()


@functools.cache
def commands():
    return {tuple(name.split()) for name in re.findall(r"^  ([a-z]+(?: [a-z][a-z-]*)?) ", help_of() + help_of("volume"), re.M)}


def problems(text):
    for quoted, printed in COMMAND.findall(CONTINUATION.sub("", text).replace("\\n", " ")):
        line = END.split(quoted or printed)[0]
        words = tuple(re.match(r"[a-z\s-]*", line)[0].split()[:2])
        command = words if words in commands() else words[:1]
        if command in commands():
            listed = {"--help", *FLAG.findall(help_of(*command))}
            yield from (f"remora {' '.join(command)} has no {flag}" for flag in FLAG.findall(line) if flag not in listed)
        elif " ".join(words) not in HASH_LABELS and not any(known[:1] == words for known in commands()):
            yield f"there is no remora {' '.join(words)}"


class Commands(unittest.TestCase):
    def test_pages_and_messages(self):
        patterns = "README.md", "docs/**/*.md", "docs/**/*.yml", "*/src/**/*.[ch]", "node/src/**/*.js", "node/helm/**/*.*", "node/python/src/**/*.py"
        found = [f"{path.relative_to(ROOT)}: {problem}" for pattern in patterns for path in ROOT.glob(pattern)
                 for problem in problems(path.read_text(encoding="utf-8"))]
        self.assertFalse(found, "\n" + "\n".join(found))

    def test_mistakes_are_found(self):
        self.assertEqual(list(problems('"see `remora volume "\n    "status`"\n    remora ls v --json --deep | sort --unique\n')),
                         ["there is no remora volume status", "remora ls has no --deep"])


if __name__ == "__main__":
    unittest.main()
