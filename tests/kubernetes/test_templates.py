"""What `helm template` renders and refuses. These tests need no API server."""

import base64
import re

import comparing
import kit
import yaml
from chart import nested, pod_of, refusal, render
from cluster_under_test import CHART, run

MONITORED = {"enabled": True, "serviceMonitor": {"default": {"enabled": True}}}


def test_chart_files():
    """The chart passes helm lint, and its lists agree with values.yaml, the broker and the build"""
    run("helm", "lint", "--strict", CHART)

    def compare(values, types, path):
        comparing.equal(sorted(values), sorted(types), f"the names in {path or 'files/types.yaml'}")
        for key, value in values.items():
            if isinstance(types[key], dict):
                compare(value, types[key], f"{path}{key}.")
            else:
                comparing.equal(types[key], {dict: "map", list: "list", bool: "boolean"}.get(type(value), "scalar"), path + key)

    def load(name):
        return yaml.safe_load((CHART / name).read_text())

    compare({**load("values.yaml"), "enabled": True}, load("files/types.yaml"), "")
    root = kit.places.ROOT
    comparing.equal(load("files/plugins.yaml"), re.findall(r'\{"(rabbitmq_\w+)"', (root / "config/plugins.c").read_text()), "plugins")
    assert f"VERSION {load('Chart.yaml')['appVersion']} " in (root / "CMakeLists.txt").read_text(), "appVersion is not Warren's version"
    comparing.equal(pod_of(render({}))["spec"]["containers"][0]["image"], f"warren:{load('Chart.yaml')['appVersion']}", "the image")


def test_kafka_address():
    """With a Kafka listener, all nodes advertise the Service, unless the operator has chosen an address"""
    listener, advertised = "kafka.listeners.tcp.1 = 9092\n", b"\nkafka.advertised_host = warren.shop.svc.cluster.local\n"
    for extra, expected in (("", False), (listener, True), (listener + "kafka.advertised_host = kafka.example.com", False),
                            (listener + "kafka.proxy_protocol = true", False)):
        files = render({"extraConfiguration": extra}, "--namespace=shop")["Secret", "warren-config"]["data"]
        comparing.equal(advertised in base64.b64decode(files["warren.conf"]), expected, extra)


def test_secret_rotation():
    """The old secret reaches the nodes as a file, from the chart's Secret or from the operator's, and restarts the pods"""
    plain = pod_of(render({}))
    for auth, secret in (({"erlangCookie": "n" * 16, "oldErlangCookie": "o" * 16}, "warren"),
                         ({"existingErlangSecret": "mine", "existingSecretHasOldCookie": True}, "mine")):
        objects = render({"auth": auth})
        assert b"\ncluster.old_secret_file = " in base64.b64decode(objects["Secret", "warren-config"]["data"]["warren.conf"])
        comparing.equal("rabbitmq-old-erlang-cookie" in objects["Secret", "warren"]["data"], secret == "warren", "the chart's Secret")
        sources = [source for volume in pod_of(objects)["spec"]["volumes"] for source in volume.get("projected", {}).get("sources", [])]
        item = {"key": "rabbitmq-old-erlang-cookie", "path": "secrets/old-cluster-secret"}
        assert {"secret": {"name": secret, "optional": True, "items": [item]}} in sources, sources
        assert pod_of(objects)["metadata"]["annotations"] != plain["metadata"]["annotations"], "the pods would not restart"


def test_manual():
    """The chart accepts the manual's example"""
    example = re.search(r"```yaml\n(.*?)```", (kit.places.ROOT / "docs/operate/kubernetes.md").read_text(), re.S)[1]
    assert ("ServiceMonitor", "warren") in render(yaml.safe_load(example)), "the example has no ServiceMonitor"


def test_unsupported_values():
    """Every Bitnami value that the chart lacks is refused with advice, unless it asks for nothing"""
    unsupported = yaml.safe_load((CHART / "files/unsupported.yaml").read_text())
    message = refusal(render, nested({path: "something" for path in unsupported}))
    for path, entry in unsupported.items():
        assert re.search(rf"- {re.escape(path)} is not supported.*: {re.escape(entry['advice'])}", message), f"{path}: {message}"
    assert "ldap is not supported" in refusal(render, {"ldap": {"enabled": True}}), "LDAP"
    assert "route is not supported" in refusal(render, nested({"route.web.enabled": True})), "a route"
    harmless = {path: entry["accepted"][0] if "accepted" in entry else "" for path, entry in unsupported.items()}
    harmless.update({"ldap": {"enabled": False, "uri": "ldap://directory"}, "hostPorts": {"amqp": ""}, "global.ofAnotherChart": 1,
                     "auth.password": "p", "auth.erlangCookie": "c" * 16})
    comparing.equal(render(nested(harmless)), render({"auth": {"password": "p", "erlangCookie": "c" * 16}}), "the objects")


