"""The version of these tools: that of the sources, or of the package, that they came with."""

import pathlib
import re

# What the tools report under RabbitMQ's names, because scripts choose their commands by it. It is the default of product.version.
RABBITMQ_VERSION = "3.13.7"
TOP = pathlib.Path(__file__).resolve().parent.parent.parent
PLACES = ((TOP / "version", r"([0-9.]+)"), (TOP / "CMakeLists.txt", r"project\([^)]*VERSION\s+([0-9.]+)"))


def tool_version():
    for path, pattern in PLACES:
        try:
            return re.search(pattern, path.read_text(encoding="utf-8")).group(1)
        except (OSError, AttributeError):
            continue
    return "unknown"
