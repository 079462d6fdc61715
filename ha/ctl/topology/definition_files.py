"""Reads the definitions for `plan` and `apply` from a file or a folder, as one document."""

import collections
import json
import os
import pathlib
import sys
import typing

from ..cli.outcome import DATA, Failure
from .definition_secrets import Secrets
from .definitions import KEYS, identity

Json = dict[str, typing.Any]
# These members say where an export came from, or describe the vhost of an export of one vhost. They change nothing.
REMARKS = ("product_name", "product_version", "explanation", "rabbitmq_definition_format", "original_cluster_name",
           "original_vhost_name", "metadata", "description", "limits")


def read(place: str, vhost: str | None, secrets: Secrets) -> Json:
    """Returns the merged definitions with their secrets. `place` is a file, a folder or "-". With `vhost`, all belong to that vhost."""
    merged = _Merged()
    for path in _files_in(pathlib.Path(place)):
        document = _parse(path)
        _assign_vhost(path, document, vhost)
        secrets.fill(path, document)
        merged.add(path, document)
    return merged.document


def _files_in(place: pathlib.Path) -> list[pathlib.Path]:
    """Skips hidden names, such as .git and the copies in a Kubernetes volume."""
    def fail(error: OSError) -> None:
        raise Failure(f"cannot read {error.filename}: {error.strerror}", DATA)   # --prune would delete what the folder defines.

    if str(place) == "-" or not place.is_dir():
        return [place]
    found = []
    for folder, folders, names in os.walk(place, onerror=fail, followlinks=True):
        folders[:] = [name for name in folders if not name.startswith(".")]
        found += [pathlib.Path(folder, name) for name in names if name.lower().endswith(".json") and not name.startswith(".")]
    if not found:
        raise Failure(f"the folder {place} has no files that end in .json", DATA)
    return sorted(found)


def _unique(members: list[tuple[str, typing.Any]]) -> Json:
    """A merge in git can leave two sections of one name, and JSON parsers would keep only the last."""
    result = dict(members)
    if len(result) < len(members):
        raise ValueError(f"an object has the member '{collections.Counter(name for name, _ in members).most_common(1)[0][0]}' twice")
    return result


def _refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not a JSON value")


def _parse(path: pathlib.Path) -> Json:
    try:
        data = sys.stdin.buffer.read() if str(path) == "-" else path.read_bytes()
        document = json.loads(data, object_pairs_hook=_unique, parse_constant=_refuse_constant)
    except OSError as error:
        raise Failure(f"cannot read {path}: {error.strerror}", DATA) from None
    except UnicodeError:
        raise Failure(f"{path} is not Unicode text; save it as UTF-8", DATA) from None
    except (ValueError, RecursionError) as error:
        raise Failure(f"{path} is not valid JSON: {error}", DATA) from None
    if not isinstance(document, dict):
        raise Failure(f'{path} must contain a JSON object, such as {{"queues": []}}', DATA)
    for section in KEYS.keys() & document.keys():
        if not isinstance(document[section], list) or not all(isinstance(entry, dict) for entry in document[section]):
            raise Failure(f"{path}: the section '{section}' must be an array of JSON objects", DATA)
    return document


def _assign_vhost(path: pathlib.Path, document: Json, wanted: str | None) -> None:
    """The entries of an export of one vhost do not name it."""
    vhost = document.get("original_vhost_name") if wanted is None else wanted
    for section in (section for section, members in KEYS.items() if "vhost" in members):
        for entry in document.get(section, []):
            if entry.setdefault("vhost", vhost) is None:
                raise Failure(f"{path}: {_label(section, entry)} has no member 'vhost'; add it, or pass --vhost", DATA)
            if wanted is not None and entry["vhost"] != wanted:
                raise Failure(f"{path}: {_label(section, entry)} is not in vhost '{wanted}'. Omit --vhost; to limit what is deleted, "
                              "use --prune-vhost", DATA)


def _label(section: str, entry: Json) -> str:
    return f"the entry {json.dumps({key: entry[key] for key in KEYS[section] if entry.get(key)}, ensure_ascii=False)} of '{section}'"


class _Merged:
    """What several files define together. They may repeat an entry, but not contradict each other."""

    def __init__(self) -> None:
        self.document: Json = {}
        self._origins: dict[tuple[str, ...], tuple[pathlib.Path, typing.Any]] = {}

    def add(self, path: pathlib.Path, document: Json) -> None:
        for name, value in document.items():
            if name in KEYS:
                self.document.setdefault(name, []).extend(entry for entry in value if self._is_new(path, name, entry))
            elif name not in REMARKS and self._is_new(path, name, value):
                self.document[name] = value

    def _is_new(self, path: pathlib.Path, name: str, value: typing.Any) -> bool:
        key = (name, *identity(name, value)) if name in KEYS else (name,)
        if key not in self._origins:
            self._origins[key] = path, value
            return True
        first_path, first = self._origins[key]
        if first != value and name != "bindings":   # A binding has nothing but its identity.
            what = _label(name, value) if name in KEYS else f"the member '{name}'"
            places = f"twice in {path}" if path == first_path else f"in {first_path} and in {path}"
            raise Failure(f"{what} is defined {places}, with different values; keep one of them", DATA)
        return False
