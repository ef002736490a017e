"""Compares each commit with the twin's history. It knows the invariant, and nothing of how Remora keeps it:

1. A commit shows the twin as it was at one instant, and no earlier than the commit before it.
2. A file that is being saved has its previous version. It is absent only if other nodes had none.
   A killed writer's new file stays absent only if nothing was finished after its creation.
3. Removals that no finished change follows wait for a later save. Other nodes stay at the instant before them.
4. Whatever is finished gets published.

A shared mount commits call by call, so its removals never wait, and it may show a new file as an empty one."""
from .history import Fault, Step
from .trees import DIRECTORY, describe


class Oracle:
    def __init__(self, history, is_shared):
        self.history, self.states, self.is_shared = history, history.states, is_shared

        # The last commit. Its logs are those of `instant`. Its finished files are those of `base`, which is earlier
        # if removals wait. Both are the earliest instants that fit.
        self.published = {path: entry.value for path, entry in history.entries.items()}
        self.instant = self.base = 0

    def accept(self, tree):
        """Takes the next commit."""
        attempts = []
        for instant in range(self.instant, self.history.now + 1):
            for base in self._find_bases(instant):
                differences = self._compare(tree, instant, base)
                faults = differences or self._find_early_removals(tree, instant)
                if not faults:
                    self.published, self.instant, self.base = tree, instant, base
                    return
                attempts.append((not self._has_logs_of(tree, instant), len(differences), -instant, faults))

        self._refuse_torn(tree)
        *_, negated, faults = min(attempts)
        raise Fault("a commit shows a state that never existed", f"nearest to step {-negated}, but " + "; ".join(faults))

    def find_unpublished(self, is_patient):
        """Returns how the last commit differs from the present. A patient caller also waits for files that may lag."""
        now = self.history.now
        return min((self._compare(self.published, now, base, is_patient) for base in self._find_bases(now)), key=len)

    def _has_logs_of(self, tree, instant):
        """The logs show best when a commit was made. This only chooses the instant for a fault's description."""
        return all(tree.get(path) in self._find_allowed(path, instant, is_patient=False) for path in self.states[-1].logs)

    def _refuse_torn(self, tree):
        """This only names the kind of a fault."""
        entries = [entry for state in self.states for entry in state.entries.values()]
        complete = {entry.value for entry in entries if not entry.role.is_unfinished or entry.role.was_meant}
        for path, value in tree.items():
            if value and value not in complete:
                raise Fault("a commit has an unfinished file", f"{path} has {describe(value)}")

    # Removals that wait

    def _find_bases(self, instant):
        """Returns the instants whose finished files a commit of this instant may show, earliest first."""
        state = self.states[instant]
        saves = [entry.role.began for path, entry in state.entries.items() if self._may_delay(path, entry)]
        if self.is_shared or not saves or self._find_last_removal(instant) > max(saves):
            return [instant]

        def has_only_lost_files(base):
            earlier = self.states[base]
            empty = {path: b"" for path in earlier.unfinished if self._was_only_closed(path, base, instant)}
            return state.finished.items() <= (earlier.finished | empty | dict.fromkeys(earlier.own_directories, DIRECTORY)).items()

        return [base for base in range(self.base, instant) if has_only_lost_files(base)] + [instant]

    def _was_only_closed(self, path, base, instant):
        """The twin had this empty file at both instants, as with a lock file. Its close has changed nothing."""
        before, after = self.states[base].entries[path], self.states[instant].entries.get(path)
        is_same = after is not None and after.inode == before.inode and after.value == before.value == b""
        return is_same and not before.role.previous and not after.role.is_unfinished

    def _may_delay(self, path, entry):
        """A new, empty file delays nothing. A young log cannot be told from a save."""
        if entry.role.is_log:
            return entry.role.may_lag and entry.value
        return entry.role.is_unfinished and (entry.value or entry.role.previous or self.published.get(path))

    def _find_last_removal(self, instant):
        return max((at for at in range(instant + 1) if self.states[at].step == Step.REMOVAL), default=0)

    def _find_early_removals(self, tree, instant):
        """Finds the files that other nodes have lost although the save that follows their removal is unfinished."""
        state, last = self.states[instant], self._find_last_removal(instant)
        saves = [path for path in state.unfinished if state.entries[path].value and state.entries[path].role.began > last]
        if self.is_shared or not saves:
            return []

        before = instant
        while not self._is_finished_change(before, state.own_directories):
            before -= 1
        removed = {path: entry.value for path, entry in self.states[before].entries.items() if path not in state.entries}

        # Other nodes cannot stay at a state that they never had.
        if not removed.items() <= self.published.items():
            return []
        return [f"the removal of {path} has overtaken the save of {saves[0]}" for path in removed if path not in tree]

    def _is_finished_change(self, instant, own_directories):
        state = self.states[instant]
        if state.step == Step.MKDIR:
            return not state.entries.keys() - self.states[instant - 1].entries.keys() <= own_directories
        return state.step == Step.CHANGE

    # Files

    def _compare(self, tree, instant, base, is_patient=False):
        state, earlier = self.states[instant], self.states[base]
        differences = []

        for path in sorted(tree.keys() | state.entries.keys() | earlier.entries.keys()):
            value = tree.get(path)
            if path in state.logs or path in state.unfinished or path not in earlier.entries or self._was_only_closed(path, base, instant):
                allowed = self._find_allowed(path, instant, is_patient)
            else:
                allowed = self._find_allowed(path, base, is_patient)

            # The directory of a save may appear before its file does.
            if path in state.own_directories:
                allowed = [None, DIRECTORY]
            if value not in allowed:
                differences.append(f"{path} has {describe(value)} instead of {' or '.join(sorted(set(map(describe, allowed))))}")
        return differences

    def _find_allowed(self, path, instant, is_patient):
        state = self.states[instant]
        entry = state.entries.get(path)
        if entry is None:
            return [None]
        if path in state.own_directories:
            return [None, DIRECTORY]
        if entry.role.is_unfinished:
            return self._find_previous_versions(path, entry, instant)

        if entry.role.may_lag and not (is_patient and entry.value):
            versions = [old.value for _, old in self.history.versions(path, entry.inode, 0, instant)]
            return versions + ([None, b""] if entry.role.is_log else [])
        return [entry.value]

    def _find_previous_versions(self, path, entry, instant):
        """A version that was overwritten before any commit need not be published, so the published one counts too."""
        versions = list(self.history.versions(path, entry.inode, self.base, instant))
        allowed = [old.value for _, old in versions if not old.role.is_unfinished or entry.role.was_meant]
        allowed += [self.published[name] for name, _ in versions if name in self.published]

        if self._may_be_absent(path, entry, instant):
            allowed += [None, b""] if self.is_shared else [None]
            allowed += [old.value for _, old in versions if old.role.may_stay]
        return allowed

    def _may_be_absent(self, path, entry, instant):
        if entry.role.previous and entry.role.previous in self.published.values():
            return False
        if path not in self.published:
            return True

        # Removing and recreating a name is a replacement, unless a finished change lies between the two.
        vacant = [state for state in self.states[self.base:instant] if path not in state.entries]
        return any(self.is_shared or state.step in (Step.CHANGE, Step.MKDIR) for state in vacant)
