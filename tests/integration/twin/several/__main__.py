"""usage: python3 -m twin.several [--steps] SEED ..."""
import sys

from .. import seeds
from .machines import start_fleet
from .play import Play

if __name__ == "__main__":
    sys.exit(seeds.work(sys.argv[1:], start_fleet, Play))