def test_wrong_values():
    """Misspelt, mistyped, contradictory and unsafe values are refused by name"""
    for settings, expected in [
        ({"auth.pasword": "x"}, "auth.pasword is not a value of this chart"),
        ({"auth.tls.enabled": "false"}, "auth.tls.enabled must be true or false"),
        ({"auth": "x"}, "auth must be a map"),
        ({"replicaCount": 10}, "replicaCount must be a number from 0 to 9"),
        ({"auth.password": 12345678}, "auth.password must be in quotes"),
        ({"auth.erlangCookie": "short"}, "auth.erlangCookie must be one line of 16"),
        ({"auth.username": "a\nloopback_users = none"}, "auth.username must be one line"),
        ({"auth.username": "a = b", "auth.enableLoopbackUser": True}, "auth.username must be made of letters"),
        ({"clusterDomain": "local\ndefault_user = b"}, "clusterDomain must be a DNS name"),
        ({"memoryHighWatermark.enabled": True, "memoryHighWatermark.value": "1Gi"}, "memoryHighWatermark.value must be a fraction"),
        ({"image.repository": "bitnami/rabbitmq"}, "names RabbitMQ's image"),
        ({"extraPlugins": "rabbitmq_stream rabbitmq_top"}, "The plugin rabbitmq_top is not available"),
        ({"extraConfiguration": "heartbeat = 5\n data_dir = /tmp"}, "extraConfiguration sets data_dir"),
        ({"auth.tls.enabled": True}, "exactly one source of the certificate"),
        ({"auth.tls.enabled": True, "auth.tls.serverKey": "k"}, "exactly one source of the certificate"),
        ({"loadDefinition.enabled": True}, "loadDefinition.enabled needs a file"),
        ({"pdb.minAvailable": 2, "pdb.maxUnavailable": 0}, "are both set"),
        ({"rbac.create": False}, "must be able to read their StatefulSet"),
        ({"metrics.serviceMonitor.enabled": True}, "need metrics.enabled"),
        ({"persistentVolumeClaimRetentionPolicy": {"enabled": True, "whenScaled": "Delete"}, "terminationGracePeriodSeconds": 120},
         "terminationGracePeriodSeconds must be at least 86400"),
        ({"persistentVolumeClaimRetentionPolicy": {"enabled": True, "whenScaled": "Delete"}, "replicaCount": 0},
         "would delete all messages"),
    ]:
        message = refusal(render, nested(settings))
        assert expected in message, f"{settings}: {message}"


def test_pod_template():
    """A change of the configuration or the definitions restarts the pods, and a change of replicaCount does not"""
    original = pod_of(render({}))
    comparing.equal(pod_of(render({"replicaCount": 5})), original, "the pod template")
    assert pod_of(render({"extraConfiguration": "heartbeat = 5"})) != original, "the configuration is not in the pod template"
    first, second = (pod_of(render({"extraSecrets": {"definitions": {"load_definition.json": text}}})) for text in ("{}", "{ }"))
    assert first != second, "the definitions are not in the pod template"


