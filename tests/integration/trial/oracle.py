"""Compares a ledger with what another node reads. It knows these promises, and nothing of how Remora keeps them:

1. A file that is being saved is held. No commit has a torn or half-written checkpoint. A finished checkpoint
   waits for no other file.
2. A log is not held.
3. A save that its writer does not end never replaces newer work, and ends in lost+found. A new file stays at its
   path instead if its job went on to another change, as on a local disk.
4. Another node reads every write that has returned, or a later version. Where Remora has not promised to publish
   it, the user may instead be told, by an exit code or by `remora status`.
5. The same holds for a removal, unless only an unfinished save follows it, or its machine has lost power. Another
   node never has a removed checkpoint together with one that was finished later."""
import re
import time
from collections.abc import Callable, Iterator

import remora

from .fleet import Fleet
from .ledger import Ledger, Log, Removal, Save, Writer
from .machine import Machine

# That is 45 background intervals. A longer deadline would overlook a checkpoint that waits for a minute.
ARRIVAL_S = 45 * remora.SLOW
POLL_S = 0.2  # Each check reads the whole volume.
Files = dict[str, bytes]


def read_tree(api: remora.Api, view: bytes, directory: str = "") -> Files:
    files = {}
    for entry in api.call("fs.list", view=view, path=directory)["entries"]:
        path = f"{directory}/{entry['name']}".lstrip("/")
        if entry["kind"] == "file":
            files[path] = api.read(view, path)
        else:
            files |= read_tree(api, view, path)
    return files


def read_volume(reader: Machine, volume: str) -> Files:
    with reader.api() as api:
        return read_tree(api, api.view(volume, read_only=True))


def is_set_aside(data: bytes, files: Files) -> bool:
    return any(path.startswith("lost+found") and found == data for path, found in files.items())


def is_listed(ledger: Ledger, writer: Writer) -> bool:
    """Returns whether `status` says that the writer's machine has files which other nodes lack."""
    if not writer.machine.is_on:
        return False

    lines = writer.machine.status().splitlines()
    return any(ledger.volume in line and re.search("uncommitted|hidden|hides|beneath", line) for line in lines)


def is_told(ledger: Ledger, writer: Writer) -> bool:
    if writer.is_promised:
        return False

    # The user stays told if the machine is lost later.
    writer.was_told = writer.was_told or is_listed(ledger, writer)
    return writer.was_told


def describe(data: bytes | None) -> str:
    return "no such file" if data is None else f"{len(data)} bytes"


def find_missing_checkpoints(ledger: Ledger, files: Files) -> Iterator[str]:
    removed = {removal.path for removal in ledger.removals}

    for path in {save.path for save in ledger.saves if save.is_finished} - removed:
        # The newest version counts, unless it is accounted for elsewhere. Then the one before it counts.
        for save in reversed(ledger.versions(path)):
            if files.get(path) == save.data:
                break
            if ledger.was_overtaken and is_set_aside(save.data, files) and save is not ledger.saves[-1]:
                continue
            if not is_told(ledger, save.writer):
                yield f"{path} was saved with {len(save.data)} bytes, but another node reads {describe(files.get(path))}"
                break


def find_missing_logs(ledger: Ledger, files: Files) -> Iterator[str]:
    for log in ledger.logs:
        if files.get(log.path) == log.data or (ledger.was_overtaken and is_set_aside(log.data, files)):
            continue
        if not is_told(ledger, log.writer):
            yield f"the log {log.path} has {len(log.data)} bytes, but another node reads {describe(files.get(log.path))}"


def find_missing_unfinished(ledger: Ledger, files: Files) -> Iterator[str]:
    for save in ledger.saves:
        if save.is_finished or save.written == 0 or is_set_aside(save.returned(), files):
            continue
        if save.is_passed and files.get(save.path) == save.returned():
            continue
        if not is_told(ledger, save.writer):
            yield f"{save.written} bytes of an unfinished {save.path} are not in lost+found"


def find_missing_removals(ledger: Ledger, files: Files) -> Iterator[str]:
    for removal in ledger.removals:
        waits_for_save = removal.precedes_save and not removal.finished_later
        if removal.path not in files or waits_for_save or ledger.has_lost_power:
            continue
        if not is_told(ledger, removal.writer):
            yield f"{removal.path} was removed, but another node still has it"


