"""Users: who may log in, with which tags and limits."""

import base64
import codecs
import hashlib
import hmac
import json
import os
import sys

from ..cli.formatters import Message, Rows
from ..cli.outcome import DATA, NO_USER, SOFTWARE, BadUsage, Failure, Refused
from ..cli.values import Atom, to_json
from ..client.api import path_of
from ..commands import CTL, DIAGNOSTICS, command

SECTION = "Users"
BOTH = (CTL, DIAGNOSTICS)
SALT_SIZE = 4
TAGS_WITH_RIGHTS = ("administrator", "monitoring", "policymaker", "management", "impersonator")
HASHES = {"rabbit_password_hashing_sha256": "sha256", "rabbit_password_hashing_sha512": "sha512",
          "rabbit_password_hashing_md5": "md5"}
PBKDF2, PBKDF2_SALT_SIZE, PBKDF2_ITERATIONS = "rabbit_password_hashing_pbkdf2_sha256", 16, 600_000
ADDED = ("Done. Don't forget to grant the user permissions to some virtual hosts! See 'rabbitmqctl help "
         "set_permissions' to "
         "learn more.")


def no_such_user(user):
    return Failure(f'User "{user}" does not exist', NO_USER)


def tags_of(user):
    tags = user.get("tags") or []
    return [Atom(tag) for tag in (tags.replace(",", " ").split() if isinstance(tags, str) else tags)]


def line_of(data, encoding):
    """The first line of a file, however an editor has saved it."""
    try:
        return data.decode(encoding).replace("\r", "\n").partition("\n")[0]
    except UnicodeDecodeError:
        raise Failure("the password is not valid UTF-8; save the password file as UTF-8", DATA) from None


def secret_of(call, at, prompt="Password: "):
    """The word at a place of the command line, else a line of standard input, which nobody else on the machine sees."""
    if len(call.words) > at:
        return call.words[at]
    if sys.stdin.isatty():
        import getpass
        return getpass.getpass(prompt)
    line = sys.stdin.buffer.readline()
    if not line:
        raise BadUsage("not enough arguments.")
    is_wide = line[:2] in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
    return line_of(line + sys.stdin.buffer.read(), "utf-16") if is_wide else line_of(line, "utf-8-sig")


def hash_of(password, algorithm="sha256", salt=None):
    salt = os.urandom(SALT_SIZE) if salt is None else salt
    return base64.b64encode(salt + hashlib.new(algorithm, salt + password.encode()).digest()).decode()


def is_password_of(user, password):
    stored = user.get("password_hash") or ""
    if user.get("hashing_algorithm") == PBKDF2:
        whole = base64.b64decode(stored)
        given = hashlib.pbkdf2_hmac("sha256", password.encode(), whole[:PBKDF2_SALT_SIZE], PBKDF2_ITERATIONS)
        return hmac.compare_digest(given, whole[PBKDF2_SALT_SIZE:])
    algorithm = HASHES.get(user.get("hashing_algorithm") or "rabbit_password_hashing_sha256")
    if not stored or not algorithm:
        return False
    salt = base64.b64decode(stored)[:SALT_SIZE]
    return hmac.compare_digest(hash_of(password, algorithm, salt), stored)


def change(call, name, **fields):
    """Writes a user again with some fields changed: the API takes a user whole."""
    user = call.api.find(path_of("users", name))
    if user is None:
        raise no_such_user(name)
    body = {"tags": ",".join(tags_of(user)), "password_hash": user.get("password_hash") or ""}
    if user.get("hashing_algorithm") and body["password_hash"]:
        body["hashing_algorithm"] = user["hashing_algorithm"]
    if "password" in fields or "password_hash" in fields:
        body.pop("password_hash")
        body.pop("hashing_algorithm", None)
    call.api.put(path_of("users", name), {**body, **fields})


@command("add_user", "<username> [<password>] [--pre-hashed-password]",
         "Creates a new user in the internal database. This user will have no permissions for any virtual hosts by "
         "default",
         SECTION, words=(1, 2), switches={"pre-hashed-password": bool},
         banner=lambda call: f'Adding user "{call.words[0]}" ...',
         details=[("<password>", "read from standard input if omitted; an empty password disables password login"),
                  ("--pre-hashed-password", "treat the password as a hash from hash_password")],
         examples=[("add_user app 'a secret'", "create the user app; then grant permissions with set_permissions app '.*' '.*' '.*'"),
                   ("add_user app < secret-file", "read the password from a file, so that it does not appear in the process list")])
def add_user(call):
    name = call.words[0]
    if call.has_user(name):
        raise Failure(f'User "{name}" already exists', SOFTWARE)
    secret = secret_of(call, 1)
    if call.option("pre-hashed-password") or not secret:
        call.api.put(path_of("users", name), {"password_hash": secret, "tags": ""})
    else:
        call.api.put(path_of("users", name), {"password": secret, "tags": ""})
    return None if call.quiet else Message(ADDED, "message")


@command("delete_user", "<username>", "Removes a user from the internal database", SECTION, words=(1, 1),
         banner=lambda call: f'Deleting user "{call.words[0]}" ...',
         examples=[("delete_user guest", "delete the user with its permissions and limits, and close its connections")])
def delete_user(call):
    name = call.words[0]
    try:
        call.api.delete(path_of("users", name))
    except Refused as refused:
        if refused.status == 404:
            raise no_such_user(name) from None
        raise


