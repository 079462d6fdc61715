"""The object store of a backup or an archive. warrend sends the requests and does the encryption (node/sites/archive/objects)."""

import contextlib
import json
import os
import pathlib
import select
import signal
import subprocess
import sys
import time
import typing

from ..cli import escape
from ..cli.call import Call
from ..cli.outcome import CONFIGURATION, DATA, TEMPORARY, BadUsage, Failure, TimedOut
from . import backup_verify, work_folder
from .archive_progress import ReplayProgress

POLL_INTERVAL = 0.2     # seconds
READ_SIZE = 1 << 16
# The values of these options, or None if any is allowed.
BUCKET_OPTIONS = {"addressing-style": ("path", "virtual"), "sse": ("AES256", "aws:kms", "aws:kms:dsse"), "sse-kms-key-id": None}
SWITCHES = {"key-file": str, "credentials-file": str, "work-dir": str, **dict.fromkeys(BUCKET_OPTIONS, str)}
DETAILS = [("s3://<bucket>/<prefix>", "uses AWS_ENDPOINT_URL, AWS_REGION, and AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or an IAM role"),
           ("--key-file <file>", "the encryption key, from 'openssl rand -hex 32'. Further lines hold earlier keys"),
           ("--credentials-file <file>", "read the store's credentials from this AWS credentials file"),
           ("--addressing-style <style>", "'path' (default), or 'virtual' to put the bucket into the host name"),
           ("--sse <algorithm>", "ask for server-side encryption of uploads: AES256, aws:kms or aws:kms:dsse"),
           ("--sse-kms-key-id <key>", "the KMS key for that, as the bucket's policy names it"),
           ("--work-dir <folder>", "where to keep an encrypted copy while the command runs (default: TMPDIR, or /var/tmp)")]

Json = dict[str, typing.Any]


class Damaged(Failure):
    """An object is damaged or missing."""


def is_url(location: str) -> bool:
    return "://" in location


def check_arguments(call: Call, location: str) -> None:
    if is_url(location) and not location.startswith("s3://"):
        raise BadUsage("the address of a store must have the form s3://BUCKET/PREFIX.")
    for name in SWITCHES:
        if call.option(name) == "":     # An unset shell variable must not turn the encryption off.
            raise BadUsage(f"--{name} cannot be empty.")
    if _bucket_settings(call) and not is_url(location):
        raise BadUsage("--addressing-style, --sse and --sse-kms-key-id require an s3:// address.")


def _bucket_settings(call: Call) -> Json:
    settings = {}
    for name, choices in BUCKET_OPTIONS.items():
        if value := (call.option(name) or "").strip():
            if choices and not (value := next((choice for choice in choices if choice.lower() == value.lower()), "")):
                raise BadUsage(f"--{name} must be one of {', '.join(choices)}.")
            settings[name.replace("-", "_")] = value
    return settings


def _variable(*names: str) -> str:
    return next(filter(None, (os.environ.get(name, "").strip() for name in names)), "")


def _credentials(call: Call) -> Json:
    if not call.option("credentials-file") and _variable("AWS_ACCESS_KEY_ID"):
        return {name: _variable(f"AWS_{name.upper()}") for name in ("access_key_id", "secret_access_key", "session_token")}
    return {"credentials_file": call.option("credentials-file") or _variable("AWS_SHARED_CREDENTIALS_FILE"),
            "profile": _variable("AWS_PROFILE")}


def amazon_endpoint(region: str) -> str:
    """Returns the address of Amazon S3. China and the European Sovereign Cloud have their own domains."""
    domain = {"cn": "amazonaws.com.cn", "eusc": "amazonaws.eu"}.get(region.partition("-")[0], "amazonaws.com")
    return f"https://s3.{region}.{domain}"


def destination(call: Call, location: str) -> Json:
    """Returns the settings from the command line and the environment, in the form of PUT /api/archive."""
    settings = {"folder": os.path.abspath(location)}
    if is_url(location):
        endpoint, region = _variable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"), _variable("AWS_REGION", "AWS_DEFAULT_REGION")
        if not endpoint and not region:
            raise Failure("set AWS_ENDPOINT_URL to the address of the store, or AWS_REGION for Amazon S3", CONFIGURATION)
        settings = {"url": location, "endpoint": endpoint or amazon_endpoint(region), "region": region,
                    "ca_file": _variable("AWS_CA_BUNDLE"), **_credentials(call), **_bucket_settings(call)}
    settings["key_file"] = call.option("key-file")
    return {name: os.path.abspath(value) if name.endswith("_file") else value for name, value in settings.items() if value}


