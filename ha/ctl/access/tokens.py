"""OAuth 2 tokens: why a node accepts or refuses one, and what it allows."""

import json
from typing import Any

from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, Failure
from ..client.api import bare_token
from ..commands import OWN, command
from .users import SECTION, secret_of

FACTS = (("User", "user"), ("Key", "key_id"), ("Algorithm", "algorithm"), ("Issuer", "issuer"), ("Audience", "audience"))


def shown(value: Any) -> str:
    """Anybody can write a token, so its text must not control the terminal."""
    return value if isinstance(value, str) and value.isprintable() else json.dumps(value)


def describe(found: dict[str, Any]) -> str:
    lines = ["The token is accepted." if found["accepted"] else
             f"The token is refused. Failed check: {found['failed_check']}. Reason: {shown(found['reason'])}."]
    lines += [f"{label}: {shown(found[key])}" for label, key in FACTS if found[key] is not None]
    if found["expires_in"] is not None:
        lines.append(f"Expires in: {found['expires_in']} s")
    if found["user"] is None:   # The scopes of a token without a valid signature are not read.
        return "\n".join(lines)
    lines += [f"Scope prefix: '{found['scope_prefix']}'", f"Tags: {', '.join(found['tags']) or 'none'}"]
    if found["scopes_apply"]:
        lines.append("Permissions:" if found["permissions"] else "Permissions: none, so the token opens no vhost")
        for one in found["permissions"]:
            keys = "no routing key of a topic exchange" if one["routing_key"] is None else f"routing keys {shown(one['routing_key'])}"
            lines.append(f"  {one['permission']} {shown(one['name'])} in vhost {shown(one['vhost'])}; {keys}")
    else:
        lines.append("Permissions: decided by the backend in auth_backends.N.authz")
    if found["ignored_scopes"]:
        lines += ["Ignored scopes:", *(f"  {shown(scope)}: {reason}" for scope, reason in found["ignored_scopes"].items())]
    return "\n".join(lines)


@command("explain_token", "[<token>]", "Shows why the node accepts or refuses an OAuth 2 token, and what the token allows",
         SECTION, OWN, words=(0, 1),
         details=[("<token>", "read from standard input if omitted; the exit code is 65 if the token is refused")],
         examples=[("explain_token < token.txt", "explain a token without showing it in the list of processes")])
def explain_token(call: Call) -> Report:
    found = call.api.post("/api/auth/explain-token", {"token": bare_token(secret_of(call, 0, "Token: "))})
    if not found["accepted"]:
        raise Failure(describe(found), DATA, bare=True, data=found)
    return Report(describe(found), found)
