"""Checks that `status`, `doctor` and the dashboard name the same problem, with the same remedy."""
import json
import os
import sys
import urllib.parse
from collections.abc import Callable
from typing import Any

import remora

sys.path.append(os.path.join(os.path.dirname(__file__), "../browser"))
from browser import Visitor  # noqa: E402

# `doctor` has tested the links, and so can give better advice than the node.
BLAMES_NETWORK = "the nodes may be healthy"


class Examiner:
    """`run` runs the words of a command on the node's machine, and returns its output whatever its exit code."""

    def __init__(self, run: Callable[[str], str], page_port: int) -> None:
        self.run, self.page_port = run, page_port

    def ask_dashboard(self) -> list[dict[str, Any]]:
        url = json.loads(self.run("dashboard --json"))["url"]
        visitor = Visitor(self)
        visitor.enter(urllib.parse.parse_qs(urllib.parse.urlsplit(url).fragment)["link"][0])
        return visitor.call("node.health")["problems"]

    def find_disagreement(self, problem: dict[str, Any]) -> str | None:
        text, remedy, is_error = problem["text"], problem["remedy"], problem["severity"] == "error"

        screen = self.run("status")
        if f"{text}; {remedy}\n" not in screen or (is_error and " is working " in screen):
            return screen

        findings = json.loads(self.run("doctor --json"))["findings"]
        same = [one for one in findings if (one["text"], one["state"]) == (text, "wrong" if is_error else "warning")]
        if not any(one["advice"] == remedy or BLAMES_NETWORK in one["advice"] for one in same):
            return "\n".join(str(one) for one in findings if one["state"] != "well")
        return None

    def expect(self, *codes: str) -> str:
        """Waits until all three name a problem with one of these codes. Returns its text and its remedy."""
        obstacle = ""

        def agree() -> str | None:
            nonlocal obstacle
            problems = self.ask_dashboard()
            problem = next((one for one in problems if one["code"] in codes), None)
            if problem is None:
                obstacle = f"the dashboard has only {problems}"
            elif (other := self.find_disagreement(problem)) is not None:
                obstacle = f"the dashboard has {problem}, but a command says:\n{other}"
            else:
                return f"{problem['text']}; {problem['remedy']}"
            return None

        return remora.wait_for(lambda: f"no agreement on {' or '.join(codes)}\n{obstacle}", agree)

    def expect_gone(self, *codes: str) -> None:
        remora.wait_for(lambda: f"the remedy does not end {' or '.join(codes)}\n{self.run('status')}",
                        lambda: not any(one["code"] in codes for one in self.ask_dashboard()))