class Store:
    def __init__(self, call: Call, location: str, warrend: "subprocess.Popen[bytes]") -> None:
        self.location, self._warrend = location, warrend
        self.silent = call.quiet or call.formatter == "json"
        self._deadline = time.monotonic() + call.timeout if call.option("timeout") else None

    def exchange(self, request: Json, content: bytes = b"", progress: ReplayProgress | None = None) -> tuple[typing.Any, bytes]:
        """Returns the result of a request, and the bytes that follow it."""
        self._send(request, content)
        return self._finish(*self._read_reply(progress))

    def stream(self, request: Json) -> typing.Iterator[tuple[Json, int]]:
        """Yields the lines of an export and of progress that precede the reply, with their sizes. Stopping early ends the store's use."""
        assert self._warrend.stdout
        self._send(request, b"")
        while True:
            text = self._warrend.stdout.readline()
            line = json.loads(text) if text.endswith(b"\n") else {}
            if "type" not in line and "progress" not in line:
                break
            self._time_to_wait()
            yield line, len(text)
        self._finish(line, b"")

    def _send(self, request: Json, content: bytes) -> None:
        assert self._warrend.stdin
        with contextlib.suppress(BrokenPipeError):
            self._warrend.stdin.writelines([json.dumps({**request, "size": len(content)}).encode(), b"\n", content])
            self._warrend.stdin.flush()

    def _finish(self, reply: Json, content: bytes) -> tuple[typing.Any, bytes]:
        warrend = self._warrend
        assert warrend.stdout and warrend.stderr
        if "error" in reply:
            kind = Damaged if reply["kind"] == "damage" else Failure
            raise kind(escape.line(f"{self.location}: {reply['error']}"),
                       {"temporary": TEMPORARY, "refused": CONFIGURATION}.get(reply["kind"], DATA))
        if reply and len(content := content + warrend.stdout.read(reply["size"] - len(content))) == reply["size"]:
            return reply["result"], content
        complaint = warrend.stderr.read()
        raise backup_verify.warrend_failure(warrend.wait(), complaint)

    def _read_reply(self, progress: ReplayProgress | None) -> tuple[Json, bytes]:
        """Returns the reply and the bytes that were read beyond it. The reply is empty if warrend has ended."""
        assert self._warrend.stdout
        pending = b""
        while True:
            line, line_end, rest = pending.partition(b"\n")
            if line_end:
                reply, pending = json.loads(line), rest
                if not progress or "progress" not in reply:
                    return reply, rest
                progress.note(reply["progress"], reply["done"], reply["total"])
            elif select.select([self._warrend.stdout], [], [], self._time_to_wait())[0]:
                # A buffered read could take lines that select() would then wait for.
                if not (block := os.read(self._warrend.stdout.fileno(), READ_SIZE)):
                    return {}, b""
                pending += block
            if progress:
                progress.refresh()

    def _time_to_wait(self) -> float:
        if self._deadline and time.monotonic() > self._deadline:
            raise TimedOut()
        return POLL_INTERVAL

    def put(self, name: str, content: bytes) -> None:
        self.exchange({"action": "put", "name": name}, content)

    def get(self, name: str) -> bytes:
        return self.exchange({"action": "get", "name": name})[1]

    def remove(self, name: str) -> None:
        self.exchange({"action": "remove", "name": name})

    def names(self, prefix: str) -> list[str]:
        return sorted(self.exchange({"action": "list", "name": prefix})[0])

    def read_archive(self, action: str, **options: object) -> Json:
        """Runs "periods", "restore", "interval" or "verify" (node/sites/archive/replay/replay.h)."""
        progress = ReplayProgress(self.location, self.silent)
        try:
            return dict(self.exchange({"action": action, "progress": True, **options}, progress=progress)[0])
        finally:
            progress.end()


@contextlib.contextmanager
def opened(call: Call, location: str, cache: Json | None = None) -> typing.Iterator[Store]:
    """The credentials go through a pipe, because other users can read a command line."""
    settings = destination(call, location)
    warrend = backup_verify.start_warrend(["--object-store"], source=subprocess.PIPE)
    try:
        store = Store(call, location, warrend)
        store.exchange({**settings, **(cache or {})})
        yield store
    finally:
        warrend.kill()
        warrend.communicate()


def work_dir(call: Call) -> str:
    return call.option("work-dir") or os.environ.get("TMPDIR") or "/var/tmp"


@contextlib.contextmanager
def temporary_folder(parent: str) -> typing.Iterator[pathlib.Path]:
    """Yields an encrypted folder in `parent`, whose files only warrend and work_folder.open_file() can read."""
    for number in (signal.SIGTERM, signal.SIGHUP):      # The folder is deleted then too.
        if signal.getsignal(number) == signal.SIG_DFL:
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        with work_folder.created(parent, backup_verify.start_cipher) as path:
            yield path
    except OSError as error:
        raise Failure(f"cannot keep a temporary copy in {parent}: {error.strerror}; choose another folder with --work-dir") from None


@contextlib.contextmanager
def workspace(call: Call, location: str, cache: Json | None = None) -> typing.Iterator[tuple[Store, pathlib.Path]]:
    """Yields the store and a temporary folder. Errors name the location instead of that folder."""
    with temporary_folder(work_dir(call)) as path, opened(call, location, cache) as store:
        try:
            yield store, path
        except Failure as failure:
            if failure.code != TEMPORARY:
                failure.text = failure.text.replace(str(path), location)
            raise
