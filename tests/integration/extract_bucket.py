"""Extracts the files of a volume from its bucket, with none of Remora's code. It follows docs/internals/bucket-format.md.

    extract_bucket.py [--key FILE] PREFIX OUTPUT [TAG]

PREFIX is a directory with a copy of the volume's prefix, such as `aws s3 sync` makes. It needs the package msgpack.
An encrypted volume also needs the file with its bucket key, and the package cryptography.
Owners, extended attributes and special files are not extracted."""
import argparse
import collections
import hashlib
import hmac
import os
import re
import struct
import sys

import msgpack

HOME = b".remora~5f0c9ae1b7d3"
MARK = HOME[-12:]
LEAF, CHUNK, PAGE_CHUNKS = 1 << 16, 1 << 20, 1024
MAGIC, HEADER, PLAIN, TAG = b"REMORAE\1", 64, 1 << 16, 16
SEGMENT = HEADER + PLAIN + TAG
FILE, DIRECTORY, SYMLINK, LINK = 1, 2, 3, 8


def check(condition, problem):
    if not condition:
        sys.exit(problem)


def derive(key, info):
    """HKDF-Expand with SHA-256."""
    return hmac.digest(key, info + b"\1", "sha256")


class Prefix:
    def __init__(self, directory):
        self.directory = directory

    def read(self, name, offset=0, size=-1):
        with open(os.path.join(self.directory, name), "rb") as file:
            file.seek(offset)
            return file.read(size)


class EncryptedPrefix(Prefix):
    def __init__(self, directory, key_file):
        super().__init__(directory)
        with open(key_file, encoding="utf-8-sig") as file:
            keys = [bytes.fromhex(line.partition("#")[0]) for line in file]
        self.keys = {hashlib.blake2b(b"remora key id", key=key, digest_size=16).digest(): key for key in keys if key}

    def object_key(self, name, header):
        key_id, salt = header[8:24], header[24:40]
        check(header.startswith(MAGIC), f"{name} is not encrypted, or has an unknown format")
        check(key_id in self.keys, f"{name} needs the bucket key {key_id.hex()}")
        if name.startswith("data/"):
            return derive(derive(self.keys[key_id], salt + b"remora data"), header)
        return derive(derive(self.keys[key_id], salt + b"remora metadata"), header + name.encode())

    def read(self, name, offset=0, size=-1):
        from cryptography.exceptions import InvalidTag
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM
        index, skipped = divmod(offset, PLAIN)
        cipher = AESGCM(self.object_key(name, super().read(name, index * SEGMENT, HEADER)))
        data, is_last = b"", False
        while not is_last and (size < 0 or len(data) < skipped + size):
            segment = super().read(name, index * SEGMENT, SEGMENT)
            is_last = len(segment) < SEGMENT
            try:
                data += cipher.decrypt(index.to_bytes(11, "big") + bytes([is_last]), segment[HEADER:], None)
            except InvalidTag:
                sys.exit(f"{name} fails authentication")
            index += 1
        return data[skipped:] if size < 0 else data[skipped:skipped + size]


def items(data):
    unpacker = msgpack.Unpacker(raw=True)
    unpacker.feed(data)
    return unpacker


def read_parts(prefix):
    """Yields the items of the newest point's parts."""
    epoch, base, _, _ = fields = max((name.split("-") for name in os.listdir(f"{prefix.directory}/points")), key=lambda f: (f[0], f[2], f[3]))
    data = prefix.read("points/" + "-".join(fields))
    check(not data.startswith(MAGIC), "the volume is encrypted; use --key FILE")
    check(hashlib.sha256(data[:-32]).digest() == data[-32:], "the recovery point is damaged")
    point = next(items(data))
    check(point[:2] == [b"remora point", 1], "the recovery point has an unknown format")
    for part, _, digest in point[14]:
        data = prefix.read(f"metadata/{epoch}-{base}-{part.hex()}")
        check(hashlib.sha256(data).digest() == digest, f"part {part.hex()} is damaged")
        stream = items(data)
        check(next(stream) == [b"remora metadata", 1, 0], f"part {part.hex()} has an unknown format")
        yield from stream


def read_versions(prefix):
    """Yields (is a link object, path or id, stamp, entry or None)."""
    ops = []
    for item in read_parts(prefix):
        if item[0] == 2:
            key, (is_removed, stamp, base, _, _, entry) = item[2], next(items(item[3]))
            if key[0] == 0:
                yield True, key[1:], base if is_removed else stamp, entry
            else:
                yield False, key[1:].replace(b"\0", b"/").lstrip(b"/"), stamp, None if is_removed else entry
        elif item[0] == 4:
            ops += items(item[1])
        elif item[0] == 5:
            yield from ((op[0] == 1, op[1], item[1], op[3]) for op in ops)
            ops = []


def read_state(prefix):
    """Returns {path: (stamp, entry)} and {link object: (stamp, entry)}."""
    paths, objects = {}, {}
    for is_object, name, stamp, entry in read_versions(prefix):
        table = objects if is_object else paths
        if (entry or not is_object) and stamp > table.get(name, (b"",))[0]:
            table[name] = stamp, entry
    return {path: version for path, version in paths.items() if version[1]}, objects


