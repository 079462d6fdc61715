"""The faults kill-proxy and lose-proxy, on two HAProxy instances that share a floating address."""

import time
from collections.abc import Callable
from typing import Any

from cluster_node import Problem
from drill_plan import Step
from drill_traffic import Traffic
from proxy_pair import ProxyPair

FAULTS = ("kill-proxy", "lose-proxy")
FIGURE = "longest_address_move_ms"
HOLD_S = 1.0
TIMEOUT_S = 60.0


class ProxyFaults:
    def __init__(self, proxies: ProxyPair, traffic: Traffic, say: Callable[[str], None]) -> None:
        self.proxies, self.traffic, self.say = proxies, traffic, say

    def inject(self, step: Step, _queue: str, record: dict[str, Any]) -> None:
        """Breaks the proxy that has the address. It stays down until all publishers have confirms through the other one."""
        failed = self.proxies.wait_for_holder()
        record["node"] = failed.name
        action, fault = ("killing HAProxy on", failed.kill) if step.fault == "kill-proxy" else ("switching off", failed.vanish)
        self.say(f"{action} {failed.name}, which has the floating address")
        began = time.monotonic()
        try:
            fault()
            holder = self.proxies.wait_for_holder(other_than=failed)
            record["address_move_ms"] = round((time.monotonic() - began) * 1000)
            record["effects"] = [f"the floating address moved to {holder.name} in {record['address_move_ms']} ms"]
            if not self.traffic.wait_steady(TIMEOUT_S):
                raise Problem(f"confirms did not resume through {holder.name}: {self.traffic.problems()}")
            time.sleep(step.hold_or(HOLD_S))
        finally:
            failed.start()
        self.proxies.wait_until_redundant()
