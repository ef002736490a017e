"""Judges a volume after its writer's machine has lost power. The volume need not show one instant then, but:

1. Each file has a version that the twin had, and that was complete.
2. A file that was synced survives.
3. No removal is published without the data that came before it, and no renamed directory without its files.
4. `remora status` names a loss of which the node can know."""
from .history import Fault
from .trees import DIRECTORY, describe


class PowerCut:
    def __init__(self, oracle):
        """The oracle has accepted the commits before the cut."""
        self.history, self.states = oracle.history, oracle.states
        self.before, self.first, self.last = oracle.published, oracle.base, oracle.history.now
        self.tree = self.before

    def accept(self, tree):
        self.tree = tree
        for path, value in tree.items():
            if value != self.before.get(path) and not self._is_complete_version(path, value):
                raise Fault("a power cut publishes an unfinished file", f"{path} has {describe(value)}")

    def check_result(self, status):
        for path, entry in self.history.entries.items():
            if entry.value == entry.role.synced and entry.value not in self.tree.values():
                raise Fault("a power cut destroys a synced file", path)

        for path in self.before.keys() - self.tree.keys():
            self._check_removal(path)
        for path in self.tree.keys() - self.before.keys():
            if self.tree[path] == DIRECTORY:
                self._check_directory(path)
        self._check_status(status)

    def _instants_of(self, path):
        return [instant for instant in range(self.first, self.last + 1) if path in self.states[instant].entries]

    def _may_stay(self, path, value):
        """The cut has killed every writer. A new file stays as it is if something was finished after its creation."""
        entry = self.history.entries.get(path)
        if entry is None or entry.value != value or not entry.role.is_unfinished or self.before.get(path):
            return False
        return self.history.has_changed_since(entry.role.began)

    def _is_complete_version(self, path, value):
        """A rename may have been undone, so any version of a file that once had this name counts."""
        if self._may_stay(path, value):
            return True

        inodes = {self.states[instant].entries[path].inode for instant in self._instants_of(path)}
        for inode in inodes:
            for name, entry in self.history.versions(path, inode, self.first, self.last):
                # A file that was being saved at the last commit keeps its published version, also through a rename.
                if entry.role.is_unfinished and self.before.get(name) == value:
                    return True
                if entry.role.is_log and entry.value.startswith(value):
                    return True
                if entry.value == value and (not entry.role.is_unfinished or entry.role.was_meant or entry.role.may_stay):
                    return True
        return False

    def _survives(self, path, instant):
        """Returns whether the volume has this version of a file or a later one, under any name."""
        entry = self.states[instant].entries[path]
        later = [one for _, one in self.history.versions(path, entry.inode, instant, self.last)]

        # A truncation destroys the data on a local disk too.
        if any(one.inode == entry.inode and one.role.is_unfinished for one in later):
            return True
        return any(one.value in self.tree.values() for one in later)

    def _find_lost(self, instant, prefix=""):
        finished = self.states[instant].finished
        return [path for path, value in finished.items()
                if path.startswith(prefix) and value not in (DIRECTORY, b"") and not self._survives(path, instant)]

    def _check_removal(self, path):
        instants = self._instants_of(path)
        vacant = sorted(set(range(self.first, self.last + 1)) - set(instants))
        if not vacant:
            raise Fault("a power cut removes a published file", path)

        # A rename may put a surviving file in place.
        if self.before[path] == DIRECTORY or self.before[path] in self.tree.values():
            return
        if instants and self.states[instants[0]].entries[path].inode in self._find_renamed_survivors():
            return

        if all(self._find_lost(instant) for instant in range(vacant[0], self.last + 1)):
            raise Fault("a power cut publishes a removal without the data before it",
                        f"{path} is gone, and so is {', '.join(self._find_lost(vacant[0]))}")

    def _find_renamed_survivors(self):
        return {entry.inode for state in self.states[self.first:] for path, entry in state.entries.items()
                if self.tree.get(path) == entry.value}

    def _check_directory(self, path):
        instants = self._instants_of(path)
        inode = self.states[instants[0]].entries[path].inode
        was_renamed = any(name != path for name, _ in self.history.versions(path, inode, self.first, instants[0]))

        if was_renamed and all(self._find_lost(instant, f"{path}/") for instant in instants):
            raise Fault("a power cut publishes a renamed directory without its files", path)

    def _check_status(self, status):
        """The node can know of a file if a later fsync has made its record durable."""
        syncs = [instant for instant in range(self.first, self.last + 1) if self.states[instant].has_synced]
        if not syncs:
            return

        lost = set(self._find_lost(syncs[-1])) & set(self._find_lost(self.last))
        names = {path for state in self.states[self.first:] for path, entry in state.entries.items() if entry.value != DIRECTORY}
        if lost and not any(name in status for name in names):
            raise Fault("status does not name what a power cut has destroyed", ", ".join(sorted(lost)))