def find_mixed(ledger: Ledger, files: Files) -> Iterator[str]:
    for removal in ledger.removals:
        for save in removal.finished_later:
            if removal.path in files and files.get(save.path) == save.data and not ledger.has_lost_power:
                yield f"another node has both {save.path} and {removal.path}, which was removed before"


def checkpoint_paths(ledger: Ledger) -> set[str]:
    return {save.path + suffix for save in ledger.saves for suffix in ("", ".tmp")}


def is_whole(ledger: Ledger, data: bytes) -> bool:
    """Returns whether the data is all that a save will ever have, and may be published."""
    return any((save.is_finished or save.is_passed) and save.returned() == data for save in ledger.saves)


def find_torn(reader: Machine, ledger: Ledger) -> Iterator[str]:
    """Reads the history, because a torn version may have been visible only for a moment."""
    with reader.api() as api:
        for path in sorted(checkpoint_paths(ledger)):
            for version in api.call("volume.history", name=ledger.volume, path=path)["versions"]:
                if version["deleted"] or version["lost"]:
                    continue
                view = api.view(f"{ledger.volume}@{version['commit']}")
                if not is_whole(ledger, api.read(view, path)):
                    yield f"the commit {version['commit']} has a torn {path} of {version['size']} bytes"


class Oracle:
    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet

    def _wait(self, reader: Machine, ledger: Ledger, find: Callable[[Files], list[str]]) -> None:
        """Waits until `find` sees no fault. A torn file or a mixed state ends the wait at once, because a reader may have used it."""
        faults: list[str] = []

        def is_decided() -> bool:
            time.sleep(POLL_S)
            try:
                files = read_volume(reader, ledger.volume)
            except (OSError, remora.ApiError) as error:
                faults[:] = [f"{reader.name} cannot read the volume: {error}"]
                return False

            mixed = list(find_mixed(ledger, files))
            faults[:] = mixed or find(files)
            return not faults or bool(mixed) or not all(is_whole(ledger, files[path]) for path in files.keys() & checkpoint_paths(ledger))

        remora.wait_for(lambda: f"in {ledger.volume}: " + "; ".join(faults), is_decided, ARRIVAL_S)
        faults[:0] = find_torn(reader, ledger)
        assert not faults, f"in {ledger.volume}: " + "; ".join(faults)

    def check_arrival(self, ledger: Ledger, entry: Save | Log) -> None:
        """The file reaches another node while its job goes on, whatever else that job has open."""
        reader = self.fleet.others(entry.writer.machine)[0]
        self.fleet.story.tell(reader.name, f"waits for {entry.path}")

        fault = f"{entry.path} with {len(entry.data)} bytes does not arrive while its job runs"
        self._wait(reader, ledger, lambda files: [] if files.get(entry.path) == entry.data else [fault])

    def check_removal(self, ledger: Ledger, removal: Removal) -> None:
        """The removal reaches another node while its job goes on, whatever that job has opened earlier."""
        reader = self.fleet.others(removal.writer.machine)[0]
        self.fleet.story.tell(reader.name, f"waits for the removal of {removal.path}")

        fault = f"the removal of {removal.path} does not arrive while its job runs"
        self._wait(reader, ledger, lambda files: [fault] if removal.path in files else [])

    def check_published(self, ledger: Ledger, machine: Machine) -> None:
        """What a retry needs has left this machine. Its unfinished saves may still be stored there."""
        reader = self.fleet.others(machine)[0]
        self.fleet.story.tell(reader.name, "waits for the finished checkpoints")

        self._wait(reader, ledger, lambda files: [*find_missing_checkpoints(ledger, files), *find_missing_logs(ledger, files)])

    def check_all(self, ledger: Ledger) -> None:
        """All jobs of the volume have ended, and so have their mounts."""
        writers = [writer.machine for writer in ledger.writers()]
        reader = min(self.fleet.members, key=writers.count)
        self.fleet.story.tell(reader.name, f"compares {ledger.volume} with the ledger")

        finders = find_missing_checkpoints, find_missing_logs, find_missing_unfinished, find_missing_removals
        self._wait(reader, ledger, lambda files: [fault for find in finders for fault in find(ledger, files)])
