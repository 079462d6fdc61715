"""References to secrets in definitions: {"env": NAME}, {"file": PATH}, and {"uri": URI, "password": REFERENCE} for a link.

A reference is a JSON object where a node stores only a string. So no tenant can store one that a later `apply` of an export would
follow, and a program that knows no references refuses the file instead of setting a placeholder as the password."""

import codecs
import json
import os
import pathlib
import re
import typing
import urllib.parse

from ..access.users import line_of
from ..cli.outcome import DATA, Failure
from ..cli.redact import HIDDEN

Json = dict[str, typing.Any]
URI_MEMBERS = {"shovel": ("src-uri", "dest-uri"), "federation-upstream": ("uri",)}
SCRAM = "password_scram"
USER_MEMBERS = ("password", "password_hash", SCRAM)
URI_LOGIN = re.compile(r"(\w+://[^:@/]+)(?::([^@/]*))?(@.*)", re.DOTALL)    # up to the user, the password, and the rest


def replace_secrets(document: Json, replace: typing.Callable[[typing.Any, list[str], bool], typing.Any]) -> None:
    """Calls `replace` for each value that can be a secret, with the names that identify it and whether it is a URI."""
    for user in document.get("users", []):
        for member in user.keys() & USER_MEMBERS:
            user[member] = replace(user[member], ["user", str(user.get("name")), member], False)
    for parameter in document.get("parameters", []):
        component, value = str(parameter.get("component")), parameter.get("value")
        for member in value.keys() & URI_MEMBERS.get(component, ()) if isinstance(value, dict) else ():
            names = [component, str(parameter.get("vhost")), str(parameter.get("name")), member]
            value[member] = ([replace(uri, [*names, str(number)], True) for number, uri in enumerate(value[member], 1)]
                             if isinstance(value[member], list) else replace(value[member], names, True))


def quoted(password: str) -> str:
    return urllib.parse.quote(password, safe="", errors="surrogateescape")


class Secrets:
    """Follows references, and keeps what they have yielded out of the output."""

    def __init__(self) -> None:
        self._values: set[str] = set()

    def fill(self, path: pathlib.Path, document: Json) -> None:
        """Replaces the references of the document in `path`. Raises a Failure if one is malformed or yields nothing."""
        def replace(value: typing.Any, names: list[str], is_uri: bool) -> typing.Any:
            is_scram = names[-1] == SCRAM       # Its value is an object too.
            if not isinstance(value, dict) or (is_scram and "salt" in value):
                return value
            try:
                secret = self._resolve(value, path.parent, is_uri)
                return json.loads(secret) if is_scram else secret
            except (Failure, ValueError) as error:
                raise Failure(f"{path}: {' '.join(names)}: {error}", DATA) from None

        replace_secrets(document, replace)

    def hide(self, value: typing.Any) -> typing.Any:
        """Returns a copy of decoded JSON whose strings have no secrets."""
        if isinstance(value, str):
            for secret in sorted(self._values, key=len, reverse=True):
                value = re.sub(rf"(?<![A-Za-z0-9]){re.escape(secret)}(?![A-Za-z0-9])", HIDDEN, value) if secret in value else value
        if isinstance(value, list):
            return [self.hide(item) for item in value]
        return {name: self.hide(item) for name, item in value.items()} if isinstance(value, dict) else value

    def _resolve(self, reference: Json, folder: pathlib.Path, is_uri: bool) -> str:
        if not is_uri or set(reference) != {"uri", "password"}:
            return self._follow(reference, folder)
        login = URI_LOGIN.fullmatch(str(reference["uri"]))
        if not login or login[2] is not None:
            raise Failure("the URI must have a user and no password, as in amqp://app@host")
        password = quoted(self._follow(reference["password"], folder))
        self._values.add(password)
        return f"{login[1]}:{password}{login[3]}"

    def _follow(self, reference: typing.Any, folder: pathlib.Path) -> str:
        match list(reference.items()) if isinstance(reference, dict) else None:
            case [("env", str(name))]:
                secret, source = os.environ.get(name, "").rstrip("\r\n"), f"the environment variable {name}"
            case [("file", str(name))]:
                secret, source = _first_line(folder / name), f"the first line of {folder / name}"
            case _:
                raise Failure('write a reference to a secret as {"env": "NAME"} or {"file": "PATH"}')
        if not secret:
            raise Failure(f"{source} is missing or empty")
        self._values.add(secret)
        return secret


def _first_line(path: pathlib.Path) -> str:
    try:
        data = path.read_bytes()
    except OSError as error:
        raise Failure(f"cannot read {path}: {error.strerror}") from None
    return typing.cast(str, line_of(data, "utf-16" if data[:2] in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE) else "utf-8-sig"))
