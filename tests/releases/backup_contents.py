"""What a kept backup holds: the contents of all kept data directories."""

import contents
import later_contents
import pending_contents
from cluster_node import Node

SETTINGS = contents.SETTINGS


def fill(node: Node) -> None:
    """Take the backup at once afterwards, so that the delayed messages are not due yet."""
    contents.fill(node)
    later_contents.fill(node)
    pending_contents.fill(node)


def check(node: Node) -> None:
    """Finds all of it in a restored cluster that has been resumed. The delayed messages come last, when they are due."""
    contents.check(node)
    later_contents.check(node)
    pending_contents.check(node)
