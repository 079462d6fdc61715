"""Schedules publish a message by an interval or a cron expression, and each occurrence once."""

import json
import sys
import time

import backup_kit
import kit
import places
import pytest
import standby_kit
import stomp_kit
from auth_kit import allow_topics, make_limited_user
from ctl_kit import Ctl
from disk_kit import fill_segments
from http_api import Api
from program_kit import browse
from queue_kit import ready, wait_ready
from resource_kit import set_alarm

sys.path.insert(0, str(kit.HERE.parent / "releases"))
import last_release  # noqa: E402

NEW_YEAR = {"cron": "0 6 1 1 *", "time-zone": "Europe/Berlin"}


def set_up(node):
    api = Api(node)
    kit.wait_for("the feature level", lambda: api.get("/cluster/members")["level"] >= 16)
    api.put("/queues/%2F/ticks", {"durable": True})
    return api


def define(api, name, value, expect=201):
    return api.put(f"/parameters/schedule/%2F/{name}", {"value": {"routing-key": "ticks", "payload": name, **value}}, expect=expect)


def listed(api):
    return {message["schedule"]["name"]: message for message in api.post("/messages/%2F/search", {"recurring": True}).json["messages"]}


def wait_published(api, name, count):
    kit.wait_for(f"{count} occurrences of {name}", lambda: listed(api).get(name, {}).get("schedule", {}).get("published", -1) >= count)


def take_times(node, count):
    """Takes exactly so many messages, and returns the times of each schedule's occurrences."""
    times = {}
    with kit.connected(node) as connection:
        wait_ready(connection, "ticks", count)
        for event in kit.consume(connection, "ticks", count):
            times.setdefault(event.body.decode(), []).append(event.properties["headers"]["x-schedule-time"])
        assert ready(connection, "ticks") == 0
    return times


def gaps(times):
    return [later - earlier for earlier, later in zip(times, times[1:])]


def test_failovers():
    """Each occurrence arrives once while the leader is killed again and again"""
    with kit.cluster(nodes=3, settings={"cluster.groups": 1}) as cluster:
        api = set_up(cluster.nodes[0])
        define(api, "often", {"interval-ms": 100})
        wait_published(api, "often", 1)
        for _ in range(3):
            leader = kit.wait_for("a leader", lambda: cluster.leader("ticks"))
            survivor = Api(kit.others(cluster, leader)[0])
            count = kit.wait_for("the schedule", lambda: listed(survivor).get("often"))["schedule"]["published"]
            kit.kill(leader)
            wait_published(survivor, "often", count + 3)
            kit.start(cluster, leader)
        deleted_ms = 1000 * time.time()
        api.delete("/parameters/schedule/%2F/often")
        waiting = {"states": ["delayed", "unrouted", "arriving"]}
        kit.wait_for("all are routed", lambda: not api.post("/messages/%2F/search", waiting).json["messages"])
        with kit.connected(cluster.nodes[0]) as connection:
            count = ready(connection, "ticks")
        times = take_times(cluster.nodes[0], count)["often"]
        assert gaps(times) == [100] * (count - 1)
        assert times[-1] > deleted_ms - 1000 * kit.seconds(5)


