"""A store with the records of a later release is called too new, and not damaged, even if that release has
not raised the store's format. The tests write such records with LevelDB itself."""
import contextlib
import ctypes
import ctypes.util
import unittest

import msgpack
import remora
from origins import MemoryBucket, OriginCluster

UNKNOWN_FEATURE = 1 << 29
UNKNOWN_KIND = 99
URL = "s3://bucket/v"

# The positions of fields, as in control_record.c.
VOLUME_FEATURES, PROPOSAL_KIND, PROPOSAL_FEATURES = 16, 0, 17

leveldb = ctypes.CDLL(ctypes.util.find_library("leveldb"))


def call(name, *arguments, result=ctypes.c_void_p):
    function = getattr(leveldb, f"leveldb_{name}")
    function.restype = result
    value = function(*arguments)
    return ctypes.c_void_p(value) if result is ctypes.c_void_p else value


def call_checked(name, *arguments):
    error = ctypes.c_char_p()
    value = call(name, *arguments, ctypes.byref(error))
    assert error.value is None, error.value
    return value


def read_field(name, iterator):
    size = ctypes.c_size_t()
    address = call(name, iterator, ctypes.byref(size))
    return ctypes.string_at(address, size.value)


@contextlib.contextmanager
def opened_log(node):
    database = call_checked("open", call("options_create"), f"{node.data}/log".encode())
    try:
        yield database
    finally:
        call("close", database)


def find_record(node, prefix):
    """Returns the key and value of the record with that prefix which has the origin's URL."""
    with opened_log(node) as database, contextlib.ExitStack() as stack:
        iterator = call("create_iterator", database, call("readoptions_create"))
        stack.callback(call, "iter_destroy", iterator)

        call("iter_seek_to_first", iterator)
        while call("iter_valid", iterator, result=ctypes.c_uint8):
            key, value = read_field("iter_key", iterator), read_field("iter_value", iterator)
            if key.startswith(prefix) and URL.encode() in value:
                return key, value
            call("iter_next", iterator)
    raise AssertionError(f"no record {prefix} has the URL")


def put_record(node, key, value):
    with opened_log(node) as database:
        call_checked("put", database, call("writeoptions_create"), key, ctypes.c_size_t(len(key)), value,
                     ctypes.c_size_t(len(value)))


def change_origin(record):
    (origin,) = (field for field in record if isinstance(field, list) and URL in field)
    origin[:2] = UNKNOWN_KIND, "later://bucket/v"


class NewerRecords(unittest.TestCase):
    def setUp(self):
        bucket = self.enterContext(MemoryBucket())
        bucket.objects["v/a"] = b"1"
        cluster = self.enterContext(OriginCluster(1, endpoint=bucket.url))
        cluster.create("v")
        self.node = cluster[1]
        self.assertEqual(self.node.stop(), 0)

    def refusal_of(self, key, original, changed):
        """Returns what the node says of the changed record. The refusal must leave the store usable."""
        put_record(self.node, key, msgpack.packb(changed))
        self.node.start(wait=False)
        self.assertEqual(self.node.process.wait(remora.READY_S), 1)
        message = self.node.tail().splitlines()[-1]

        put_record(self.node, key, original)
        self.node.start().wait_cluster()
        self.assertEqual(self.node.cli("cat", "v", "a").stdout, b"1")
        return message

    def assert_too_new(self, message):
        self.assertIn("was written by a newer version", message)
        self.assertNotIn("damage", message)

    def test_a_volume_with_an_unknown_kind_of_url(self):
        key, value = find_record(self.node, b"Vv")
        volume = msgpack.unpackb(value)
        change_origin(volume)
        volume[VOLUME_FEATURES] |= UNKNOWN_FEATURE
        self.assert_too_new(self.refusal_of(key, value, volume))

    def test_a_proposal_with_an_unknown_kind_of_url(self):
        key, value = find_record(self.node, b"Re")
        term, encoded = msgpack.unpackb(value)
        proposal = msgpack.unpackb(encoded)
        change_origin(proposal)
        proposal[PROPOSAL_FEATURES] |= UNKNOWN_FEATURE
        self.assert_too_new(self.refusal_of(key, value, [term, msgpack.packb(proposal)]))

    def test_an_unknown_kind_of_proposal(self):
        key, value = find_record(self.node, b"Re")
        term, encoded = msgpack.unpackb(value)
        proposal = msgpack.unpackb(encoded)
        proposal[PROPOSAL_KIND] = UNKNOWN_KIND
        self.assert_too_new(self.refusal_of(key, value, [term, msgpack.packb(proposal)]))

    def test_an_invalid_record_without_a_new_feature_is_damage(self):
        key, value = find_record(self.node, b"Vv")
        volume = msgpack.unpackb(value)
        change_origin(volume)

        message = self.refusal_of(key, value, volume)
        self.assertIn("A damaged store", message)
        self.assertNotIn("newer", message)


if __name__ == "__main__":
    unittest.main()
