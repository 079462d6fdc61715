"""Describes the reply of /api/cluster/zones in sentences."""

from typing import Any

QUEUES_SHOWN = 10
NODE_LISTS = {"nodes_down": "Nodes that are down", "nodes_behind": "Nodes that are catching up",
              "nodes_without_zone": "Nodes without a zone"}
SOURCES = {"parameter": "set with set_preferred_leaders", "configuration": "from cluster.preferred_leaders"}


def zone_lines(report: dict[str, Any]) -> list[str]:
    """Says for each zone what its loss would stop."""
    lines = []
    for zone in report["zones"]:
        verdict = "survives" if zone["survives_loss"] else "does NOT survive"
        lines.append(f"Zone {zone['name']} ({', '.join(zone['nodes'])}): the cluster {verdict} its loss")
        lines += [f"  {line}" for line in _consequences(zone)]
    return lines + [f"{title}: {', '.join(report[key])}" for key, title in NODE_LISTS.items() if report[key]]


def _consequences(zone: dict[str, Any]) -> list[str]:
    lines = ["The meta group would stop, so no node would serve clients"] if 0 in zone["groups"] else []
    if any(zone["groups"]):
        lines.append(f"Queue groups that would stop: {', '.join(str(group) for group in zone['groups'] if group)}")
    names = [f"{queue['name']!r} in vhost {queue['virtual_host']!r}" for queue in zone["queues"][:QUEUES_SHOWN]]
    if names:
        more = zone["queue_count"] - len(names)
        lines.append(f"Queues in these groups: {', '.join(names)}{f' and {more} more' if more else ''}")
    return lines


def preference_lines(preference: dict[str, Any]) -> list[str]:
    """Returns no lines if no preference is set."""
    lines = []
    if preference["source"]:
        lines.append(f"{', '.join(preference['items']) or 'None'} ({SOURCES[preference['source']]})")
    if preference["unmatched"]:
        lines.append(f"Ignored, because they match no node that can lead: {', '.join(preference['unmatched'])}")
    return lines
