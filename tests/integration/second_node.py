"""A second implementation of a node, written from docs/internals/protocol.md and the pages beside it alone.

It joins a cluster of one other node, reads a volume, fetches files and commits. Nothing else uses it: it shows that the pages say all that
such a program needs. Where it does not get on, either they are wrong or the node is.
"""
import base64
import hashlib
import hmac
import os
import struct
import time

import msgpack
import nacl.bindings as sodium
import zmq
import zmq.utils.z85

NOBODY = bytes(16)  # an id that is none
MEMBER, CONTROL, REPLICATION, QUORUM, SWARM = range(5)
PING, ACK, JOIN, WELCOME, PULL_MEMBERS, PAGE_OF_MEMBERS = 1, 2, 6, 7, 8, 9
PULL_REGISTRY, STATE = 1, 2
PULL, DELTAS = 2, 3
PREPARE, PREPARED, MINT, OUTCOME, ASK_HELD, HELD = 1, 2, 3, 4, 6, 8
ASK_PIECES = 4
PAGE_OF_IDS, CHUNK = 1, 2  # kinds of pieces
CHUNK_SIZE, LEAF_SIZE = 1 << 20, 1 << 16
CHUNKS_AT_ONCE = 8
SUMS = 64  # of the table of members
FEATURES = 0x7FFFFF  # A member must announce those of release 0.7.
U64 = (1 << 64) - 1
PATIENCE_S = 60


def blake2b(data, size, key=b""):
    return hashlib.blake2b(data, digest_size=size, key=key).digest()


def sha256(data):
    return hashlib.sha256(data).digest()


def unpack(data):
    """Names and texts may have bytes that are not UTF-8."""
    return msgpack.unpackb(data, unicode_errors="surrogateescape")


def mix(value):
    """The finaliser of splitmix64."""
    value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9 & U64
    value = (value ^ (value >> 27)) * 0x94d049bb133111eb & U64
    return value ^ (value >> 31)


def sum_up(records):
    """The table of members in 64 sums (protocol-cluster.md, "Comparing everything")."""
    sums = [0] * SUMS
    for store, description, incarnation, *_ in records:
        first, second = struct.unpack(">QQ", store)
        generation = msgpack.unpackb(description)[0]
        mixed = mix((first + second * 0x9e3779b97f4a7c15 + (generation + 1) * 0xd1b54a32d192ed03) & U64)
        sums[store[0] % SUMS] += (mixed ^ incarnation) * 0x9e3779b97f4a7c15
    return struct.pack(f">{SUMS}Q", *(total & U64 for total in sums))


def merkle(ids):
    """The root over subtrees of equal height (RFC 9162)."""
    if len(ids) == 1:
        return ids[0]
    half = 1 << ((len(ids) - 1).bit_length() - 1)
    return sha256(b"\1" + merkle(ids[:half]) + merkle(ids[half:]))


def chunk_id(data):
    return merkle([sha256(b"\0" + data[at:at + LEAF_SIZE]) for at in range(0, len(data), LEAF_SIZE)])


class Keys:
    """protocol.md, "Credentials" and "Hello": a cluster key, and a CURVE key of this store's own."""

    def __init__(self, path):
        with open(path, encoding="ascii") as file:
            word, text = next(line for line in file if line.startswith("remora-cluster-key-1 ")).split()
        payload = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
        seed, check = payload[:-4], payload[-4:]
        assert blake2b(seed, 16)[:4] == check, f"{word}: a letter of the key is wrong"
        self.cluster, self.cluster_secret = sodium.crypto_sign_seed_keypair(seed)
        self.gate_secret = hashlib.sha512(blake2b(b"remora gate 1", 32, key=seed)).digest()[:32]
        self.gate = sodium.crypto_scalarmult_base(self.gate_secret)
        self.secret = os.urandom(32)
        self.public = sodium.crypto_scalarmult_base(self.secret)
        self.store = blake2b(b"remora store 1\0" + self.public, 16)

    def hello(self, cluster, endpoint):
        statement = msgpack.packb([self.store, 1, cluster, endpoint, 1, 1, 0, self.public, 0])
        state = sodium.crypto_sign_ed25519ph_state()
        sodium.crypto_sign_ed25519ph_update(state, b"remora hello 1\0" + statement)
        signature = sodium.crypto_sign_ed25519ph_final_create(state, self.cluster_secret)
        return msgpack.packb([self.cluster, [], statement, signature])

    def read_hello(self, data):
        """Who says hello, under this very cluster key."""
        cluster, chain, statement, signature = msgpack.unpackb(data)[:4]
        state = sodium.crypto_sign_ed25519ph_state()
        sodium.crypto_sign_ed25519ph_update(state, b"remora hello 1\0" + statement)
        assert cluster == self.cluster and not chain and sodium.crypto_sign_ed25519ph_final_verify(state, signature, cluster)
        store, _, _, endpoint, _, _, _, public = msgpack.unpackb(statement)[:8]
        assert store == blake2b(b"remora store 1\0" + public, 16)
        return store, endpoint, public

    def prove(self, peer, nonce, token):
        """That the holder of this key answers, and nobody in between."""
        shared = sodium.crypto_box_beforenm(peer, self.secret)
        return hmac.new(shared, b"remora listener 1\0" + nonce + token, hashlib.sha512).digest()[:32]


