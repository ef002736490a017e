"""Takes the place of a node's timer, so that a seed decides when background commits happen."""
import time
from collections.abc import Callable

import remora

STOPPED = "--background-commit", "86400"
POLL_S = 0.001


def poll(what: str, condition: Callable[[], object]) -> None:
    """Waits for something that normally takes a millisecond."""
    deadline = time.monotonic() + remora.READY_S
    while not condition():
        assert time.monotonic() < deadline, what
        time.sleep(POLL_S)


class Commit:
    """The background commits of a node. They have begun when the constructor returns."""

    def __init__(self, node: remora.Node, volume: str) -> None:
        self.volume = volume
        self.api = node.api()
        self.call = self.api.send("node.commit_now")

    def wait_until_captured(self) -> None:
        """Later changes are not in these commits, however long the commits still take."""
        def is_captured() -> bool:
            views = self.api.call("view.list", volume=self.volume, sizes=True)["views"]
            return self.call in self.api.replies or any(view["committing"] for view in views)

        poll("a background commit does not begin", is_captured)

    def has_ended(self) -> bool:
        self.api.call("node.info")  # An answer that was sent earlier arrives before this one.
        return self.call in self.api.replies

    def finish(self) -> None:
        with self.api:
            self.api.wait(self.call)
