"""The handwritten tables in docs/reference agree with the program. test_logs.py compares the log events, and tests/tables.py generates
the settings, metrics and limits."""
import json
import re
import unittest

import guides
import remora
from c_constants import constant

ROOT = guides.DOCS.parent


def read(pattern: str) -> str:
    return "".join(path.read_text(encoding="utf-8") for path in ROOT.glob(pattern))


def table(page: str, heading: str, index: int = 0) -> list[list[str]]:
    """The rows of one of a section's tables, without the header."""
    body = re.findall(r"^\|-.*\n((?:\|.*\n)+)", guides.section(f"reference/{page}", heading), re.M)[index]
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in body.splitlines()]


def quoted(*cells: str) -> list[str]:
    return re.findall(r"`([\w.]+)`", " ".join(cells))


def array(path: str, name: str) -> str:
    """The initializer of an array in a source below node/src."""
    return re.search(rf"\b{name}\[\w*\]\S*(?:\(.*\))? = {{((?s:.*?))}};", read(f"node/src/{path}"))[1]


def strings(source: str) -> list[str]:
    return re.findall(r'"([\w.]+)"', source)


def exit_codes() -> dict[str, int]:
    return {name: int(code) for name, code in re.findall(r"(CLI_\w+) = (\d+),", read("node/src/tools/cli/cli.h"))}


def rows(page: str, heading: str) -> list[list[str]]:
    return [line[2:-2].split(" | ") for line in guides.section(f"reference/{page}", heading).splitlines() if line.startswith("| `")]


def names(page: str, heading: str) -> set[str]:
    """The names in the first column, without their labels."""
    return {name for row in rows(page, heading) for name in re.findall(r"`(\w+)[`{]", row[0])}


class Tables(unittest.TestCase):
    def test_each_node_of_the_chart_accepts_the_generated_list_of_settings(self) -> None:
        schema = json.loads(read("node/helm/values.schema.json"))
        for part in "voters", "csi", "sidecar":
            self.assertEqual(schema["properties"][part]["properties"]["settings"], {"$ref": "#/definitions/settings"})

    def test_api_methods(self) -> None:
        headings = " ".join(re.findall(r"^###? .*", read("docs/reference/api.md"), re.M))
        self.assertEqual(set(re.findall(r"\w+\.\w+", headings)), set(re.findall(r'{"(\w+\.\w+)",', read("node/src/services/api/methods.c"))))

    def test_error_symbols(self) -> None:
        self.assertEqual(names("api.md", "Errors"), set(re.findall(r" X\(([A-Z]+),", read("replica/include/replica/error.h"))))

    def test_exit_codes(self) -> None:
        listed = {int(code): meaning for code, meaning in table("cli.md", "Exit codes")}
        self.assertCountEqual(listed, exit_codes().values())
        summary = remora.run("--help").stdout.decode().partition("Exit codes:")[2].partition(".")[0]
        self.assertEqual({code: meaning.split()[0].strip(",:") for code, meaning in listed.items()},
                         {int(code): word for code, word in re.findall(r"(\d+)\s(\w+)", summary)})