def test_bitnami_values():
    """Common values of Bitnami's chart reach the objects"""
    objects = render(nested({
        "global.imageRegistry": "registry", "image.tag": "7", "global.imagePullSecrets": ["a", {"name": "b"}],
        "commonLabels": {"team": "{{ .Release.Name }}", "number": 1000000}, "pdb.minAvailable": "60%", "persistence.storageClass": "-",
        "service.type": "NodePort", "service.nodePorts.amqp": "30672", "podAntiAffinityPreset": "hard", "metrics": MONITORED,
        "memoryHighWatermark": {"enabled": True, "type": "absolute", "value": "512Mi"}, "livenessProbe.initialDelaySeconds": 9,
        "customReadinessProbe": {"tcpSocket": {"port": "amqp"}}}), "--api-versions=security.openshift.io/v1")
    pod = pod_of(objects)["spec"]
    container, = pod["containers"]
    comparing.equal((container["image"], pod["imagePullSecrets"]), ("registry/warren:7", [{"name": "a"}, {"name": "b"}]), "the image")
    comparing.equal({(found["metadata"]["labels"]["team"], found["metadata"]["labels"]["number"]) for found in objects.values()},
                    {("warren", "1000000")}, "commonLabels")
    comparing.equal(objects["PodDisruptionBudget", "warren"]["spec"]["minAvailable"], "60%", "the disruption budget")
    comparing.equal(objects["StatefulSet", "warren"]["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"], "", "the class")
    comparing.equal(objects["Service", "warren"]["spec"]["ports"][0],
                    {"name": "amqp", "port": 5672, "targetPort": "amqp", "nodePort": 30672}, "the AMQP port")
    comparing.equal(list(pod["affinity"]["podAntiAffinity"]), ["requiredDuringSchedulingIgnoredDuringExecution"], "the affinity")
    comparing.equal((container["livenessProbe"]["initialDelaySeconds"], container["readinessProbe"]),
                    (9, {"tcpSocket": {"port": "amqp"}}), "the probes")
    assert "runAsUser" not in container["securityContext"] and "fsGroup" not in pod["securityContext"], "IDs are fixed on OpenShift"
    configuration = base64.b64decode(objects["Secret", "warren-config"]["data"]["warren.conf"]).decode()
    assert "\nvm_memory_high_watermark.absolute = 512MiB\n" in configuration, configuration
    comparing.equal(objects["ServiceMonitor", "warren"]["spec"]["endpoints"],
                    [{"port": "metrics", "path": "/metrics", "interval": "30s"}], "the endpoints")


def test_stomp_ports():
    """The STOMP plugins add their ports to the pods and services, unless the values already list them"""
    def ports(values):
        objects = render(values)
        containers = {port["name"]: port["containerPort"] for port in pod_of(objects)["spec"]["containers"][0]["ports"]}
        return sorted((port["port"], containers.get(port.get("targetPort"))) for port in objects["Service", "warren"]["spec"]["ports"]
                      if "stomp" in port["name"])

    comparing.equal(ports({}), [], "the default")
    values = nested({"extraPlugins": "rabbitmq_stomp rabbitmq_web_stomp", "auth.tls": {"enabled": True, "autoGenerated": True},
                     "containerPorts.webStomp": 8080})
    comparing.equal(ports(values), [(15674, 8080), (61613, 61613), (61614, 61614)], "both plugins")
    values = nested({"extraPlugins": "rabbitmq_stomp", "service.extraPorts": [{"name": "stomp", "port": 61613}]})
    comparing.equal(ports(values), [(61613, None)], "a port that the values list")


def test_mqtt_ports():
    """The MQTT plugins add their ports to the configuration, the pods and the service"""
    objects = render(nested({"extraPlugins": "rabbitmq_mqtt rabbitmq_web_mqtt", "auth.tls": {"enabled": True, "autoGenerated": True},
                             "containerPorts.webMqtt": 8080}))
    containers = {port["name"]: port["containerPort"] for port in pod_of(objects)["spec"]["containers"][0]["ports"]}
    ports = [(port["port"], containers[port["targetPort"]]) for port in objects["Service", "warren"]["spec"]["ports"]
             if "mqtt" in port["name"]]
    comparing.equal(sorted(ports), [(1883, 1883), (8883, 8883), (15675, 8080)], "the ports")
    lines = base64.b64decode(objects["Secret", "warren-config"]["data"]["warren.conf"]).decode().splitlines()
    comparing.equal([line for line in lines if "mqtt" in line],
                    ["mqtt.enabled = true", "mqtt.listeners.tcp.1 = 1883", "mqtt.listeners.ssl.1 = 8883", "web_mqtt.tcp.port = 8080"],
                    "the configuration")


def test_web_amqp_port():
    """The plugin rabbitmq_web_amqp adds its port to the pods and the service"""
    objects = render(nested({"extraPlugins": "rabbitmq_web_amqp", "containerPorts.webAmqp": 8080}))
    containers = {port["name"]: port["containerPort"] for port in pod_of(objects)["spec"]["containers"][0]["ports"]}
    ports = [(port["port"], containers[port["targetPort"]]) for port in objects["Service", "warren"]["spec"]["ports"]]
    assert (15678, 8080) in ports, f"the ports: {ports}"