def below(paths, directory):
    return {path[len(directory) + 1:]: version for path, version in paths.items() if path.startswith(directory + b"/")}


def merkle_root(hashes):
    if len(hashes) == 1:
        return hashes[0]
    half = 1 << (len(hashes) - 1).bit_length() - 1
    return hashlib.sha256(b"\1" + merkle_root(hashes[:half]) + merkle_root(hashes[half:])).digest()


def parts_of_prefix(location):
    return struct.iter_unpack(">16sII", b"".join(location[7:]))


def copy_content(prefix, content, locations, out):
    length = int.from_bytes(content[32:], "big")
    chunks = [min(CHUNK, length - at) for at in range(0, length, CHUNK)]
    pages = [32 * len(chunks[at:at + PAGE_CHUNKS]) for at in range(0, len(chunks), PAGE_CHUNKS)]
    sizes = [32 * len(pages)] * (len(pages) > 1) + pages * (len(chunks) > 1) + chunks
    leaves = []
    for slot in range(len(sizes) - len(chunks), len(sizes)):
        found = [location for location in locations if location[1] <= slot < location[1] + location[2]]
        check(found, f"{out.name} has no location")
        _, first, _, is_hole, holder, offset = found[0][:6]
        data = b"".join(prefix.read(f"data/{part.hex()}", at, size) for part, at, size in parts_of_prefix(found[0]))
        data += bytes(sizes[slot]) if is_hole else prefix.read(f"data/{holder.hex()}", offset + sum(sizes[first:slot]), sizes[slot] - len(data))
        leaves += (hashlib.sha256(b"\0" + data[at:at + LEAF]).digest() for at in range(0, len(data), LEAF))
        out.write(data)
    check(length == 0 or (leaves and merkle_root(leaves) == content[:32]), f"the data of {out.name} is damaged")


def read_locations(paths):
    """Returns {content: locations}, with the best location first."""
    retired = {bytes.fromhex(name.decode()) for name in below(paths, HOME + b"/bucket/retired")}
    found = [next(items(entry[7])) for _, entry in below(paths, HOME + b"/bucket/locations").values()]
    locations = collections.defaultdict(list)

    def is_retired(location):
        return location[4] in retired or any(part[0] in retired for part in parts_of_prefix(location))

    for location in sorted(found, key=lambda location: (is_retired(location), any(location[6]))):
        locations[location[0]].append(location)
    return locations


def read_generation(paths, generation):
    """Returns the tree of a shared tag."""
    shown = {}
    for name, version in sorted(below(paths, HOME + b"/trees/" + b"0" * 20 + MARK).items(), reverse=True):  # the oldest record first
        *parts, number = name.split(b"/")
        if name.startswith(b"=") and int(number, 16) ^ 0xffffffff <= generation:
            code = b"".join(part[1:] for part in parts)
            path = re.sub(rb"\x01[\x01-\x03]|[\x02-.]", lambda found: bytes([found[0][-1] + (1 if len(found[0]) == 1 else -1)]), code)
            shown[path.replace(b"\0", b"/").lstrip(b"/")] = version
    whiteout = bytes.fromhex(MARK.decode()) + bytes(10)
    return {path: (stamp, entry) for path, (stamp, entry) in shown.items() if entry[0] != LINK or entry[6] != whiteout}


def extract(prefix, output, tag=None):
    paths, objects = read_state(prefix)
    locations = read_locations(paths)
    if tag is not None:
        pointer = paths.get(HOME + b"/tags/" + os.fsencode(tag))
        check(pointer, f"there is no tag {tag}")
        tree = pointer[1][6][len(".."):]
        paths = read_generation(paths, int(tree[-20:-12], 16)) if tree.endswith(MARK) else below(paths, HOME + tree)
    paths = {path: version for path, version in paths.items() if path and not path.startswith(HOME)}
    output = os.fsencode(output)
    os.mkdir(output)
    for path, (_, entry) in paths.items():  # All directories come first, so nothing is written through a symbolic link.
        check(not {b"", b".", b".."} & set(path.split(b"/")), f"the path {path} is invalid")
        os.makedirs(os.path.join(output, path if entry[0] == DIRECTORY else os.path.dirname(path)), exist_ok=True)
    for path, (stamp, entry) in sorted(paths.items(), reverse=True):
        entry = objects[entry[6]][1] if entry[0] == LINK else entry
        place = os.path.join(output, path)
        if entry[0] != DIRECTORY and os.path.lexists(place):
            place += b".remora-" + stamp[8:12].hex().encode()
        if entry[0] == SYMLINK:
            os.symlink(entry[6], place)
        elif entry[0] == FILE:
            with open(place, "xb") as out:
                if isinstance(entry[7], bytes):
                    out.write(entry[7])
                else:
                    copy_content(prefix, entry[7][0], locations[entry[7][0]], out)
        if entry[0] in (FILE, DIRECTORY):
            os.chmod(place, entry[1] & 0o777)
            os.utime(place, ns=(entry[4], entry[4]))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--key")
    parser.add_argument("prefix")
    parser.add_argument("output")
    parser.add_argument("tag", nargs="?")
    options = parser.parse_args()
    extract(Prefix(options.prefix) if options.key is None else EncryptedPrefix(options.prefix, options.key), options.output, options.tag)
