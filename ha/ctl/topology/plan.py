"""`plan` and `apply`: definitions as code. The node compares and changes; this module reads the files and reports."""

import json
import typing

from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import CHANGES, DATA, OK, TEMPORARY, BadUsage, Failure, Refused
from ..commands import OWN, command
from . import definition_files, definitions, plan_text
from .definition_secrets import Secrets

Json = dict[str, typing.Any]
APPLY = "/api/cluster/definitions/apply"
KINDS = (*definitions.ORDER, "operator_policies", "vhost_limits", "user_limits")
USAGE = '<file | folder | "-"> [--vhost <vhost>] [--prune] [--prune-vhost <vhost> ...] [--prune-kind <kind> ...] [--keep-login]'
SWITCHES = {"prune": bool, "prune-vhost": list, "prune-kind": list, "keep-login": bool}
DETAILS = [("<file>, <folder>", "definitions in RabbitMQ's format. The .json files of a folder and its subfolders are merged"),
           ("--vhost", "the vhost of all entries, for files that name none"),
           ("--prune", "also delete what the definitions lack, in the vhosts that they name and the sections that they have"),
           ("--prune-vhost", "prune only in this vhost; repeat the option for several"),
           ("--prune-kind", f"prune only this kind; repeat the option for several: {', '.join(KINDS)}"),
           ("--keep-login", "keep the current password and tags of the user who runs the command")]


def _kinds(call: Call) -> list[str]:
    return [kind.strip().lower().replace("-", "_") for given in call.option("prune-kind", []) for kind in given.split(",")]


def _check(call: Call) -> None:
    if not call.words[0]:
        raise BadUsage("the name of the file or folder is empty")
    if (call.option("prune-vhost") or call.option("prune-kind")) and not call.option("prune"):
        raise BadUsage("--prune-vhost and --prune-kind only limit --prune; add that option")
    if unknown := [kind for kind in _kinds(call) if kind not in KINDS]:
        raise BadUsage(f"unknown kind '{unknown[0]}'; use {', '.join(KINDS)}")


def _request(call: Call, secrets: Secrets) -> Json:
    document = definition_files.read(call.words[0], call.option("vhost"), secrets)
    definitions.take_own_user(call, document)
    vhosts = call.option("prune-vhost") or ([call.vhost] if call.option("vhost") is not None else [])
    scope = {name: values for name, values in (("vhosts", vhosts), ("kinds", _kinds(call))) if values}
    return {"definitions": document, **({"prune": scope} if call.option("prune") else {})}


def _ask(call: Call, path: str, **more: typing.Any) -> Json:
    """Returns the node's plan without secrets, also if it comes with a refusal. It then has the HTTP `status`."""
    secrets = Secrets()
    try:
        plan: Json = call.api.post(path, {**_request(call, secrets), **more})
    except Refused as refused:
        if b'"changes"' not in refused.body:
            raise Failure(secrets.hide(refused.text), DATA if refused.status == 400 else refused.code) from None
        plan = {**escape.marked(json.loads(refused.body)), "status": refused.status}
    for item in (plan, *plan.get("refused", []), *plan.get("failed", [])):
        item.update({name: secrets.hide(item[name]) for name in ("reason",) if name in item})
    for change in plan["changes"]:
        if change["kind"] == "parameters":
            change["fields"] = secrets.hide(change.get("fields", []))
    return plan


def _report(plan: Json, conclusion: str, code: int) -> Report:
    return Report("\n\n".join([*plan_text.paragraphs(plan), conclusion]), plan, code)


def _is_refused(plan: Json) -> bool:
    return bool(plan.get("refused") or plan.get("left_out"))


def _discards(plan: Json) -> bool:
    return any(item["fate"] == "discarded" and item["count"] != 0 for item in plan.get("messages", []))


def _no_changes(plan: Json) -> str:
    return f"No changes. The cluster has all that the definitions say{', and more' if plan.get('unmanaged') else ''}."


@command("plan", f"{USAGE} [--drift]",
         "Shows what apply would create, change and delete, and what would follow for messages and clients",
         definitions.SECTION, OWN, words=(1, 1), switches={**SWITCHES, "drift": bool}, check=_check,
         default_timeout=definitions.IMPORT_TIMEOUT,
         details=[*DETAILS, ("--drift", "also exit with 2 if the cluster has something that the definitions lack")],
         examples=[("plan topology/", "exit with 0 if nothing would change, with 2 if something would, and with 64 or more after an error"),
                   ("plan topology/ --drift --formatter json", "detect drift, including what somebody has added by hand")])
def plan_command(call: Call) -> Report:
    plan = _ask(call, definitions.PLAN)
    if _is_refused(plan):
        return _report(plan, "These definitions cannot be applied. Nothing was changed.", DATA)
    if not plan["changes"] and plan["unmanaged"] and call.option("drift"):
        return _report(plan, "Drift: the cluster has more than the definitions say.", CHANGES)
    if not plan["changes"]:
        return _report(plan, _no_changes(plan), OK)
    needs = " It discards messages, so apply needs --discard-messages." if _discards(plan) else ""
    return _report(plan, f"Plan: {plan_text.counts(plan)}.{needs}\nTo apply exactly this plan, pass --digest {plan['digest']}", CHANGES)


def _obstacle(call: Call, plan: Json) -> str | None:
    """Returns why the node does not begin to apply the plan."""
    if _is_refused(plan):
        return "These definitions cannot be applied."
    if call.option("digest") not in (None, plan.get("digest", call.option("digest"))):
        return "The plan is no longer the one with that digest. Run warrenctl plan again."
    if _discards(plan) and not call.option("discard-messages"):
        return "This would discard messages. Move them, or add --discard-messages."
    return None


@command("apply", f"{USAGE} [--discard-messages] [--digest <digest>] [--dry-run]",
         "Makes the changes that plan shows. Repeat it after an interruption", definitions.SECTION, OWN, words=(1, 1),
         switches={**SWITCHES, "discard-messages": bool, "digest": str}, check=_check, default_timeout=definitions.IMPORT_TIMEOUT,
         explains=True,
         details=[*DETAILS, ("--discard-messages", "allow changes that discard messages; without it, such a plan changes nothing"),
                  ("--digest", "change nothing unless the changes are those of the plan that printed this digest")],
         examples=[("apply topology/", "create and change what the files define"),
                   ("apply topology/ --prune --prune-vhost shop --prune-kind bindings", "also delete the other bindings of vhost shop")])
def apply(call: Call) -> Report:
    digest = {} if call.option("digest") is None else {"digest": call.option("digest")}
    plan = _ask(call, definitions.PLAN) if call.option("dry-run") else \
        _ask(call, APPLY, discard=bool(call.option("discard-messages")), **digest)
    status = plan.pop("status", None)
    if status and plan.get("applied"):
        return _report(plan, "The plan was applied only in part. Remove the cause, and repeat the command.",
                       DATA if status == 400 else TEMPORARY)
    if (obstacle := _obstacle(call, plan)) and not plan.get("applied") or status:
        return _report(plan, f"{obstacle or plan['reason'] + '.'} Nothing was changed.", TEMPORARY if status == 503 else DATA)
    if not plan["changes"]:
        return _report(plan, _no_changes(plan), OK)
    if call.option("dry-run"):
        return _report(plan, f"Plan: {plan_text.counts(plan)}.", OK)
    return _report(plan, f"Applied: {plan_text.counts(plan, ('created', 'changed', 'deleted'))}.", OK)