def test_outage():
    """After an outage, one late occurrence comes by default, and all or none on request; the count survives a checkpoint"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1, "checkpoint.log_bytes": "256KiB"}) as cluster:
        node = cluster.nodes[0]
        api = set_up(node)
        define(api, "ended", {"interval-ms": 100, "count": 1})
        wait_published(api, "ended", 1)
        fill_segments(cluster, "queue", [b"other"])  # It causes checkpoints.
        take_times(node, 1)
        start_s = int(time.time()) + 3
        seconds = ",".join(str((start_s + i) % 60) for i in range(2))
        end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(start_s + 30))
        for missed in "one", "all", "none":
            define(api, missed, {"cron": f"{seconds} * * * * *", "end": end, **({"missed": missed} if missed != "one" else {})})
        kit.wait_for("the schedules are stored", lambda: len(listed(api)) == 4)
        due = {name: message["due_at_ms"] for name, message in listed(api).items()}
        kit.kill(node)
        kit.wait_for("the occurrences are missed", lambda: time.time() > start_s + 1)
        kit.start(cluster, node)
        kit.wait_for("all have ended", lambda: [message["due_at_ms"] for message in listed(api).values()] == [None] * 4)
        assert take_times(node, 3) == {"one": [due["one"]], "all": [1000 * start_s, 1000 * start_s + 1000]}


def test_definitions_and_permissions():
    """A definition is checked, needs the write permission, is exported and imported, and outlives its target"""
    with kit.cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        api = set_up(node)
        for wrong, reason in (({}, "either"), ({"cron": "61 * * * *"}, "minute"), ({**NEW_YEAR, "time-zone": "Berlin"}, "time zone"),
                              ({"interval-ms": 1}, "interval-ms"), ({**NEW_YEAR, "end": "2030-02-30T00:00:00Z"}, "'end'"),
                              ({**NEW_YEAR, "timezone": "UTC"}, "no key"), ({**NEW_YEAR, "properties": {"user_id": "guest"}}, "user_id")):
            assert reason in define(api, "wrong", wrong, expect=400).json["reason"]
        make_limited_user(node, "limited", "policymaker", ".*", "^amq.topic$")
        allow_topics(api, "limited", write="^own$")
        limited = Api(node, "limited", "secret")
        define(limited, "denied", NEW_YEAR, expect=400)
        define(limited, "denied", {**NEW_YEAR, "exchange": "amq.topic"}, expect=400)
        define(limited, "own", {**NEW_YEAR, "exchange": "amq.topic", "routing-key": "own"})

        define(api, "lost", {"interval-ms": 100, "exchange": "later"})
        wait_published(api, "lost", 2)
        kit.wait_for("they are parked", lambda: "amq.dlq-exchange.later" in [queue["name"] for queue in api.get("/queues")])
        api.put("/exchanges/%2F/later", {"type": "fanout", "durable": True})
        api.post("/bindings/%2F/e/later/q/ticks", {}, expect=201)
        with kit.connected(node) as connection:
            assert kit.bodies_of(kit.consume(connection, "ticks", 1)) == [b"lost"]

        exported = api.get("/definitions")
        api.delete("/parameters/schedule/%2F/own")
        define(api, "lost", NEW_YEAR, expect=204)
        kit.wait_for("the changes", lambda: [message["schedule"].get("cron") for message in listed(api).values()] == [NEW_YEAR["cron"]])
        api("POST", "/definitions", exported)
        kit.wait_for("the import", lambda: sorted(message["to_exchange"] for message in listed(api).values()) == ["amq.topic", "later"])


def test_quota_and_bounds():
    """Occurrences wait while the vhost is full; an exchange refuses recurring messages beyond its bound, but still replaces one"""
    with stomp_kit.stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        api, client = set_up(node), stomp_kit.logged_in(node)
        kit.publish(connection, "ticks", [bytes(1000)])
        api.put("/vhost-limits/%2F/max-storage-bytes", {"value": 1}, expect=None)
        kit.wait_for("the quota", lambda: api.get("/queues/%2F/ticks")["vhost_storage_quota"]["reached"])
        define(api, "waits", {"interval-ms": 100, "count": 2})
        kit.wait_for("it is late", lambda: listed(api).get("waits", {}).get("due_at_ms", float("inf")) < 1000 * time.time() - 1200)
        assert listed(api)["waits"]["schedule"]["published"] == 0
        api.delete("/vhost-limits/%2F/max-storage-bytes")
        kit.consume(connection, "ticks", 1)
        assert gaps(take_times(node, 2)["waits"]) == [100]

        headers = {"destination": "/topic/new-year", "AMQ_SCHEDULED_CRON": "@yearly"}
        for key in range(10000):
            client.send("SEND", {**headers, "x-schedule-key": key})
        client.call("SEND", {**headers, "x-schedule-key": 0})
        client.send("SEND", {**headers, "receipt": "too many"})
        assert client.next().headers["message"] == "Message refused"


def test_operators():
    """warrenctl and the page list schedules, send them now and delete them; a STOMP client cancels its own"""
    with stomp_kit.stomp_cluster() as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        node = cluster.nodes[0]
        api, ctl, client = set_up(node), Ctl(node.http_port), stomp_kit.logged_in(node)
        client.call("SEND", {"destination": "/amq/queue/ticks", "AMQ_SCHEDULED_CRON": "0 0 1 1 *", "x-schedule-key": "job"})
        ctl("set_schedule", "other", '{"routing-key": "ticks", "exchange": "amq.direct", "interval-ms": 3600000}')
        define(api, "report", NEW_YEAR)
        kit.wait_for("the schedules are stored", lambda: len(listed(api)) == 3)
        rows = ctl.json("list_schedules")
        assert [row["rule"] for row in rows] == ["every 3600000 ms", "0 0 1 1 * UTC", "0 6 1 1 * Europe/Berlin"]
        assert "01-01" in rows[2]["next"]
        assert "05:00:00" in rows[2]["next"]
        client.call("SEND", {"destination": "/amq/queue/ticks", "x-schedule-cancel": "job"})
        ctl("send_schedule", "other")
        ctl("clear_schedule", "other")
        ctl("send_schedule", "unknown", code=65)
        ctl("send_schedule", "report")
        kit.wait_for("one schedule is left", lambda: list(listed(api)) == ["report"])
        browse(node, "schedules", "page_find.py")
        assert kit.bodies_of(kit.consume(connection, "ticks", 2)) == [b"report"] * 2
        assert api.get("/parameters/schedule") == []
        kit.wait_for("no schedule is left", lambda: not listed(api))


def test_removal_by_a_consumer():
    """A consumer can end a recurring message that has neither a key nor an ID"""
    with stomp_kit.stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        api, client = set_up(cluster.nodes[0]), stomp_kit.logged_in(cluster.nodes[0])
        client.call("SEND", {"destination": "/amq/queue/ticks", "AMQ_SCHEDULED_PERIOD": 100, "AMQ_SCHEDULED_REPEAT": -1})
        job = kit.consume(connection, "ticks", 1)[0].properties["headers"]["scheduledJobId"]
        client.call("SEND", {"destination": "/amq/queue/ticks", "AMQ_SCHEDULER_ACTION": "REMOVE", "scheduledJobId": job})
        assert not listed(api)


def test_equal_message_ids():
    """A recurring message does not replace another one with the same ID, unless JMS has made that ID unique"""
    with stomp_kit.stomp_cluster() as cluster:
        api, client = set_up(cluster.nodes[0]), stomp_kit.logged_in(cluster.nodes[0])
        for message_id in "1", "1", "ID:sent-twice", "ID:sent-twice":
            client.call("SEND", {"destination": "/amq/queue/ticks", "amqp-message-id": message_id, "AMQ_SCHEDULED_CRON": "0 0 1 1 *"})
        found = api.post("/messages/%2F/search", {"recurring": True}).json["messages"]
        assert sorted(message["properties"]["message_id"] for message in found) == ["1", "1", "ID:sent-twice"]


def test_standby():
    """A standby publishes nothing until a switchover, and then continues with the next occurrence"""
    with standby_kit.two_sites() as (a, b):
        set_up(a.first)
        standby_kit.pair(a, b)
        define(a.api, "often", {"interval-ms": 200, "count": 25})
        wait_published(a.api, "often", 3)
        a.ctl("standby", "switchover")
        b.wait_healthy()
        wait_published(b.api, "often", 25)
        assert gaps(take_times(b.first, 25)["often"]) == [200] * 24


def test_plan_and_apply(tmp_path):
    """A file of definitions is planned and applied, and a wrong schedule in it is named"""
    with kit.cluster(nodes=1) as cluster:
        api, ctl, file = set_up(cluster.nodes[0]), Ctl(cluster.nodes[0].http_port), tmp_path / "definitions.json"
        parameter = {"component": "schedule", "vhost": "/", "name": "report", "value": {"routing-key": "ticks", "cron": "0 25 * * *"}}
        assert "the hour in the cron expression" in str(api("POST", "/definitions", {"parameters": [parameter]}).json)
        parameter["value"].update(NEW_YEAR)
        file.write_text(json.dumps({"parameters": [parameter]}))
        ctl("plan", file, code=2, says="+ schedule 'report'")
        assert api.get("/parameters/schedule") == []
        ctl("apply", file)
        kit.wait_for("the schedule", lambda: list(listed(api)) == ["report"])
        ctl("plan", file)
        assert api.get("/definitions")["parameters"][0]["value"] == parameter["value"]
        assert api.get("/parameters/schedule/%2F/report")["value"] == parameter["value"]
        parameter["value"]["count"] = 2
        file.write_text(json.dumps({"parameters": [parameter]}))
        assert "x-created" not in str(ctl("plan", file, code=2))


def test_set_again():
    """A schedule that is deleted and at once set again begins again"""
    with kit.cluster(nodes=1) as cluster:
        api = set_up(cluster.nodes[0])
        for _ in range(2):
            define(api, "once", {"interval-ms": 100, "count": 1})
            take_times(cluster.nodes[0], 1)
            api.delete("/parameters/schedule/%2F/once")


def wait_late(api, name):
    """Waits until the leader has tried an occurrence twice, and returns the number of those published."""
    kit.wait_for("it is late", lambda: (listed(api).get(name, {}).get("due_at_ms") or float("inf")) < 1000 * time.time() - 1200)
    return listed(api)[name]["schedule"]["published"]


def test_owner_and_alarm():
    """Occurrences wait while their owner may not publish or an alarm is on, and continue with another owner"""
    with kit.cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        api, value = set_up(node), {"interval-ms": 100, "count": 40, "properties": {"headers": {"a": 1, "x-owner": "nobody"}}}
        make_limited_user(node, "limited", "policymaker", ".*", ".*")
        define(Api(node, "limited", "secret"), "own", value)
        wait_published(api, "own", 1)
        api.put("/permissions/%2F/limited", {"configure": "", "write": "", "read": ""}, expect=204)
        published = wait_late(api, "own")
        assert "its owner may no longer publish" in kit.read_log(node)
        exported = api.get("/definitions")["parameters"][0]
        assert (exported["owner"], "x-owner" in exported["value"]) == ("limited", False)
        set_alarm(node, True)
        define(api, "own", value, expect=204)
        define(api, "new", {"interval-ms": 100, "count": 1})
        assert (wait_late(api, "new"), wait_late(api, "own")) == (0, published)
        set_alarm(node, False)
        wait_published(api, "own", 40)
        assert gaps(take_times(node, 41)["own"]) == [100] * 39


def test_disk_alarm():
    """Occurrences wait during a disk alarm, and none is lost"""
    with kit.cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        api, ctl = set_up(node), Ctl(node.http_port)
        define(api, "often", {"interval-ms": 100, "count": 30})
        wait_published(api, "often", 1)
        ctl("set_disk_free_limit", "1000000GB")
        assert wait_late(api, "often") < 30
        ctl("set_disk_free_limit", "50MB")
        assert gaps(take_times(node, 30)["often"]) == [100] * 29


def test_retried_occurrences():
    """Occurrences that wait for a non-durable exchange keep their times, also in a checkpoint, and have their own IDs"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1, "checkpoint.log_bytes": "256KiB"}) as cluster:
        node = cluster.nodes[0]
        api = set_up(node)
        api.put("/exchanges/%2F/later", {"type": "fanout", "durable": False})
        define(api, "job", {**NEW_YEAR, "exchange": "later"})
        wait_published(api, "job", 0)
        kit.kill_and_start(cluster, node)
        define(api, "job", {"interval-ms": 100, "count": 3, "exchange": "later", "properties": {"message_id": "job"}}, expect=204)
        wait_published(api, "job", 3)
        Ctl(node.http_port)("send_schedule", "job", code=65, says="no exchange 'later'")
        fill_segments(cluster, "queue", [b"other"])  # It causes checkpoints.
        kit.kill_and_start(cluster, node)
        api.put("/exchanges/%2F/later", {"type": "fanout", "durable": False})
        api.post("/bindings/%2F/e/later/q/ticks", {}, expect=201)
        Ctl(node.http_port)("send_schedule", "job")
        with kit.connected(node) as connection:
            properties = [event.properties for event in kit.consume(connection, "ticks", 4)]
        times = [each["headers"]["x-schedule-time"] for each in properties]
        assert gaps(sorted(times))[:2] == [100, 100]
        assert [(each["message_id"], each["headers"]["scheduledJobId"]) for each in properties] == [(f"job:{at}", "job") for at in times]


