"""A program runs twice, in the twin and in the mount. Each of its methods is one step, which the history records."""
import dataclasses
import fcntl
import os
import signal

from .history import Step

CREATE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
APPEND = os.O_WRONLY | os.O_CREAT | os.O_APPEND
MKSTEMP = os.O_RDWR | os.O_CREAT | os.O_EXCL


@dataclasses.dataclass(eq=False)
class File:
    """An open file. Its descriptor has the same number in both places."""

    name: str
    fd: int
    inode: int
    in_thread: bool = False
    is_written: bool = False
    is_inherited: bool = False  # by a child that is still alive


class Program:
    def __init__(self, name, places, history, is_shared, tell, before_remote_call):
        """`before_remote_call` is called before each step that may have to wait for the voter."""
        self.name, self.history, self.is_shared, self.tell = name, history, is_shared, tell
        self.before_remote_call = before_remote_call
        self.puppets = [place.start_puppet() for place in places]
        self.files = []
        self.children = []
        self.tees, self.tee_log = [], None
        self.locked_at = None

    def _call(self, text, *call, in_thread=False):
        self.tell(f"{self.name}{' (thread)' if in_thread else ''}: {text}")
        return [puppet.call(*(("in_thread", *call) if in_thread else call)) for puppet in self.puppets]

    def _open(self, text, path, flags, in_thread=False):
        fd, other_fd = self._call(text, "open", path, flags, in_thread=in_thread)
        assert fd == other_fd
        self.files.append(File(path, fd, self.history.find_inode(path), in_thread))
        return self.files[-1]

    def _declare_open(self, inode, **fields):
        self.history.declare(inode, began=self.history.now + 1, **fields)

    def _declare_complete(self, inode):
        self.history.declare(inode, is_unfinished=False, was_meant=False, previous=None)

    # Saves

    def begin_save(self, path, flags=CREATE, in_thread=False):
        old = self.history.entries.get(path)
        previous = old and (old.role.previous if old.role.is_unfinished else old.value)

        file = self._open(f"{'mkstemp' if flags == MKSTEMP else 'begin to save'} {path}", path, flags, in_thread)
        self._declare_open(file.inode, is_unfinished=True, is_log=False, killed_by=None, may_stay=False, previous=previous, synced=None)
        self.history.record(Step.OTHER)
        return file

    def write(self, file, data):
        self._call(f"write {len(data)} bytes to {file.name}", "write", file.fd, data, in_thread=file.in_thread)
        file.is_written = True
        self.history.record(Step.OTHER)

    def fsync(self, file):
        self._call(f"fsync {file.name}", "fsync", file.fd, in_thread=file.in_thread)
        entry = next(entry for entry in self.history.entries.values() if entry.inode == file.inode)
        self._declare_complete(file.inode)
        self.history.declare(file.inode, synced=entry.value)
        self.history.record(Step.CHANGE, has_synced=True)

    def close(self, file):
        self._call(f"close {file.name}", "close", file.fd, in_thread=file.in_thread)
        self.files.remove(file)

        # These are the calls of a program that has opened a file for its child, whose save is still to come.
        if file.is_inherited and not file.is_written and self.history.role(file.inode).is_unfinished:
            self.history.declare(file.inode, was_meant=True)
        else:
            self._declare_complete(file.inode)
            self.history.declare(file.inode, began=None, may_lag=False)
        self.history.record(Step.CHANGE)

    def close_duplicate(self, file):
        self._call(f"close a duplicate of {file.name}", "close_duplicate", file.fd)
        self.history.record(Step.OTHER)

    # Writes in place

    def open_in_place(self, path):
        file = self._open(f"open {path} in place", path, os.O_RDWR)
        self.history.declare(file.inode, may_lag=self.is_shared)
        self.history.record(Step.OTHER)
        return file

    def overwrite(self, file, data, offset):
        self.before_remote_call()
        self._call(f"write {len(data)} bytes at {offset} of {file.name}", "pwrite", file.fd, data, offset)
        self.history.record(Step.CHANGE)

    def transact(self, path, journal_mode, value):
        self.before_remote_call()

        # SQLite syncs its directory. In the mount's root, that asks for a commit of this thread's files.
        for file in self.files:
            if "/" not in path and not file.in_thread:
                self.history.declare(file.inode, was_meant=True)

        # The transaction changes its journal before it changes the rows.
        self.history.record(Step.CHANGE)
        self._call(f"insert a row into {path} ({journal_mode})", "transact", path, journal_mode, value)
        self.history.record(Step.CHANGE)

    # Names

    def mkdir(self, path):
        self._call(f"mkdir {path}", "mkdir", path)
        self.history.record(Step.MKDIR)

    def remove(self, path):
        is_directory = os.path.isdir(f"{self.history.directory}/{path}")
        is_unseen = self._is_unfinished_and_new(path)
        self._call(f"remove {path}", "rmdir" if is_directory else "remove", path)
        self.history.record(Step.OTHER if is_unseen else Step.REMOVAL)

    def _is_unfinished_and_new(self, path):
        """Other nodes have no version of such a file, so its removal is no change (saves.md, "Removals before a save")."""
        entry = self.history.entries[path]
        versions = self.history.versions(path, entry.inode, 0, self.history.now)
        return all(old.role.is_unfinished and not old.role.was_meant for _, old in versions)

    def rename(self, old, new, completes=None, call="rename"):
        """`completes` is a file that is still open, and that this program declares complete by the call."""
        if completes is not None:
            self.history.declare(completes.inode, was_meant=True)
            self.history.record(Step.CHANGE)

        self._call(f"{call} {old} to {new}", call, old, new)
        if completes is not None:
            self._declare_complete(completes.inode)
        self.history.record(Step.CHANGE)

    # Logs and locks

    def open_log(self, path, flags):
        """Without O_APPEND, a log looks like a save at first."""
        file = self._open(f"open {'>>' if flags == APPEND else '>'}{path}", path, flags)
        self._declare_open(file.inode, is_log=True, may_lag=self.is_shared or flags != APPEND)
        self.history.record(Step.OTHER)
        return file

    def start_tee(self, path, line):
        pids = self._call(f"| tee {path}", "start_tee", path)
        self.tees = [puppet.place.watch(pid) for puppet, pid in zip(self.puppets, pids)]
        self._call("print a line", "write_to_tee", line)

        self.tee_log = self.history.find_inode(path)
        self._declare_open(self.tee_log, is_log=True, may_lag=True)
        self.history.record(Step.OTHER)

    def write_to_tee(self, line):
        self._call("print a line", "write_to_tee", line)
        self.history.record(Step.OTHER)

    def lock(self, file):
        self._call(f"lock {file.name}", "flock", file.fd, fcntl.LOCK_EX)
        self.history.record(Step.OTHER)
        self.locked_at = self.history.now

    def unlock(self, file):
        self._declare_unlock()
        self._call(f"unlock {file.name}", "flock", file.fd, fcntl.LOCK_UN)
        self.history.record(Step.OTHER)

    def _declare_unlock(self, spared=()):
        """In a shared mount, the next holder of a lock must see what was written under it."""
        if self.is_shared and self.locked_at is not None:
            for inode, role in list(self.history.roles.items()):
                if role.is_unfinished and role.killed_by is None and role.began > self.locked_at and inode not in spared:
                    self.history.declare(inode, was_meant=True)
            self.history.record(Step.OTHER)
        self.locked_at = None

    # Processes

    def fork(self):
        pids = self._call("fork a child", "fork")
        self.children += [puppet.place.watch(pid) for puppet, pid in zip(self.puppets, pids)]
        for file in self.files:
            file.is_inherited = True
        self.history.record(Step.OTHER)

    def kill_children(self):
        self.tell(f"{self.name}: its children get SIGKILL")
        for child in self.children:
            child.signal(signal.SIGKILL)
            child.wait()
        self.children = []
        for file in self.files:
            file.is_inherited = False
        self.history.record(Step.OTHER)

    def exit(self):
        for file in list(self.files):
            if self.history.role(file.inode).is_unfinished:
                self.close(file)

        self._prepare_end()
        self.tell(f"{self.name}: exits")
        for puppet in self.puppets:
            puppet.send(("exit", 0))
        self._wait_for_end(None)

    def kill(self, number):
        self._prepare_end()
        self.tell(f"{self.name}: gets {number.name}")
        for puppet in self.puppets:
            puppet.process.signal(number)
        self._wait_for_end(number)

    def _prepare_end(self):
        # A child would keep the lock, and release it at a moment that no job declares.
        if self.locked_at is not None and self.children:
            self.kill_children()
        self._declare_unlock(spared={file.inode for file in self.files})

        # The files are closed one after the other, and a young log could be taken for a save.
        if any(self.history.role(inode).is_log for inode in self._open_inodes()):
            self.history.record(Step.CHANGE)

    def _open_inodes(self):
        return {file.inode for file in self.files} | ({self.tee_log} if self.tees else set())

    def _wait_for_end(self, number):
        for process in (*(puppet.process for puppet in self.puppets), *self.tees):
            process.wait()

        killed = [inode for inode in self._open_inodes() if self.history.role(inode).is_unfinished]
        staying = [inode for inode in killed if self._must_stay(inode)]

        # The kernel closes the files one after the other, and a shared mount commits each at its close.
        if self.is_shared and len(staying) > 1:
            for inode in staying:
                self.history.declare(inode, was_meant=True)
            self.history.record(Step.OTHER)

        for inode in killed:
            if inode in staying:
                # It counts as a log. The kill has finished nothing, and must not release the removal of a checkpoint.
                self._declare_complete(inode)
                self.history.declare(inode, is_log=True)
            else:
                self.history.declare(inode, killed_by=number, may_stay=self.history.has_changed_since(self.history.role(inode).began))
        self.history.record(Step.OTHER)

    def _must_stay(self, inode):
        """A tree with the later changes, but without this new file of a killed program, never existed."""
        history, began = self.history, self.history.role(inode).began
        names = {name for name, _ in history.versions(None, inode, began, history.now)}
        has_data = any(entry.value for _, entry in history.versions(None, inode, history.now, history.now))
        is_new = not any(entry.value for name in names for _, entry in history.versions(name, inode, 0, began - 1))
        return has_data and is_new and history.has_finished_since(began)
