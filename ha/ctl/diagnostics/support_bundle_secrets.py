"""Removes secrets from what a support bundle collects. If a text may be a secret, it is hidden."""

import re
import typing

HIDDEN = "(hidden)"
SECRET_WORDS = r"pass(?!ive)|pwd|secret|token|cookie|credential|hash|authorization|private|(?:api|access|signing|ssl)[-_.]?key"
SECRET_NAME = re.compile(SECRET_WORDS, re.IGNORECASE)
# Tenants choose some of the texts. A pattern must not fail after a long scan, because the search would repeat that scan from each
# later start. Such patterns match harmless text too, and their replacements keep it.
RULES: list[tuple[str, str | typing.Callable[[re.Match[str]], str]]] = [
    (r"-----BEGIN .*", HIDDEN),
    # A password may contain any character, so the last @ counts.
    (r"://(.*@)?(.*)", lambda found: f"://{HIDDEN}@{found[2]}" if found[1] else found[0]),
    (r"(://[^\s?]*)(\?[^\s\"]*)?", lambda found: f"{found[1]}?{HIDDEN}" if found[2] else found[0]),
    (r"eyJ[\w-]+(\.[\w.-]*)?", lambda found: HIDDEN if found[1] else found[0]),     # a JSON web token
    (r"\b(bearer|basic) +[\w+/=.~-]{8,}", rf"\1 {HIDDEN}"),
    (rf"((?:{SECRET_WORDS})[\w.-]{{0,64}}\\?\"?(?: *= *|: *(?=\\?\")))(?:\\\".*|\"(?:\\.|[^\"\\])*\"?|\S+)", rf"\1{HIDDEN}"),
    (r"(login of user ').*", rf"\1{HIDDEN}' failed"),     # A refused name is often a password in the wrong field.
    # The same holds for refused_user. Audit lines repeat the values of parameters.
    (r"\b(refused_user|value|definition|arguments)=(?:\"(?:\\.|[^\"\\])*\"?|\S+)", rf"\1={HIDDEN}"),
]
PATTERNS = [(re.compile(pattern, re.IGNORECASE | re.DOTALL), replacement) for pattern, replacement in RULES]
# Parameters can have any content, so only the texts under these keys are kept.
PARAMETER_KEYS = re.compile(r"((src|dest)-)?(uri|protocol|queue|exchange|exchange-key|address|delete-after)|ack-mode|upstream|queue-type")
KNOWN_SECRET_MIN = 6    # characters; replacing a shorter text, such as "guest", would garble names and reveal it


def clean_text(text: str, known: typing.Iterable[str] = ()) -> str:
    """Hides whatever looks like a secret, and the `known` ones."""
    for secret in known:
        if len(secret) >= KNOWN_SECRET_MIN:
            text = text.replace(secret, HIDDEN)
    for pattern, replacement in PATTERNS:
        text = pattern.sub(replacement, text)
    return text


def clean(value: typing.Any, known: typing.Collection[str] = (), is_secret: bool = False) -> typing.Any:
    """Returns a copy of a JSON value with every text cleaned, and without the texts under keys that are named like secrets."""
    if isinstance(value, dict):
        if "username" in value and value.get("auth_attempts_succeeded") == 0:
            value = {**value, "username": HIDDEN}
        return {clean_text(key, known): clean(item, known, is_secret or bool(SECRET_NAME.search(key))) for key, item in value.items()}
    if isinstance(value, list):
        return [clean(item, known, is_secret) for item in value]
    if isinstance(value, str) and value:
        return HIDDEN if is_secret else clean_text(value, known)
    return value


def outline(value: typing.Any, key: str = "") -> typing.Any:
    """Returns the value of a parameter with only those of its texts and numbers that cannot be secrets."""
    if isinstance(value, dict):
        return {name: outline(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [outline(item, key) for item in value]
    if isinstance(value, str) and key.endswith("uri"):
        return value if "://" in value else HIDDEN
    return HIDDEN if SECRET_NAME.search(key) or (isinstance(value, str) and not PARAMETER_KEYS.fullmatch(key)) else value