def test_export_and_backup(tmp_path):
    """A client's recurring message protects its queue, and survives an export; a restored schedule continues"""
    with stomp_kit.stomp_cluster(settings=backup_kit.BACKUP_SETTINGS) as cluster:
        node = cluster.nodes[0]
        api, ctl, client = set_up(node), Ctl(node.http_port), stomp_kit.logged_in(node)
        headers = {"destination": "/amq/queue/ticks", "x-schedule-key": "job"}
        client.call("SEND", {**headers, "AMQ_SCHEDULED_DELAY": 1, "AMQ_SCHEDULED_PERIOD": 3600000, "AMQ_SCHEDULED_REPEAT": 4})
        take_times(node, 1)
        api.delete("/queues/%2F/ticks?if-empty=true", expect=400)
        define(api, "report", NEW_YEAR)
        wait_published(api, "report", 0)
        before = listed(api)
        ctl("export_messages", tmp_path / "export")
        backup_kit.back_up(node, tmp_path / "backup")
        lines = backup_kit.exported(tmp_path / "backup")
        assert len(backup_kit.messages_of(lines)) == 1, "the definitions have the other one"
        (tmp_path / "from_backup").write_text("".join(json.dumps(line) + "\n" for line in lines))
        for file in "export", "from_backup":
            client.call("SEND", {"destination": "/amq/queue/ticks", "x-schedule-cancel": "job"})
            ctl("import_messages", tmp_path / file)
            job = listed(api)[None]
            assert (job["due_at_ms"], job["schedule"]["count"]) == (before[None]["due_at_ms"], 4)
        client.call("SEND", {"destination": "/amq/queue/ticks", "x-schedule-cancel": "job"})
        api.delete("/queues/%2F/ticks?if-empty=true", expect=400)
        api.delete("/parameters/schedule/%2F/report")
        kit.wait_for("no schedule is left", lambda: not listed(api))
        api.delete("/queues/%2F/ticks?if-empty=true")
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as restored:
        backup_kit.restore_and_resume(restored.nodes[0], tmp_path / "backup")
        api = Api(restored.nodes[0])
        kit.wait_for("both are back", lambda: len(listed(api)) == 2)
        assert listed(api) == before