class S3(unittest.TestCase):
    def test_causes_with_their_exit_codes(self) -> None:
        cases = re.findall(r"((?: +case \w+:\n)+) +return (\w+);", read("node/src/tools/cli/exit.c"))
        exits = {error: name for labels, name in cases for error in re.findall(r"REPLICA_E_(\w+)", labels)}
        causes = re.findall(r'X\(\w+, "(\w+)", (\w+)\)', read("node/src/platform/s3/error.h"))
        self.assertEqual({cause: int(row[1]) for row in table("s3.md", "Errors") for cause in quoted(row[0])},
                         {cause: exit_codes()[exits.get(error, "CLI_FAILED")] for cause, error in causes})

    def test_variables(self) -> None:
        cells = [row[0] for row in table("s3.md", "Settings")] + [row[1] for row in table("s3.md", "Credentials")]
        self.assertEqual(set(re.findall(r"AWS_\w+", " ".join(cells))), set(re.findall(r'"(AWS_\w+)"', read("node/src/platform/s3/*.c"))))

    def test_the_profile_key_of_each_setting(self) -> None:
        found = re.findall(r'_(s3_)?setting\(profile,\s+"(\w+)",\s+"(\w+)"', read("node/src/platform/s3/settings.c") + read("node/src/platform/s3/profile.c"))
        listed = {quoted(row[0])[-1]: row[1] for row in table("s3.md", "Settings") if row[1] and "`endpoint_url`" not in row[1]}
        self.assertEqual(listed, {variable: f"`{key}`" + (" under `s3 =`" if nested else "") for nested, variable, key in found})

    def test_defaults(self) -> None:
        listed = {quoted(row[0])[0]: row[2] for row in table("s3.md", "Settings")}
        self.assertIn(f'region : "{listed["AWS_REGION"].split("`")[1]}"', read("node/src/platform/s3/settings.c"))
        self.assertEqual([float(number) for number in re.findall(r"\d+(?:\.\d+)?", re.sub(r"\(.*\)", "", listed["AWS_MAX_ATTEMPTS"]))],
                         [constant("client.ATTEMPTS_DEFAULT"), constant("client.BACKOFF_MS_DEFAULT") / 1000,
                          constant("client.BACKOFF_MS_MAX") / 1000, constant("client.THROTTLE_MS") / 60_000])

    def test_sources_of_credentials_in_their_order(self) -> None:
        listed = [quoted(row[0])[0] for row in table("s3.md", "Credentials")]
        self.assertEqual({"none", *listed, "file", "metadata"}, set(strings(array("platform/s3/chain.c", "NAMES"))))  # The last two are not AWS's.
        source_of = {"credentials_file": "profile", "config_file": "profile", **dict.fromkeys(("assumed_role", "sso", "login", "legacy_files"), "cli")}
        steps = re.findall(r"try_(\w+)", array("platform/s3/chain.c", "LINKS"))
        self.assertEqual(listed, [source_of.get(step, step) for step in steps])

    def test_the_profile_keys_of_credentials(self) -> None:
        found = re.findall(r's3_profile_(?:setting|in_file)\([^()]*"([a-z0-9_]+)"\)', read("node/src/platform/s3/chain.c"))
        listed = quoted(*(row[1] for row in table("s3.md", "Credentials")))
        self.assertEqual({key for key in listed if key.islower()}, set(found))


class Csi(unittest.TestCase):
    def test_attributes(self) -> None:
        source = array("tools/csi/attributes.c", "ATTRIBUTES").replace("CSI_ATTRIBUTES_VOLUME", '"volume"')
        choose_data = re.findall(r'{"(\w+)",', source)
        found = choose_data + re.findall(r'\.attribute = "(\w+)"', read("node/src/platform/config/mount_options.c"))
        listed = {name: row[1] for row in table("csi.md", "Attributes") for name in quoted(row[0])}
        self.assertCountEqual(listed, found)
        # A StorageClass takes all but the first three.
        self.assertCountEqual(list(listed)[:3], choose_data)
        self.assertEqual(listed["timeout"], f"{constant('mount_options.TIMEOUT_MS') // 1000} s; read-only {constant('READ_ONLY_TIMEOUT_MS') // 60000} minutes")

    def test_calls(self) -> None:
        self.assertCountEqual([call for row in table("csi.md", "Calls") for call in row[0].split(", ")],
                              re.findall(r'"/csi\.v1\.\w+/(\w+)"', array("tools/csi/methods.c", "METHODS")))

    def test_the_users_of_the_nodes(self) -> None:
        listed = {row[0]: row[1] for row in table("csi.md", "Security")}
        for process, template in ("cache node", "csi"), ("provisioner", "provisioner"):
            user = re.search(r'"remora.podSecurity" (\d+)', read(f"node/helm/templates/{template}.yaml"))[1]
            self.assertEqual(listed[process], f"user {user}")