class SecondNode:
    def __init__(self, key_file, peer, port):
        self.keys = Keys(key_file)
        self.endpoint = f"tcp://127.0.0.1:{port}"
        self.cluster = NOBODY
        self.context = zmq.Context()
        self.control, self.data = self._listen(port), self._listen(port + 1)
        self.link = self.context.socket(zmq.DEALER)
        self.link.setsockopt(zmq.PROBE_ROUTER, 1)
        self._set_curve(self.link, self.keys.public, self.keys.secret)
        self.link.curve_serverkey = zmq.utils.z85.encode(self.keys.gate)
        self.link.connect(peer)
        self.poller = zmq.Poller()
        for socket in (self.link, self.control, self.data):
            self.poller.register(socket, zmq.POLLIN)
        self.nonce = os.urandom(32)
        self.peer = None  # its store, once it has proved who it is
        self.messages = []  # (module, type, fields)
        self.pieces = {}  # (content, kind, index) → bytes

    def close(self):
        self.context.destroy(linger=0)

    @staticmethod
    def _set_curve(socket, public, secret):
        socket.linger = 0
        socket.curve_publickey, socket.curve_secretkey = zmq.utils.z85.encode(public), zmq.utils.z85.encode(secret)

    def _listen(self, port):
        socket = self.context.socket(zmq.ROUTER)
        self._set_curve(socket, self.keys.gate, self.keys.gate_secret)
        socket.curve_server = True
        socket.bind(f"tcp://127.0.0.1:{port}")
        return socket

    # Links

    def _on_link(self, header, body=b""):
        kind = header[0]
        if kind in (3, 4):  # WHO, STRANGER
            self.link.send_multipart([b"\2" + self.nonce, self.keys.hello(self.cluster, self.endpoint)])
        elif kind == 5:  # ANSWER
            store, _, public = self.keys.read_hello(body)
            assert header[1:33] == self.keys.prove(public, self.nonce, header[33:49])
            self.peer = store
        elif kind == 6:
            raise AssertionError(f"refused: {msgpack.unpackb(body)}")

    def _on_listener(self, socket, sender, header, body=b""):
        if header == b"":  # the probe of a new connection
            socket.send_multipart([sender, b"\3"])
        elif header[0] == 2:  # HELLO
            _, _, public = self.keys.read_hello(body)
            token = os.urandom(16)
            proof = self.keys.prove(public, header[1:33], token)
            socket.send_multipart([sender, b"\5" + proof + token, self.keys.hello(self.cluster, self.endpoint)])
        elif header[0] == 1 and socket is self.data:
            self.pieces[body[:40], body[40], struct.unpack(">I", body[41:45])[0]] = body[45:]
        elif header[0] == 1:
            self._on_message(body[0], body[1], unpack(body[2:]))

    def _on_message(self, module, kind, fields):
        if (module, kind) == (MEMBER, PING):
            self.say(MEMBER, ACK, self._member_message(fields[1], self.keys.store))
        else:
            self.messages.append((module, kind, fields))

    def _wait_for(self, what, found):
        deadline = time.monotonic() + PATIENCE_S
        while (answer := found()) is None:
            assert time.monotonic() < deadline, f"no {what}"
            for socket, _ in self.poller.poll(1000):
                frames = socket.recv_multipart()
                if socket is self.link:
                    self._on_link(*frames)
                else:
                    self._on_listener(socket, *frames)
        return answer

    def say(self, module, kind, fields, to=None):
        self.link.send_multipart([b"\1" + (to or self.peer), bytes([module, kind]) + msgpack.packb(fields)])

    def hear(self, module, kind):
        """The next message of that type."""
        def found():
            for at, message in enumerate(self.messages):
                if message[:2] == (module, kind):
                    return self.messages.pop(at)[2]
            return None
        return self._wait_for(f"message {kind} of module {module}", found)

    # protocol-cluster.md

    def record(self):
        """What this node says of itself."""
        return [self.keys.store, msgpack.packb([1, 0, "second", "", self.endpoint, "python", "", 0, FEATURES]), 0, 0, 0, []]

    def _member_message(self, number, subject=NOBODY, sums=b""):
        return [self.record(), number, subject, False, sums, []]

    def compare_tables(self):
        """Waits until the other node compares everything with this one. Its sums, and those of what is known here."""
        record, _, _, _, sums, _ = self.hear(MEMBER, PULL_MEMBERS)
        return sums, sum_up([record, self.record()])

    def join(self):
        """Becomes a member, and copies the registry. The volumes by their names."""
        self._wait_for("answer to hello", lambda: self.peer)
        self.say(MEMBER, JOIN, self._member_message(1), to=NOBODY)
        self.hear(MEMBER, WELCOME)
        self.say(MEMBER, PULL_MEMBERS, self._member_message(0, sums=sum_up([self.record()])))
        self.hear(MEMBER, PAGE_OF_MEMBERS)
        self.say(CONTROL, PULL_REGISTRY, [NOBODY, 0, 0, NOBODY])
        state = self.hear(CONTROL, STATE)
        self.cluster = state[0]
        return {volume[1]: volume for volume in state[8]}

    # protocol-volumes.md

    def reload(self, volume):
        """What the volume's only voter holds, and the entries that follow from it, by path."""
        self.say(QUORUM, ASK_HELD, [volume[0], 1, [0], NOBODY])
        held = self.hear(QUORUM, HELD)[4]
        self.say(REPLICATION, PULL, [volume[0], [0], False, False])
        winners = {}
        for record in self.hear(REPLICATION, DELTAS)[3]:
            _, commit, _, _, _, _, _, changes, _, hlc, *_ = unpack(record)
            unpacker = msgpack.Unpacker(unicode_errors="surrogateescape")
            unpacker.feed(changes)
            for _, path, _, entry, *_ in unpacker:
                if path not in winners or (hlc, commit) > winners[path][0]:
                    winners[path] = (hlc, commit), entry
        return held, {path: entry for path, (_, entry) in winners.items() if entry is not None}

    def commit(self, volume, held, path, data):
        """Writes a small file, which travels in its entry."""
        commit, now_ms = os.urandom(16), int(time.time() * 1000)
        entry = [1, 0o644, 0, 0, now_ms * 1000000, b"", len(data), data]
        change = msgpack.packb([0, path, bytes(24), entry, None])
        proposal = [volume[0], commit, held, self.keys.store, now_ms, 1, len(data), change, [], 0, bytes(24), 0]
        epoch, phase = volume[9], volume[10]
        self.say(QUORUM, PREPARE, [volume[0], epoch, phase, msgpack.packb(proposal)])
        prepared = self.hear(QUORUM, PREPARED)
        assert prepared[4] == 0, f"not ready: {prepared}"
        hlc = max(prepared[6] + 1, min(prepared[7], now_ms) << 16)
        self.say(QUORUM, MINT, [volume[0], commit, epoch, phase, hlc])
        outcome = self.hear(QUORUM, OUTCOME)
        assert outcome[1:3] == [commit, 0], f"not committed: {outcome}"

    # protocol-contents.md

    def _fetch_pieces(self, volume, content, kind, indexes):
        self.say(SWARM, ASK_PIECES, [[volume[0], content, [index * 4 + kind for index in indexes]]])
        return [self._wait_for("piece", lambda index=index: self.pieces.pop((content, kind, index), None)) for index in indexes]

    def read(self, volume, entry):
        """The bytes of a file of at most a GiB, verified."""
        size, blob = entry[6:8]
        if isinstance(blob, bytes):
            return blob
        content = blob[0]
        root, chunks = content[:32], -(-size // CHUNK_SIZE)
        ids = [root]
        if chunks > 1:
            page = self._fetch_pieces(volume, content, PAGE_OF_IDS, [0])[0]
            ids = [page[at:at + 32] for at in range(0, len(page), 32)]
            assert len(ids) == chunks and merkle(ids) == root
        data = []
        for first in range(0, chunks, CHUNKS_AT_ONCE):
            data += self._fetch_pieces(volume, content, CHUNK, range(first, min(first + CHUNKS_AT_ONCE, chunks)))
        assert [chunk_id(chunk) for chunk in data] == ids
        return b"".join(data)
