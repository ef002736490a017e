"""The tables in docs/reference and the chart's schema agree with the program. test_logs.py compares the log events."""
import json
import re
import unittest

import guides
import remora

ROOT = guides.DOCS.parent


def read(pattern: str) -> str:
    return "".join(path.read_text(encoding="utf-8") for path in ROOT.glob(pattern))


def rows(page: str, heading: str) -> list[list[str]]:
    return [line[2:-2].split(" | ") for line in guides.section(f"reference/{page}", heading).splitlines() if line.startswith("| `")]


def names(page: str, heading: str) -> set[str]:
    """The names in the first column, without their labels."""
    return {name for row in rows(page, heading) for name in re.findall(r"`(\w+)[`{]", row[0])}


class Tables(unittest.TestCase):
    def settings(self) -> dict[str, tuple[str, str]]:
        """The variable and the help of each flag."""
        found = re.findall(r"^  --([a-z-]+)(.*)\n +(REMORA_\w+)", remora.run("node", "--help").stdout.decode(), re.M)
        return {name: (variable, text) for name, text, variable in found}

    def test_settings_with_their_variables_and_numeric_defaults(self) -> None:
        listed = {row[0].strip("`-").split()[0]: row for row in rows("settings.md", "Node settings")}
        self.assertEqual(set(listed), set(self.settings()))
        for name, (variable, text) in self.settings().items():
            self.assertEqual(listed[name][1], variable)
            if default := re.search(r"default:? (\d\w*)", text):
                self.assertRegex(listed[name][2], rf"^{default[1]}\b", name)

    def test_the_settings_that_the_chart_accepts(self) -> None:
        schema = json.loads(read("node/helm/values.schema.json"))
        self.assertEqual(set(schema["definitions"]["settings"]["propertyNames"]["enum"]), set(self.settings()))
        for part in "voters", "csi", "sidecar":
            self.assertEqual(schema["properties"][part]["properties"]["settings"], {"$ref": "#/definitions/settings"})

    def test_api_methods(self) -> None:
        headings = " ".join(re.findall(r"^###? .*", read("docs/reference/api.md"), re.M))
        self.assertEqual(set(re.findall(r"\w+\.\w+", headings)), set(re.findall(r'{"(\w+\.\w+)",', read("node/src/services/api/methods.c"))))

    def test_error_symbols(self) -> None:
        self.assertEqual(names("api.md", "Errors"), set(re.findall(r" X\(([A-Z]+),", read("replica/include/replica/error.h"))))

    def test_metrics(self) -> None:
        found = re.findall(r'"remora_([a-z_%]+)["{]', read("node/src/**/*.c"))
        self.assertEqual(names("monitoring.md", "Metrics"), {name.replace("%s", what) for name in found for what in ("commit", "reload")})


if __name__ == "__main__":
    unittest.main()
