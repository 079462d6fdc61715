"""Copies messages between a running cluster and files (docs/reference/backup-tools.md describes the export format)."""

import contextlib
import json
import os
import pathlib
import typing

from ..backup import backup_folder
from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, Failure
from ..commands import OWN, command
from ..recovery.integrity_text import plural
from ..standby import standby_import
from . import import_loop, message_import, message_search
from .export_search import ExportSearch
from .message_import import Line
from .message_search import Search


@contextlib.contextmanager
def new_file(path: str) -> typing.Iterator[typing.BinaryIO]:
    """Creates a file that only its owner can read, and deletes it again unless it is written to its end."""
    try:
        with open(path, "xb", opener=backup_folder.private) as file:
            try:
                yield file
                file.flush()
                os.fsync(file.fileno())
                backup_folder.sync_folder(pathlib.Path(path).parent)
            except BaseException:
                os.unlink(path)
                raise
    except FileExistsError:
        raise Failure(f"{path} already exists; delete it or choose another name", DATA) from None
    except OSError as error:
        raise Failure(f"cannot write {path}: {error.strerror}", DATA) from None


@command("download_message", "[--vhost <vhost>] <id> <file>", "Saves the body of one message in a file", "Queues", OWN, words=(2, 2),
         details=[("<id>", "a value from the id column of browse_messages or search_messages"), ("<file>", "a file that does not exist")],
         examples=[("download_message $ID order.json", "save the body, and leave the message where it is")])
def download_message(call: Call) -> Report:
    search, path = Search(call, None), call.words[1]
    message = search.fetch(call.words[0].strip())
    with new_file(path) as file:
        file.writelines(search.body(message))
    size = message["payload_bytes"]
    return Report(f"Saved {plural(size, 'byte')} in {path}.", {"result": "ok", "file": path, "bytes": size})


@command("export_messages", "[--vhost <vhost>] <file> [--queue <queue>] [<filters>] [--limit <count>]",
         "Copies messages from a virtual host or one queue into a JSON Lines file", "Queues", OWN, words=(1, 1),
         switches={**message_search.SWITCHES, "queue": str}, check=message_search.filters_of,
         banner=lambda call: f"Exporting messages of vhost '{call.vhost}' to {call.words[0]} ...",
         details=[("<file>", "a file that does not exist"), ("--queue <queue>", "export only from this queue or stream"),
                  *message_search.DETAILS, ("--limit <count>", "export at most so many messages (default: all)")],
         examples=[("export_messages dead.jsonl --queue orders.dead", "save all dead letters, and leave them in the queue")])
def export_messages(call: Call) -> Report:
    search, path = ExportSearch(call, call.option("queue")), call.words[0]
    with new_file(path) as file:
        for line in search.lines(message_search.filters_of(call), call.option("limit", 0)):
            file.write(json.dumps(line, separators=(",", ":")).encode() + b"\n")
    count, skipped = line["messages"], search.skipped()
    facts = {"file": path, "messages": count, "skipped": skipped, "limited": search.was_limited}
    if skipped:
        raise Failure("\n  ".join([f"the export is incomplete. {path} has the {plural(count, 'message')} that could be read:",
                                   *map(escape.line, skipped)]), data={"result": "error", **facts})
    search.warn_if_incomplete()
    return Report(f"Exported {plural(count, 'message')}.", {"result": "ok", **facts})


@command("import_messages", "[--vhost <vhost>] <file> [--queue <queue>]", "Publishes the messages of a JSON Lines export", "Queues", OWN,
         words=(1, 1), switches={"queue": str}, banner=lambda call: f"Importing messages from {call.words[0]} ...",
         details=[("<file>", "an export; messages that cannot be stored are kept in <file>.remaining"),
                  ("--vhost <vhost>", "publish into this virtual host instead of the one that the file names"),
                  ("--queue <queue>", "publish all messages into this existing queue instead of their own")],
         examples=[("import_messages dead.jsonl", "publish copies into the queues that they were exported from"),
                   ("import_messages dead.jsonl -p test --queue orders", "publish them into a test queue")])
def import_messages(call: Call) -> Report:
    return standby_import.complete(_RedirectedImport(call, pathlib.Path(call.words[0])))


class _RedirectedImport(standby_import.FileImport):
    """An import that applies --vhost and --queue."""

    def lines(self) -> typing.Iterator[tuple[Line, int]]:
        target = {key: self.call.option(key) for key in ("vhost", "queue") if key in self.call.options}
        replaced = [*target, *(["to_exchange"] if "queue" in target else [])]
        for line, size in super().lines():
            if "queue" in target and line.get("kind") in ("delayed", "half"):
                raise Failure(f"{self.path} has {line['kind']} messages, which --queue would deliver before they are due or committed. "
                              "Import without --queue, or leave them out with export_messages --state", DATA)
            if line["type"] == "begin":
                yield line, size
            elif line["type"] == "end":     # This leaves out MQTT sessions and stream offsets.
                yield {"type": "end"}, size
            elif line["type"] == "message" or "queue" not in target:
                yield {**{key: value for key, value in line.items() if key.removesuffix("_base64") not in replaced}, **target}, size

    def survey(self, lines: import_loop.Lines) -> None:
        super().survey(lines)
        for destination in self.destinations if "queue" in self.call.options else ():
            if not destination.queue or message_import.find_queue(self.call.api, destination) is None:
                raise Failure(f"queue '{destination.queue}' was not found in vhost '{destination.vhost}'; nothing was published", DATA)