class AuditRecords(unittest.TestCase):
    # Where each route names its events. The dashboard's calls go through the API.
    EVENTS = {
        "mount": ("fs/mount/**/*.c", r'(?:event = |mount_audited_inode\(req, inode, )"(\w+)"'),
        "api": ("services/api/audit_call.c", r'(?:{"\w+\.\w+", |record_of_session\([\w>-]+, )"(\w+)"'),
        "hub": ("services/mirror/server.c", r'\.event = .* "(\w+)" : "(\w+)"'),
        "peer": ("daemon/audit/peers.c", r'(?:\[GOSSIP_ACCESS_\w+\]|\.event) = "(\w+)"'),
        "node": ("daemon/audit/*.c", r'(?:_NODE, \.event = |record_key\(audit, |"event", )"(\w+)"'),
        "any": ("daemon/audit/record.c", r'\.event = "(\w+)"'),
    }

    def test_routes(self) -> None:
        meaning = {row[0]: row[1] for row in table("audit-records.md", "Records")}["`route`"]
        self.assertCountEqual(quoted(meaning), strings(array("daemon/audit/record.c", "ROUTES")))

    def test_events_with_their_routes(self) -> None:
        listed = {(event, route.replace("dashboard", "api")) for events, routes, _ in table("audit-records.md", "Records", 1)
                  for event in quoted(events) for route in routes.split(", ") if "." not in event}
        found = {(event, route) for route, (path, pattern) in self.EVENTS.items()
                 for match in re.finditer(pattern, read(f"node/src/{path}")) for event in match.groups()}
        self.assertEqual(listed, found)
        # A literal event in any other source must be listed too.
        self.assertLessEqual(set(re.findall(r'\.event = "(\w+)"', read("node/src/**/*.c"))), {event for event, _ in listed})

    def test_the_methods_that_are_named_as_events(self) -> None:
        listed = {event for row in table("audit-records.md", "Records", 1) for event in quoted(row[0]) if "." in event}
        self.assertLessEqual(listed, set(strings(read("node/src/services/api/methods.c"))))

    def test_fields(self) -> None:
        keys = re.findall(r'(?:audit_line_\w+|audit_record_path|add_path)\((?:[\w&.>-]+, )+(?:\S+ \? "(\w+)" : )?"(\w+)"', read("node/src/**/*.c"))
        found = {"seq", "time", "hash", *filter(None, sum(keys, ())), *strings(array("services/api/audit_call.c", "COPIED"))}
        common = {field for row in table("audit-records.md", "Records") for field in quoted(row[0])}
        of_events = {field for row in table("audit-records.md", "Records", 2) for field in quoted(row[1])}
        self.assertEqual(common | of_events, found)


class Mountd(unittest.TestCase):
    def test_flags(self) -> None:
        listed = {row[0].strip("`-").split()[0]: row for row in table("mountd.md", "The mount helper")}
        self.assertCountEqual([*listed, "help"], strings(array("main_mountd.c", "FLAGS")))
        self.assertEqual(listed["socket"][1], f"`{constant('main_mountd.SOCKET_DEFAULT')}`")
        self.assertIn(f"up to {constant('MOUNTD_USERS_MAX')} times", listed["user"][2])

    def test_requests(self) -> None:
        kinds = {"any": "HOLD DROP CLEAR UNREGISTER", "mount": "MOUNT", "bind": "BIND", "unmount, or raise the read-ahead": "UNMOUNT TUNE",
                 "get mounts back": "HELLO GET", "look up a path": "LOOKUP", "examine a closing thread": "CLOSER",
                 "examine an interrupted thread": "SIGNALS", "run a notifier": "NOTIFIER", "register a file": "REGISTER"}
        listed = dict(table("mountd.md", "Security"))
        self.assertCountEqual(listed, kinds)
        self.assertCountEqual([*" ".join(kinds.values()).split(), "KINDS"],
                              re.findall(r"^    MOUNTD_(\w+),", read("node/src/fs/mountd/message.h"), re.M))
        self.assertIn(f"user {constant('NOTIFIER_USER')},", listed["run a notifier"])

    def test_the_wait_for_a_helper(self) -> None:
        self.assertIn(f"waits {constant('client.RESTART_S')} s", dict(table("mountd.md", "When one of them stops"))["both at once"])


class HubEndpoint(unittest.TestCase):
    def test_how_long_answers_are_cached(self) -> None:
        text = guides.section("reference/hub-endpoint.md", "What is cached")
        refresh_s = constant("config.refresh_ms") // 1000
        self.assertIn(f"`--hub-refresh` ({refresh_s} s)", text)
        self.assertIn(f"valid for {constant('GRACE_PERIODS')} times `--hub-refresh` (one hour)", text)
        self.assertEqual(constant("GRACE_PERIODS") * refresh_s, 3600)

    def test_the_times_of_failures(self) -> None:
        milliseconds = {"two seconds": 2000, "five seconds": 5000, "a minute": 60_000}
        results = " ".join(row[1] for row in table("hub-endpoint.md", "Failures during a download"))
        self.assertEqual([milliseconds.get(time, time) for time in re.findall(r"\w+ (?:second|minute)s?", results)],
                         [constant("claim.TTL_MS"), constant("body.TRICKLE_MS"), constant("body.SILENCE_MS")])


if __name__ == "__main__":
    unittest.main()
