"""Clients choose names. These functions keep a name from acting on the terminal or spreadsheet that shows it."""

import re
import sys
import typing

# Control characters, line separators, and the marks that reverse the direction of text.
_CONTROLS = "\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069"
_IN_LINE = re.compile(f"[\t\n{_CONTROLS}]")
_IN_TEXT = re.compile(f"[{_CONTROLS}]")
_IN_TEXT_BUT_BOLD = re.compile(f"(?!\x1b\\[[01]m)[{_CONTROLS}]")
_SHORT = {"\n": "\\n", "\r": "\\r", "\t": "\\t"}
_FORMULA_STARTS = ("=", "+", "-", "@")


def _escaped(match: re.Match[str]) -> str:
    """In JSON's notation, so that JSON output keeps its meaning."""
    return _SHORT.get(match[0]) or f"\\u{ord(match[0]):04x}"


def line(text: str) -> str:
    """One value: it cannot end its line or its column."""
    return _IN_LINE.sub(_escaped, text)


def output(text: str) -> str:
    """A whole text that is about to be printed. It keeps its lines and tabs, and on a terminal its bold headings."""
    return (_IN_TEXT_BUT_BOLD if sys.stdout.isatty() else _IN_TEXT).sub(_escaped, text)


def csv_text(text: str) -> str:
    """A spreadsheet runs a cell that begins like a formula, even if it is quoted. An apostrophe makes it text."""
    return "'" + text if text.lstrip().startswith(_FORMULA_STARTS) else text


class Unprintable(str):
    """A string with control characters. It is unchanged in requests and JSON, and escaped in f-strings."""

    def __format__(self, specification: str) -> str:
        return format(line(self), specification)


def marked(value: typing.Any) -> typing.Any:
    """Decoded JSON in which every string value with a control character is an Unprintable."""
    if isinstance(value, str):
        return Unprintable(value) if _IN_LINE.search(value) else value
    if isinstance(value, list):
        return [marked(item) for item in value]
    if isinstance(value, dict):
        return {marked(key): marked(item) for key, item in value.items()}
    return value
