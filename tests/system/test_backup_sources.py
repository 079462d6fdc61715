"""An update of a backup reads from the replicas that supplied it before."""

import backup_kit
import kit
from backup_kit import back_up
from http_api import Api
from test_backup import SMALL, check_queue, fill


def test_update_after_a_rolling_restart():
    """Unchanged messages are not copied again after a change of leader, and a lost source is replaced by the leader"""
    bodies = [bytes([number]) * 100_000 for number in range(30)]
    with backup_kit.cluster(3, SMALL) as source:
        folder = source.dir / "backup"
        fill(source.nodes[0], "orders", bodies)
        first, second, _ = source.nodes
        kit.lead(source, "orders", first)
        full = back_up(first, folder)
        for node in source.nodes:
            kit.terminate(node)
            kit.start(source, node)
        kit.lead(source, "orders", second)
        fill(second, "orders", [b"new"])
        kit.wait_for("the former leader has caught up", lambda: kit.has_all(first, "orders"))
        update = back_up(second, folder)
        assert update["copied_bytes"] < full["copied_bytes"] / 10, update

        with backup_kit.cluster(1, SMALL, "other") as target:
            backup_kit.restore_and_resume(target.nodes[0], folder)
            check_queue(target.nodes[0], "orders", [*bodies, b"new"])

        Api(second)("POST", "/backup/begin?sources=*", expect=400)
        kit.kill(first)
        assert back_up(second, folder)["verified"]