@command("change_password", "<username> [<password>]", "Changes the user password", SECTION, words=(1, 2),
         banner=lambda call: f'Changing password for user "{call.words[0]}" ...',
         examples=[("change_password app", "read the new password from standard input")])
def change_password(call):
    change(call, call.words[0], password=secret_of(call, 1))


@command("clear_password", "<username>", "Clears (resets) password and disables password login for a user", SECTION,
         words=(1, 1), banner=lambda call: f'Clearing password for user "{call.words[0]}" ...')
def clear_password(call):
    change(call, call.words[0], password_hash="")


@command("authenticate_user", "<username> [<password>]",
         "Attempts to authenticate a user. Exits with a non-zero code if authentication fails", SECTION, words=(1, 2),
         banner=lambda call: f'Authenticating user "{call.words[0]}" ...',
         details=[("<password>", "read from standard input if omitted")])
def authenticate_user(call):
    name, password = call.words[0], secret_of(call, 1)
    user = call.api.find(path_of("users", name))
    if user is None or not is_password_of(user, password):
        raise Failure(f'Error: failed to authenticate user "{name}"\nuser \'{name}\' - invalid credentials', DATA)
    return Message("Success", "message")


@command("set_user_tags", "<username> <tag> [...]", "Sets user tags", SECTION, words=(1, None),
         banner=lambda call: f'Setting tags for user "{call.words[0]}" to [{", ".join(call.words[1:])}] ...',
         details=[("<tag>", "administrator, monitoring, policymaker, management or impersonator; omit the tags to remove all of them")],
         examples=[("set_user_tags ops administrator", "give ops full access to the HTTP API and this tool"),
                   ("set_user_tags ops", "remove all tags from ops")])
def set_user_tags(call):
    tags = call.words[1:]
    change(call, call.words[0], tags=",".join(tags))
    strange = [tag for tag in tags if tag not in TAGS_WITH_RIGHTS]
    if strange:
        print(f"Note: these tags grant no access: {', '.join(strange)}. The tags that grant access are {', '.join(TAGS_WITH_RIGHTS)}",
              file=sys.stderr)


@command("list_users", "[--no-table-headers] [--timeout <timeout>]", "Lists user names and tags", SECTION, BOTH,
         banner=lambda call: "Listing users ...")
def list_users(call):
    return Rows(("user", "tags"), [{"user": user["name"], "tags": tags_of(user)}
                                   for user in call.api.get("/api/users")])


@command("hash_password", "[<cleartext_password>]", "Hashes a plaintext password", SECTION, words=(0, 1), local=True,
         banner=lambda call: "Will hash the given password",
         examples=[("-q hash_password < secret-file",
                    "print only the salted SHA-256 hash, for add_user --pre-hashed-password")])
def hash_password(call):
    return Message(hash_of(secret_of(call, 0)))


# Limits

def limits_of(call):
    try:
        limits = json.loads(call.words[-1])
    except ValueError as error:
        raise Failure(f"JSON decoding error. Reason: {error}") from None
    if not isinstance(limits, dict):
        raise Failure("the limits must be a JSON object, for example '{\"max-connections\": 64}'")
    return limits


@command("set_user_limits", "<username> <definition>", "Sets user limits", SECTION, words=(2, 2),
         banner=lambda call: f'Setting user limits to "{call.words[1]}" for user "{call.words[0]}" ...',
         details=[("<definition>", "a JSON object with max-connections, max-channels or both; -1 means no limit")],
         examples=[("set_user_limits app '{\"max-connections\": 64, \"max-channels\": 500}'",
                    "limit the connections and channels of app across the cluster")])
def set_user_limits(call):
    name, limits = call.words[0], limits_of(call)
    if not call.has_user(name):
        raise no_such_user(name)
    for limit, value in limits.items():
        call.api.put(path_of("user-limits", name, limit), {"value": value})


@command("clear_user_limits", "<username> <limit_name> | all", "Clears user connection/channel limits", SECTION,
         words=(2, 2),
         banner=lambda call: (f'Clearing all limits for user "{call.words[0]}" ...' if call.words[1] == "all" else
                              f'Clearing "{call.words[1]}" limit for user "{call.words[0]}" ...'))
def clear_user_limits(call):
    name, limit = call.words
    if not call.has_user(name):
        raise no_such_user(name)
    limits = limits_by(call, "user-limits", "user").get(name, {})
    for there in limits if limit == "all" else [limit]:
        if there in limits:
            call.api.delete(path_of("user-limits", name, there))


def limits_by(call, kind, owner):
    """{name of the owner: limits} of all that have any."""
    return {entry[owner]: dict(sorted((entry.get("value") or {}).items())) for entry in call.api.get(path_of(kind))}


@command("list_user_limits", "[--user <username>] [--global]", "Displays configured user limits", SECTION, BOTH,
         switches={"user": str, "global": bool}, details=[("--global", "list limits for all the users")],
         banner=lambda call: ("Listing limits for all users ..." if call.option("global") else
                              f'Listing limits for user "{call.option("user", "guest")}" ...'))
def list_user_limits(call):
    if call.option("global"):
        limits = limits_by(call, "user-limits", "user")
        return Rows(("user", "limits"), [{"user": user, "limits": to_json(of)} for user, of in limits.items() if of])
    name = call.option("user", "guest")
    if not call.has_user(name):
        raise no_such_user(name)
    return Message(to_json(limits_by(call, "user-limits", "user").get(name, {})))
