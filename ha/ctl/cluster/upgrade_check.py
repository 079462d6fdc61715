"""`warrenctl upgrade check`: applies upgrade_rules.py to a cluster of 1.2, and prints the affected objects with their steps."""

from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, OK, Failure
from ..client.listings import Item
from .upgrade_rules import RULES, UNCHECKED
from .upgrade_survey import Survey, is_old

PAGE = "docs/operate/upgrade.md"
SHOWN_MAX = 20      # objects of one change. JSON has them all.
ADVICE = ("The upgrade affects the objects above. Take the steps that you need. Some objects stay listed after their step, "
          "so add --accept-changes to warrenctl rolling when you are done.")
OF_STANDBY = {"what": "The objects, because this cluster is a standby. Run the check on its primary too.",
              "manual": f"{PAGE}#upgrade-a-cluster"}


def check_upgrade(call: Call, members: list[Item]) -> Report:
    """Changes nothing. The report's code is 65 if any object is affected. Fails if a part of the cluster cannot be read."""
    if down := [member["name"] for member in members if not member["running"]]:
        raise Failure(f"the upgrade check needs all nodes, but these are down: {', '.join(down)}")
    if not any(map(is_old, members)):
        return Report("No node runs a version before 1.3, so there is nothing to check.", {"changes": [], "unchecked": []})
    survey, changes = Survey(call, members), []
    for rule in RULES:
        if objects := sorted(set(rule.find(survey))):
            changes.append({"id": rule.find.__name__, "change": rule.change, "objects": objects, "step": rule.step,
                            "manual": f"{PAGE}#{rule.section}"})
    if call.omitted_nodes:
        raise Failure(f"the upgrade check needs all nodes, but these did not reply: {call.omitted_nodes}")
    unchecked = [OF_STANDBY] if survey.is_standby else []
    unchecked += [{"what": what, "manual": f"{PAGE}#{section}"} for section, what in UNCHECKED.items()]
    lines = [line for change in changes for line in lines_of(change)] or ["The check has found no object that the upgrade affects.", ""]
    lines += ["The check cannot see the following. Read those sections yourself."]
    lines += [line for one in unchecked for line in (f"  {one['manual']}", f"    {one['what']}")]
    lines += ["", ADVICE] if changes else []
    return Report("\n".join(map(escape.line, lines)), {"changes": changes, "unchecked": unchecked}, DATA if changes else OK)


def lines_of(change: Item) -> list[str]:
    hidden = len(change["objects"]) - SHOWN_MAX
    more = [f"and {hidden} more; warrenctl upgrade check --formatter json lists all"] if hidden > 0 else []
    return [change["change"], *(f"  - {name}" for name in change["objects"][:SHOWN_MAX] + more), f"  Step: {change['step']}",
            f"  See {change['manual']}", ""]
