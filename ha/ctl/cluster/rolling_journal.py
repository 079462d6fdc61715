"""What `warrenctl rolling` remembers, so that a second run continues where the first one stopped."""

import contextlib
import dataclasses
import fcntl
import hashlib
import json
import pathlib
import typing
from collections.abc import Iterator

from ..cli.outcome import CONFIGURATION, TEMPORARY, Failure
from ..cli.private_file import write_private
from ..cli.state_folder import state_folder

THIS_NODE = "this-node"     # the name of the journal for --this-node


@dataclasses.dataclass
class Journal:
    """The file exists from the first change to the end of the last node's turn."""

    path: pathlib.Path
    command: str = ""       # a digest, because the command may contain a password
    urls: list[str] = dataclasses.field(default_factory=list)
    done: list[int] = dataclasses.field(default_factory=list)
    current: int = 0        # the ID of the node whose turn has begun. It may be drained or down.
    pid: str = ""           # of that node before the command
    began: float = 0.0      # when the command began, in seconds since 1970
    has_succeeded: bool = False

    def save(self) -> None:
        fields = {name: value for name, value in dataclasses.asdict(self).items() if name != "path"}
        try:
            write_private(self.path, json.dumps(fields))
        except OSError as error:
            raise Failure(f"cannot write {self.path}: {error.strerror}", CONFIGURATION) from None


def digest(value: typing.Any) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()[:16]


def read(path: pathlib.Path) -> Journal:
    try:
        return Journal(path, **json.loads(path.read_text(encoding="utf-8")))
    except FileNotFoundError:
        return Journal(path)
    except (OSError, ValueError, TypeError) as error:
        raise Failure(f"cannot read {path}: {error}. Delete the file to begin with the first node", CONFIGURATION) from None


@contextlib.contextmanager
def locked(name: str) -> Iterator[Journal]:
    """Yields the journal of this name, which may be empty. Fails if another run has it."""
    folder = state_folder("rolling")
    with contextlib.ExitStack() as stack:
        try:
            folder.mkdir(parents=True, exist_ok=True, mode=0o700)
            fcntl.flock(stack.enter_context(open(folder / f"{name}.lock", "wb")), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Failure("another warrenctl rolling is at work on this cluster; wait until it has ended", TEMPORARY) from None
        except OSError as error:
            raise Failure(f"cannot write to {folder}: {error.strerror}; set XDG_STATE_HOME to another directory", CONFIGURATION) from None
        yield read(folder / f"{name}.json")


def urls_beside(url: str) -> list[str]:
    """Returns the URLs of the other nodes, if an unfinished run has used `url`."""
    journals = (read(path) for path in sorted(state_folder("rolling").glob("*.json")))
    return [other for journal in journals if url in journal.urls for other in journal.urls if other != url]
