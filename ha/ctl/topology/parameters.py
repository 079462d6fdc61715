"""Runtime parameters of a virtual host and of the cluster."""

import json

from ..access.access import list_in_vhost, no_such_vhost
from ..access.users import limits_by, limits_of, tags_of
from ..cli.formatters import Rows
from ..cli.outcome import Failure, Refused
from ..client.api import path_of
from ..commands import CTL, DIAGNOSTICS, command

SECTION = "Parameters"
MASK = "***"
LIMITS = ("vhost-limits", "limits")     # RabbitMQ keeps a vhost's limits as this component and name
BOTH = (CTL, DIAGNOSTICS)


def decoded(text):
    try:
        return json.loads(text)
    except ValueError as error:
        raise Failure(f"JSON decoding error. Reason: {error}") from None


def clear(call, path):
    try:
        call.api.delete(path)
    except Refused as refused:
        if refused.status == 404:
            raise Failure("Parameter does not exist") from None
        raise


def write(call, path, body):
    """The node's words about a value that it does not take stand below a line that scripts look for."""
    try:
        call.api.put(path, body)
    except Refused as refused:
        if refused.status == 404 and not call.has_vhost():
            raise no_such_vhost(call.vhost) from None
        if refused.status == 400 and not refused.text.startswith("Validation failed"):
            raise Failure(f"Validation failed\n\n{refused.text}\n") from None
        raise


def replace_limits(call, limits):
    """Sets the vhost's limits and removes its other ones. Returns those that it had."""
    if not call.has_vhost():
        raise no_such_vhost(call.vhost)
    before = limits_by(call, "vhost-limits", "vhost").get(call.vhost, {})
    for limit, value in limits.items():
        write(call, path_of("vhost-limits", call.vhost, limit), {"value": value})
    for limit in before.keys() - limits.keys():
        call.api.find_and_delete(path_of("vhost-limits", call.vhost, limit))
    return before


def value_text(value):
    """A value in a listing is JSON itself, exactly as it was set: deployment tools compare it."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


@command("set_parameter", "[--vhost <vhost>] <component_name> <name> <value>", "Sets a runtime parameter", SECTION,
         words=(3, 3),
         banner=lambda call: (f'Setting runtime parameter "{call.words[1]}" for component "{call.words[0]}" to '
                              f'"{call.words[2]}" in vhost "{call.vhost}" ...'),
         details=[("<component_name>", "component, such as shovel, federation-upstream or federation-upstream-set"),
                  ("<name>", "name of the parameter"),
                  ("<value>", "value of the parameter, in JSON")],
         examples=[("set_parameter federation-upstream east '{\"uri\":\"amqp://east\"}'",
                    "define a federation upstream"),
                   ("set_parameter shovel s1 "
                    "'{\"src-uri\":\"amqp://\",\"src-queue\":\"a\",\"dest-uri\":\"amqp://b\",\"dest-queue\":\"a\"}'",
                    "create a shovel that moves the messages of the local queue a to the broker b")])
def set_parameter(call):
    component, name, value = call.words
    if (component, name) == LIMITS:
        replace_limits(call, limits_of(call))
        return
    body = {"vhost": call.vhost, "component": component, "name": name, "value": decoded(value)}
    write(call, path_of("parameters", component, call.vhost, name), body)


@command("clear_parameter", "[--vhost <vhost>] <component_name> <name>", "Clears a runtime parameter", SECTION,
         words=(2, 2),
         banner=lambda call: (f'Clearing runtime parameter "{call.words[1]}" for component "{call.words[0]}" on vhost '
                              f'"{call.vhost}" ...'))
def clear_parameter(call):
    if tuple(call.words) != LIMITS:
        clear(call, path_of("parameters", call.words[0], call.vhost, call.words[1]))
    elif not replace_limits(call, {}):
        raise Failure("Parameter does not exist")


@command("list_parameters", "[--vhost <vhost>] [--hide-passwords] [--no-table-headers] [--timeout <timeout>]",
         "Lists runtime parameters for a virtual host", SECTION, BOTH, switches={"hide-passwords": bool},
         details=[("--hide-passwords", "replace passwords in URIs with ***; they are always hidden from users who are not administrators")],
         banner=lambda call: f'Listing runtime parameters for vhost "{call.vhost}" ...')
def list_parameters(call):
    """The API has them by component, or all; the virtual host is chosen here."""
    list_in_vhost(call, path_of("vhosts", call.vhost))
    rows = [row for row in call.api.get("/api/parameters") if row["vhost"] == call.vhost]
    limits = limits_by(call, "vhost-limits", "vhost").get(call.vhost)
    if limits and not any(row["component"] == LIMITS[0] for row in rows):
        rows.append({"component": LIMITS[0], "name": LIMITS[1], "value": limits})
    masked = [row for row in rows if MASK in value_text(row["value"])]
    if masked and not call.option("hide-passwords") and "administrator" in tags_of(call.api.get("/api/whoami")):
        for row in masked:      # The API hides passwords in lists only.
            row.update(call.api.find(path_of("parameters", row["component"], call.vhost, row["name"])) or {})
    return Rows(("component", "name", "value"), [{**row, "value": value_text(row["value"])} for row in rows])


@command("set_global_parameter", "<name> <value>", "Sets a global runtime parameter", SECTION, words=(2, 2),
         banner=lambda call: f'Setting global runtime parameter "{call.words[0]}" to "{call.words[1]}" ...')
def set_global_parameter(call):
    name, value = call.words
    write(call, path_of("global-parameters", name), {"name": name, "value": decoded(value)})


@command("clear_global_parameter", "<name>", "Clears a global runtime parameter", SECTION, words=(1, 1),
         banner=lambda call: f'Clearing global runtime parameter "{call.words[0]}" ...')
def clear_global_parameter(call):
    clear(call, path_of("global-parameters", call.words[0]))


@command("list_global_parameters", "[--no-table-headers] [--timeout <timeout>]", "Lists global runtime parameters",
         SECTION, BOTH, banner=lambda call: "Listing global runtime parameters ...")
def list_global_parameters(call):
    return Rows(("name", "value"), [{**row, "value": value_text(row["value"])}
                                    for row in call.api.get("/api/global-parameters")])
