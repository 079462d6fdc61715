"""The commands on the pages about configuration do what the pages say."""

from __future__ import annotations

import kit
from manual_pages import run_pages


def test_configuration() -> None:
    """A configuration file is validated"""
    own_file = {"warrend --config /etc/rabbitmq/rabbitmq.conf":
                f"echo 'heartbeat = 30' > rabbitmq.conf; {kit.binary()} --config rabbitmq.conf"}
    run_pages({"docs/reference/configuration.md": own_file})
