"""An interrupt costs only the call that it hits, wherever that is: the connection and its drafts stay."""
import concurrent.futures
import itertools
import os
import random
import socket
import sys
import tempfile
import threading

import msgpack
import pytest

import remora
from remora import wire

MODULES = ("remora.connection", "remora.wire", "msgpack.fallback")


def is_interrupted(step, work):
    """Raises KeyboardInterrupt at the given one of the points where Python runs signal handlers: when a
    function begins, and when a built-in one has returned."""
    steps = itertools.count()

    def count(frame, event, _argument):
        is_connection = frame.f_globals["__name__"] in MODULES
        if event in ("call", "c_return") and is_connection and next(steps) == step:
            raise KeyboardInterrupt

    sys.setprofile(count)
    try:
        work()
    except KeyboardInterrupt:
        return True
    finally:
        sys.setprofile(None)
    return False


@pytest.mark.parametrize("has_thread", [False, True])
def test_drafts_and_other_threads_survive_an_interrupt_at_any_point(volume, has_thread):
    with volume.open("draft", "w") as file:
        file.write("kept")
    connection, view = volume._view.attach()
    is_over = threading.Event()

    def request():
        return connection.end(
            connection.begin("fs.read", {"view": view, "path": "draft", "offset": 0, "length": 4})
        )

    def keep_asking():
        while has_thread and not is_over.is_set():
            assert request() == expected

    expected = request()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        other = pool.submit(keep_asking)
        try:
            for step in range(200):
                is_interrupted(step, request)
                assert request() == expected
        finally:
            is_over.set()
        other.result()

    assert volume.commit().paths == 1
    assert remora.Volume.from_name(volume.name).open("draft").read() == "kept"


def test_a_large_request_is_sent_whole_or_not_at_all(volume):
    connection, _ = volume._view.attach()
    for step in range(40):
        is_interrupted(
            step, lambda: connection.end(connection.begin("node.info", {"padding": bytes(1 << 20)}))
        )
        volume.listdir()
    assert not connection.is_lost()


@pytest.mark.parametrize("seed", range(10))
def test_replies_keep_their_descriptors_through_any_cuts_and_interrupts(seed):
    chance = random.Random(seed)
    sent = [
        [1, number, None, {chance.choice(["fd", "data"]): bytes(chance.randrange(40))}] for number in range(30)
    ]
    node, channel = socket.socketpair()
    incoming, received = wire.Incoming(), []

    def read():
        nonlocal incoming
        is_interrupted(chance.randrange(5), lambda: incoming.receive(channel))
        is_interrupted(chance.randrange(30), incoming.parse)
        messages, incoming = incoming.parse()
        received.extend(messages)

    with node, channel:
        for message in sent:
            data = msgpack.packb(message)
            cut = chance.randrange(1, len(data))
            with tempfile.TemporaryFile() as file:  # Python from conda-forge has no os.memfd_create.
                file.truncate(message[1])
                socket.send_fds(node, [data[:cut]], [file.fileno()] if "fd" in message[3] else [])
            if chance.random() < 0.7:
                read()
            node.sendall(data[cut:])
        for _ in range(100):
            read()

    assert [message for message, _ in received] == sent
    for message, descriptor in received:
        assert (descriptor >= 0) == ("fd" in message[3])
        if descriptor >= 0:
            assert os.fstat(descriptor).st_size == message[1]
            os.close(descriptor)