def test_stuck_queue():
    """Occurrences for a full queue are spilled, and keep their times"""
    with stomp_kit.stomp_cluster() as cluster:
        node = cluster.nodes[0]
        api, client = set_up(node), stomp_kit.logged_in(node)
        api.put("/policies/%2F/full", {"pattern": "ticks", "definition": {"max-length": 1, "overflow": "reject-publish"}})
        for job in range(200):
            client.send("SEND", {"destination": "/amq/queue/ticks", "AMQ_SCHEDULED_DELAY": 1000, "AMQ_SCHEDULED_REPEAT": 99}, b"%d" % job)
        client.call("SEND", {"destination": "/topic/none"})
        kit.wait_for("all have ended", lambda: not listed(api))
        api.delete("/policies/%2F/full")
        assert [gaps(times) for times in take_times(node, 20000).values()] == [[1] * 99] * 200


def test_bound_of_definitions():
    """An import cannot exceed the bound of a vhost"""
    with kit.cluster(nodes=1) as cluster:
        api, value = set_up(cluster.nodes[0]), {"routing-key": "ticks", **NEW_YEAR}
        many = [{"component": "schedule", "vhost": "/", "name": str(i), "value": value} for i in range(1001)]
        assert "can have 1000 schedules" in str(api("POST", "/definitions", {"parameters": many}).json)
        assert len(api.get("/parameters/schedule")) == 1000
        define(api, "0", {"interval-ms": 100, "count": 1}, expect=204)
        take_times(cluster.nodes[0], 1)


