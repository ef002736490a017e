"""A node starts although a child of the previous node still holds that node's descriptors."""
import socket
import unittest

from remora import READY_S, Node, free_ports, scratch


class Start(unittest.TestCase):
    def test_a_port_that_is_released_after_the_first_attempt(self):
        node = Node(self.enterContext(scratch()), "n", free_ports(1)[0], [])
        holder = self.enterContext(socket.create_server(("127.0.0.1", node.port)))
        # After a failed bind, the node asks here whether the port is only borrowed (process/port.h).
        borrower = self.enterContext(socket.create_server(f"\0remora-port-{node.port}-0", family=socket.AF_UNIX))
        borrower.settimeout(READY_S)
        node.start(wait=False)
        with borrower.accept()[0] as request:
            holder.close()
            request.send(b"\0")  # This refusal fails the attempt.
        node.wait_ready()


if __name__ == "__main__":
    unittest.main()
