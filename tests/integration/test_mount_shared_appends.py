"""A program that follows a file reads each byte once, also on a node that appends to the file."""
import errno
import mmap
import os
import subprocess
import sys
import unittest

from mounting import FUSE, KERNEL
from remora import READY_S, scale, wait_for
from shared_mounts import SharedMounts, at_once, errno_of, read, write

APPEND = os.O_CREAT | os.O_APPEND
# Older kernels cache the appends of a descriptor that can also read.
WRITERS = [os.O_WRONLY] + [os.O_RDWR] * (KERNEL >= (6, 6))


def read_on(fd: int, seen: bytearray) -> int:
    """Reads up to the end of the file, as `tail -f` does, and returns how much it has seen so far."""
    while data := os.pread(fd, 1 << 16, len(seen)):
        seen += data
    return len(seen)


class Followers(SharedMounts):
    VOTERS = 1

    def test_an_append_is_read_only_at_its_final_offset(self) -> None:
        for access in WRITERS:
            for reads_own in [False] + [True] * (access == os.O_RDWR):
                name = f"{access}-{reads_own}"
                write(f"{self.a}/{name}", b"first\n")
                writer = self.open(f"{self.b}/{name}", access | APPEND)
                follower, seen = writer if reads_own else self.open(f"{self.b}/{name}", os.O_RDONLY), bytearray()
                read_on(follower, seen)

                os.write(writer, b"ours\n")
                read_on(follower, seen)
                self.assertEqual(seen, b"first\nours\n")
                write(f"{self.a}/{name}", b"theirs, which is longer\n", "ab")
                os.fsync(writer)

                whole = read(f"{self.c}/{name}")
                wait_for("the follower's end", lambda fd=follower, seen=seen, size=len(whole): read_on(fd, seen) == size)
                self.assertEqual(seen, whole)

    def test_followers_agree_while_all_nodes_append(self) -> None:
        rounds = scale(60, 600)
        size = len(self.tops) * rounds * 100
        write(f"{self.a}/log", b"")

        def append(number: int) -> None:
            fd = self.open(f"{self.tops[number]}/log", WRITERS[number % len(WRITERS)] | APPEND)
            for i in range(rounds):
                os.write(fd, b"%49d %49d\n" % (number, i))
                if i % 7 == number:
                    os.fsync(fd)
            os.fsync(fd)

        def follow(number: int) -> bytearray:
            access = os.O_RDONLY if number > 0 else WRITERS[-1] & os.O_RDWR
            fd, seen = self.open(f"{self.tops[number]}/log", access | os.O_APPEND), bytearray()
            wait_for("the end of the log", lambda: any(read_on(fd, seen) >= size for _ in range(200)), 600)
            return seen

        results = at_once(lambda i: append(i) if i < 3 else follow(i - 3), range(6))
        whole = read(f"{self.a}/log")
        self.assertEqual(len(set(whole.splitlines())), len(self.tops) * rounds)
        self.assertEqual([seen == whole for seen in results[3:]], [True] * 3)

    def test_a_follower_that_races_with_local_appends_reads_no_zeros(self) -> None:
        """The follower keeps filling the last page, also between the kernel's drop of it and the append."""
        line, rounds = b"x" * 99 + b"\n", scale(150, 1500)
        write(f"{self.b}/race", line)
        script = f"""import os, sys
fd, size = os.open(sys.argv[1], os.O_RDONLY), 100
print(flush=True)
while size < {len(line) * (rounds + 1)}:
    data = os.pread(fd, 4096, size - 1)
    assert 0 not in data, size
    size += len(data) - 1"""
        command = [sys.executable, "-c", script, f"{self.b}/race"]
        followers = [self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE)) for _ in range(2)]
        for follower in followers:
            self.addCleanup(follower.kill)
            follower.stdout.readline()

        writer = self.open(f"{self.b}/race", os.O_WRONLY | APPEND)
        for _ in range(rounds):
            os.write(writer, line)
            os.fsync(writer)
        self.assertEqual([follower.wait(READY_S) for follower in followers], [0, 0])

    def test_a_descriptor_that_appends_can_be_mapped(self) -> None:
        fd = self.open(f"{self.b}/f", os.O_RDWR | APPEND)
        os.write(fd, b"....")
        with mmap.mmap(fd, 4) as mapping:
            mapping[1:2] = b"M"
            os.write(fd, b"A")
            self.assertEqual(os.pread(fd, 10, 0), b".M..A")
        os.fsync(fd)
        self.assertEqual(read(f"{self.c}/f"), b".M..A")

    def test_the_appends_to_a_removed_file_stay_readable(self) -> None:
        for access in WRITERS:
            write(f"{self.a}/f", b"old")
            writer = self.open(f"{self.b}/f", access | APPEND)
            reader = writer if access == os.O_RDWR else self.open(f"{self.b}/f", os.O_RDONLY)
            os.write(writer, b"new")
            os.unlink(f"{self.a}/f")
            self.assertEqual(os.pread(reader, 10, 0), b"oldnew")
            self.assertIn(errno_of(os.close, writer), [errno.ESTALE, 0])  # A pause may have committed the appends.


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