def test_missing_time_zone(tmp_path, monkeypatch):
    """An occurrence waits while the leader lacks its time zone"""
    monkeypatch.setenv("TZDIR", str(tmp_path / "zones"))
    with kit.cluster(nodes=1) as cluster:
        api, value = set_up(cluster.nodes[0]), {"cron": "* * * * * *", "time-zone": "Asia/Tokyo"}
        assert "install tzdata" in define(api, "tokyo", value, expect=400).json["reason"]
        (tmp_path / "zones").symlink_to("/usr/share/zoneinfo")
        define(api, "tokyo", value)
        wait_published(api, "tokyo", 0)
        (tmp_path / "zones").unlink()
        published = wait_late(api, "tokyo")
        assert "queue schedule_stalled" in kit.read_log(cluster.nodes[0])
        (tmp_path / "zones").symlink_to("/usr/share/zoneinfo")
        wait_published(api, "tokyo", published + 2)


@pytest.mark.long
def test_rolling_upgrade():
    """Schedules are refused until the last node of the last release has been upgraded"""
    with places.prepared_cluster(3, False, "balance", last_release.binary(last_release.LATEST), {}) as cluster, kit.explained(cluster):
        kit.start(cluster, *cluster.nodes)
        api, cluster.binary = Api(cluster.nodes[0]), str(kit.binary())
        for node in cluster.nodes:
            define(api, "often", {"interval-ms": 100, "count": 3}, expect=400)
            kit.restart(cluster, node)
        define(set_up(cluster.nodes[0]), "often", {"interval-ms": 100, "count": 3})
        assert gaps(take_times(cluster.nodes[0], 3)["often"]) == [100] * 2
