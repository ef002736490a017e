"""`remora status` does not say "working" while writes fail, whatever has filled the disk, and says it again once they succeed."""
import errno
import os
import unittest

import remora
from disks import MIB
from mounting import mounted
from space_case import SpaceTest, needs_disks, needs_fuse

DISK_MIB = 64


def write(path, mib):
    """Returns the errno."""
    try:
        with open(path, "wb", buffering=0) as file:
            for _ in range(mib):
                file.write(os.urandom(MIB))
            os.fsync(file.fileno())
    except OSError as error:
        return error.errno
    return 0


@needs_fuse
@needs_disks
class FullCache(SpaceTest):
    def begin(self, sizes):
        self.start(sizes, disk_mib=DISK_MIB)
        self.path = self.enterContext(mounted(self.cache, "v", "--commit", "manual"))
        self.cache.cli("status")

    def assert_reported(self, remedy):
        self.assertEqual(write(f"{self.path}/step", DISK_MIB // 2), errno.ENOSPC)
        self.assertRegex(self.cache.cli("status", check=1).stdout.decode(), f"writes on this node fail: .*{remedy}")

    def assert_recovers(self):
        remora.wait_for(lambda: self.cache.cli("status", check=None).stdout.decode(), lambda: self.cache.cli("status", check=None).returncode == 0)
        self.assertEqual(write(f"{self.path}/step", 1), 0)

    def test_another_program_has_filled_the_disk(self):
        self.begin({"f": 1})
        self.disk.fill_between_writes(self.cache)
        self.assert_reported("free disk space")

        self.disk.filler.truncate(0)
        self.assert_recovers()

    def test_uncommitted_files_have_filled_it(self):
        self.begin({"f": 1})
        self.assertEqual(write(f"{self.path}/large", DISK_MIB), errno.ENOSPC)
        self.assert_reported("disk")

        os.remove(f"{self.path}/large")
        self.assert_recovers()

    def test_pins_have_filled_it(self):
        self.begin({"f": 40 * MIB})
        self.cache.cli("pin", "v", "/t", "--wait")
        self.assert_reported("remora unpin")

        self.cache.cli("unpin", "v", "/t")
        self.assert_recovers()

    def test_cached_data_is_no_problem(self):
        self.begin({f"f{number}": 10 * MIB for number in range(7)})
        self.read_all()
        self.cache.cli("status")


if __name__ == "__main__":
    unittest.main()
