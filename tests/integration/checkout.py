"""Directories of the source tree that tests read."""
import os

PACKAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../node/python/src")
CONTAINERS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/examples/containers")
