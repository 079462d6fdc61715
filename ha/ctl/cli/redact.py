"""Keeps secrets out of what the tools say. Standard error and every banner pass hide_secrets()."""

import re
import typing

HIDDEN = "***"
SECRET_END = r"(?:pass|password|passphrase|secret|token)"
SECRET_OPTION = re.compile(rf"--[\w-]*{SECRET_END}", re.IGNORECASE)
# A colon that starts no port starts a password, which may have spaces and quotes. Otherwise the URI ends with its word.
URI_PASSWORD = re.compile(r"(://[^\s:/\"\[]*:)(?:[^\s\"]*(?=@)|(?!\d+\b)[^\n@]{0,256}(?=@))")
URI_PARAMETER = re.compile(rf"([?&][\w.-]{{0,64}}(?:{SECRET_END}|key|signature|sig)=)[^\s\"&]+", re.IGNORECASE)
JSON_MEMBER = re.compile(rf"(\"[\w.-]{{0,64}}{SECRET_END}\"\s*:\s*\")(?:\\.|[^\"\\])*", re.IGNORECASE)


def hide_secrets(text: str) -> str:
    """Hides the passwords and keys in URIs, and the JSON members that are named like secrets."""
    for pattern in URI_PASSWORD, URI_PARAMETER, JSON_MEMBER:
        text = pattern.sub(rf"\1{HIDDEN}", text)
    return text


def without_password(address: str) -> str:
    """For one address, whose scheme may be missing. Everything from the user's colon to the last @ counts as the password."""
    return re.sub(r"^((?:\w+://)?[^:]*:).*@", rf"\1{HIDDEN}@", address, flags=re.DOTALL)


def shown_arguments(words: list[str], name: str, usage: str) -> str:
    """Returns a command line without its secrets. In a wrong one, any word may be the secret that the command takes."""
    takes_secret = re.search(rf"(?<![\w-])[\[<]+\w*{SECRET_END}[\]>]", re.sub(r"--[\w-]+ <\w+>", "", usage)) is not None
    takes_secret |= name == "eval"    # Puppet checks passwords with it.
    shown: list[str] = []
    for before, word in zip(["", *words], words):
        option, equals, _ = word.partition("=")
        if SECRET_OPTION.fullmatch(before) or (takes_secret and word != name and not word.startswith("--")):
            shown.append(HIDDEN)
        elif equals and SECRET_OPTION.fullmatch(option):
            shown.append(f"{option}={HIDDEN}")
        else:
            shown.append(hide_secrets(without_password(word)))
    return " ".join(shown)


class RedactedStream:
    """A text stream that hides the secrets in all that is written to it, including tracebacks."""

    def __init__(self, stream: typing.TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        self._stream.write(hide_secrets(text))
        return len(text)

    def __getattr__(self, name: str) -> typing.Any:
        return getattr(self._stream, name)
