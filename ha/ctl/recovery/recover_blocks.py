"""What `warrenctl recover` tells about conditions that block clients although no data is lost."""

from ..cli import escape
from ..client import facts
from ..client.api import Api
from ..cluster import catching_up
from .recover_findings import Finding, Json, Option


def of_node(node: Json, is_standby: bool = False) -> list[Finding]:
    """`node` is an item of GET /api/nodes."""
    name, findings = escape.line(node["name"]), []
    remedy = ("Add space to that disk." if is_standby else
              "Free space on that disk, or let consumers shorten the queues. Consuming does not shorten a stream.")
    effect = "The witness may fail." if node.get("witness") else facts.alarm_effect(node)
    if node.get("disk_free_alarm"):
        findings.append(Finding("disk_alarm", f"{name} has a disk alarm. {effect}",
                                [Option(remedy, "nothing")]))
    if short := node.get("publishes_await_disk_of"):
        findings.append(Finding("publish_waits", f"A message that arrived at {name} did not fit on the disk of "
                                f"{escape.line(short)} in the last 20 seconds.",
                                [Option(remedy, "nothing")]))
    if node.get("mem_alarm"):
        findings.append(Finding("memory_alarm", f"{name} has a memory alarm. {effect}",
                                [Option("Give the node more memory, or close the connections that hold unacknowledged messages.",
                                        "nothing")]))
    if node.get("being_drained"):
        findings.append(Finding("drained", f"{name} is drained or stopping, and takes no new clients.",
                                [Option("If its maintenance is over, run warrenctl revive on that node.", "nothing")]))
    elif node.get("listeners_suspended"):
        findings.append(Finding("listeners_suspended", f"The listeners of {name} are suspended.",
                                [Option("Run warrenctl resume_listeners on that node.", "nothing")]))
    return findings


def of_dead_letters(api: Api) -> list[Finding]:
    """During a disk alarm, names the queues whose dead letters hold space that no consumer or purge of that queue frees."""
    queues = [queue for queue in api.get("/api/queues?columns=vhost,name,messages_dlx") if queue.get("messages_dlx")]
    if not queues:
        return []
    count = sum(queue["messages_dlx"] for queue in queues)
    return [Finding("dead_letters_wait", f"{count} dead letters hold disk space until their target queues have received them.",
                    [Option("Consume and acknowledge the messages of the target queues, and of their dead-letter queues.", "nothing"),
                     Option("If the number does not fall, add space to the disk.", "nothing"),
                     Option("Delete the target queues.", "their messages, and the dead letters that wait for them")], queues)]


def role_of(api: Api) -> str:
    return str((api.find("/api/standby") or {}).get("role"))


def of_cluster(api: Api) -> list[Finding]:
    """Asks a cluster whose meta group has a leader."""
    is_standby = role_of(api) == "standby"
    findings = [finding for node in api.get("/api/nodes") if node.get("running") for finding in of_node(node, is_standby)]
    if not is_standby and any(finding.kind == "disk_alarm" for finding in findings):
        findings += of_dead_letters(api)
    for vhost in facts.vhosts_if_known(api) or []:
        if vhost.get("storage_quota", {}).get("reached"):
            findings.append(Finding("storage_quota", f"The vhost {escape.line(vhost['name'])} has reached its storage quota, so its "
                                    "publishers are blocked.",
                                    [Option("Let consumers shorten its queues, or raise max-storage-bytes.", "nothing")]))
    return findings


def notes_on(api: Api) -> list[str]:
    """These need no action, so they are no findings."""
    role = role_of(api)
    refuses = role in ("standby", "fenced", "demoted", "restoring")
    notes = [f"This cluster refuses clients, because its role is {role}. See warrenctl standby status."] if refuses else []
    return notes + [f"{line}. Keep the other nodes running until warrenctl await_settled succeeds."
                    for line in catching_up.describe(api.get("/api/cluster/members"))]
