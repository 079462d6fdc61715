"""The commands that Puppet's and Chef's modules and the Kubernetes operator run, with what they look for in the output.

test_ansible.py runs Ansible's modules themselves.
"""

import re
import urllib.request

from own_machine import SMALL_NODE, listens, machine

LIST = "-q --no-table-headers"
LOGIN = """rabbitmqctl eval 'rabbit_access_control:check_user_pass_login(list_to_binary("{}"), list_to_binary("{}")).'"""

# Each command must succeed, in this order, and its output must match the pattern.
COMMANDS = [
    # Puppet
    ("rabbitmqctl -q status", r"\A(?:(?!RabbitMQ).|\n)*RabbitMQ version: 3\.13\.7$"),
    ("rabbitmqctl status", r"^Status of node rabbit@[\w.-]+ "),
    ("rabbitmq-diagnostics version", r"\A3\.13\.7$"),
    ("rabbitmqctl set_cluster_name shop; rabbitmqctl -q cluster_status", r"^Cluster name: shop$"),
    ("rabbitmqctl add_vhost v --description 'a shop' --default-queue-type quorum --tags a,b", ""),
    ("rabbitmqctl update_vhost_metadata v --description 'the shop'", ""),
    (f"rabbitmqctl list_vhosts {LIST} name,description,default_queue_type,tags -s", r"^v\tthe shop\tquorum\t\[a, b\]$"),
    (f"""rabbitmqctl add_user app 'a "b", c'; rabbitmqctl set_user_tags app monitoring; rabbitmqctl list_users {LIST}""",
     r"^app\t\[monitoring\]$"),
    (LOGIN.format("app", r"a \"b\", c"), r'\A\{ok,\{user,<<"app">>,\[monitoring\],(?!.*refused)'),
    (LOGIN.format("app", r"\141\s\"\x62\", \c"), r"\A\{ok,"),
    (LOGIN.format("app", 'a \\"b\\",c'), r'\A\{refused,<<"app">>,'),
    (LOGIN.format("nobody", ""), r"\A\{refused,"),
    (f"rabbitmqctl set_permissions -p v app a b c; rabbitmqctl list_user_permissions {LIST} app", r"^v\ta\tb\tc$"),
    ("""rabbitmqctl set_policy -p v --priority 1 --apply-to queues p '^a' '{"max-length":5}'""", ""),
    (f"rabbitmqctl list_policies {LIST} -p v", r'\Av\tp\t\^a\tqueues\t\{"max-length":5\}\t1$'),
    ("""rabbitmqctl set_parameter -p v federation-upstream u '{"uri":"amqp://127.0.0.1:5999"}'""", ""),
    (f"rabbitmqctl list_parameters {LIST} -p v", r'\Afederation-upstream\tu\t\{"uri":"amqp://127.0.0.1:5999"\}$'),
    (f"rabbitmqctl list_exchanges {LIST} -p v name type internal durable auto_delete arguments",
     r"^amq\.topic\ttopic\tfalse\ttrue\tfalse\t\[\]$"),
    # Chef
    ("rabbitmqctl -q cluster_status --formatter erlang",
     r"""\A\[\{nodes,\[\{disc,\['?(rabbit@[\w.-]+)'?\]\}\]\},\n \{running_nodes,\['?\1'?\]\},\n \{cluster_name,<<"shop">>\},"""),
    ('rabbitmqctl eval "node()."', r"\Arabbit@[\w.-]+$"),
    ("rabbitmqctl -s list_user_permissions app", r"\Av\ta\tb\tc$"),
    ("rabbitmqctl list_policies --vhost v --formatter json", r'"name":"p","pattern":"\^a","apply-to":"queues","definition":"\{'),
    ("rabbitmqctl -q list_vhosts", r"^v$"),
    ("rabbitmqctl rotate_logs", ""),
    # The Kubernetes operator
    ("rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().'", r"\Atrue$"),
    ("rabbitmqctl enable_feature_flag all; rabbitmq-queues rebalance all", ""),
    ("rabbitmq-plugins set --online rabbitmq_peer_discovery_k8s rabbitmq_prometheus rabbitmq_management", ""),
]


def test_commands():
    """Each command answers in RabbitMQ's form, a plugin counts as enabled once its port is open, and the page has the known title"""
    with machine() as here:
        (here.etc / "rabbitmq.conf").write_text(SMALL_NODE)
        here.start("rabbitmq-server")
        here.run("rabbitmqctl await_startup -t 30")
        for line, pattern in COMMANDS:
            assert re.search(pattern, output := here.run(line), re.MULTILINE), f"{line}: {output}"
        assert "cannot evaluate" in here.run("rabbitmqctl eval 'application:get_env(rabbit, plugins_dir).'", code=69)

        enabled = set(here.run("rabbitmq-plugins list -e -m").split())
        assert {"rabbitmq_management", "rabbitmq_shovel"} <= enabled and "rabbitmq_stomp" not in enabled
        here.run("rabbitmq-plugins enable rabbitmq_web_stomp")
        assert "[e*] rabbitmq_stomp " in here.run(r"rabbitmq-plugins list -q -e 'rabbitmq_stomp\b'") and listens(61613)

        page = urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:15672/").read()
        assert b"<title>RabbitMQ Management</title>" in page, "what HAProxy's check expects"
