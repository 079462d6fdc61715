"""Dockerfiles and start scripts that were written for RabbitMQ's image, on the image that starts as root."""

import json
import re

import pytest

import kit
import podman_kit
from ctl_kit import CONFIGURATION
from podman_kit import AMQP, APP, HARDENED, IMAGE, admits_guest, directory, has_messages, has_metrics, mount_file, podman, run

EXTENDED = "localhost/extended"
USUAL_STEPS = """
COPY rabbitmq.conf definitions.json /etc/rabbitmq/
COPY plugin.ez $RABBITMQ_HOME/plugins/rabbitmq_delayed_message_exchange-$RABBITMQ_VERSION.ez
COPY cookie /var/lib/rabbitmq/.erlang.cookie
COPY init.sh /
RUN chown rabbitmq:rabbitmq /etc/rabbitmq/rabbitmq.conf /plugins/*.ez && chmod 400 /etc/rabbitmq/rabbitmq.conf && chmod +x /init.sh \\
    && chmod 600 /etc/rabbitmq/definitions.json && mkdir /scripts && test -d /tmp/rabbitmq-ssl -a "$HOME" = "$RABBITMQ_DATA_DIR" \\
    && grep rabbitmq_management /etc/rabbitmq/enabled_plugins && echo 'heartbeat = 17' >> /etc/rabbitmq/conf.d/10-defaults.conf \\
    && /opt/rabbitmq/sbin/rabbitmq-plugins enable --offline rabbitmq_delayed_message_exchange \\
    && gosu rabbitmq rabbitmq-plugins enable --offline rabbitmq_stomp \\
    && cp /plugins/rabbitmq_management-*/priv/www/cli/rabbitmqadmin /usr/local/bin/rabbitmqadmin \\
    && sed -i '2i touch /scripts/entered' /usr/local/bin/docker-entrypoint.sh && dpkg --purge curl
RUN cd /usr/share/warren/manual && touch manual.css && echo 'the manual' > index.html
ENV RABBITMQ_PID_FILE=/var/run/rabbitmq.pid RABBITMQ_LOGS=/var/log/broker.log
CMD ["/init.sh"]
"""
INIT = f"""
(rabbitmqctl wait --timeout 600 $RABBITMQ_PID_FILE && rabbitmqctl add_user app '{APP["password"]}' &&
    gosu rabbitmq rabbitmqctl set_permissions app '.*' '.*' '.*' && echo "the script has finished") &
exec rabbitmq-server
"""
# Each line of the output names a fault. `serve` starts and stops a node, and `stays_roots` checks the owner of files.
CHECKS = r"""
serve() {
    rabbitmq-server -detached && rabbitmqctl -q await_startup --timeout 600 && rabbitmqctl -q shutdown >/dev/null || echo "no start: $1"
}
stays_roots() { find "$@" -maxdepth 0 ! -user root -printf 'given away: %p\n'; }
as_nobody() { gosu nobody sh -ec "$1" || echo "failed: $1"; }
exec 2>/tmp/errors
install -m 600 /dev/null /etc/canary
"""
USUAL_PATHS = r"""
echo 'log.file = /var/log/rabbitmq/a/b.log' > /etc/rabbitmq/rabbitmq.conf
RABBITMQ_PID_FILE=/var/lib/rabbitmq/mnesia/rabbitmq serve "the PID file in mnesia"
test "$(stat -c %u /var/log/rabbitmq/a)" = 999 -a -s /var/log/rabbitmq/a/b.log || echo "the log directory"
rm /etc/rabbitmq/rabbitmq.conf
RABBITMQ_LOG_BASE=/var/log RABBITMQ_PID_FILE=/var/run/new/pid serve "the log in /var/log"
stays_roots /var/log /run
test "$(stat -c %u /run/new)" = 999 || echo "the directory of the PID file"
warrend --set data_dir=/var/lib/rabbitmq/mnesia/warren --reset-only || echo "the reset"
find /var/lib/rabbitmq -user root -printf 'left to root: %p\n'
"""
PLANTED_FILES = r"""
mv /var/lib/rabbitmq/mnesia /var/lib/rabbitmq/old
as_nobody 'ln -s /usr/share /var/lib/rabbitmq/mnesia; ln -s /etc /var/log/rabbitmq/link'
as_nobody 'printf "log.file = /etc/canary\npid_file = /etc/planted\nlog.dir = /srv\ndata_dir = /mnt\n" > /etc/rabbitmq/conf.d/99.conf'
as_nobody 'echo "touch /etc/planted || true" > /etc/rabbitmq/rabbitmq-env.conf'
ln /etc/canary /etc/rabbitmq/hard-link
RABBITMQ_LOGS=/var/log/rabbitmq/link/canary rabbitmq-server
test $? = 78 || echo "the exit code"
rabbitmq-plugins list >/dev/null
as_nobody 'echo ENABLED_PLUGINS_FILE=/etc/passwd > /etc/rabbitmq/rabbitmq-env.conf'
rabbitmq-plugins set --offline rabbitmq_stomp >/dev/null
grep -q ^root: /etc/passwd || echo "the file that rabbitmq-env.conf names"
as_nobody 'echo "ENABLED_PLUGINS_FILE=/etc/planted; rm /etc/rabbitmq/rabbitmq-env.conf" > /etc/rabbitmq/rabbitmq-env.conf'
rabbitmq-plugins set --offline rabbitmq_stomp >/dev/null
test ! -e /etc/planted || echo "the file that a deleted rabbitmq-env.conf has named"
as_nobody 'echo ENABLED_PLUGINS_FILE=/var/lib/rabbitmq/plugins > /etc/rabbitmq/rabbitmq-env.conf'
rabbitmq-plugins set --offline rabbitmq_stomp >/dev/null
grep -q rabbitmq_stomp /var/lib/rabbitmq/plugins || echo "a file that the owner of rabbitmq-env.conf may write"
stays_roots /usr/share /usr/share/warren /etc/canary /srv /mnt /opt/rabbitmq /opt/rabbitmq/sbin
rm /var/lib/rabbitmq/mnesia /etc/rabbitmq/conf.d/99.conf /etc/rabbitmq/rabbitmq-env.conf
as_nobody 'cd /var/lib/rabbitmq; echo "dump-header = /etc/planted" > .curlrc; site=$(HOME=$PWD python3 -m site --user-site); mkdir -p $site
    echo "import os; os.mkdir(\"/etc/planted\")" > $site/planted.pth'
warrenctl version >/dev/null; rabbitmqadmin --version >/dev/null; warrend --version >/dev/null || echo "the version"
"""


def root_image():
    return podman(podman_kit.build_image(target="root"))


def extend(engine, steps, files=None):
    for name, text in (files or {}).items():
        (engine.folder / "context" / name).write_text(text)
        (engine.folder / "context" / name).chmod(0o600)
    engine.build(EXTENDED, f"FROM {IMAGE}\n{steps}")


def user_of_node(container):
    """Returns the user ID of warrend, which must have no way back to root."""
    status = container.execute("sh", "-c", "cat /proc/$(pgrep -x warrend)/status")
    assert re.search(r"CapPrm:\s+0+\n", status) and "0" not in re.search(r"Gid:(.*)", status)[1].split(), status
    uid, = set(re.search(r"Uid:(.*)", status)[1].split())
    return int(uid)


@pytest.mark.limit(900)
@pytest.mark.heavy
def test_usual_steps():
    """The usual steps run as root with RabbitMQ's folders and variables, and the node then uses root's files as user 999"""
    with root_image() as engine:
        extend(engine, USUAL_STEPS, {
            "rabbitmq.conf": "shards = 1\nload_definitions = /etc/rabbitmq/definitions.json\n", "plugin.ez": "", "init.sh": INIT,
            "definitions.json": '{"queues": [{"name": "defined", "vhost": "/", "durable": true}]}', "cookie": "THECOOKIEOFTHEDOCKERFILE"})
        node = engine.start("--env=RABBITMQ_DEFAULT_USER=guest", image=EXTENDED).started("the script has finished")
        assert user_of_node(node) == 999
        with kit.connected((node.address(), AMQP), **APP) as connection:
            kit.declare(connection, "defined", passive=True)
        assert admits_guest(node) and has_metrics(node)
        assert {"61613", "25672"} <= set(re.findall(r"\d+", node.execute("rabbitmq-diagnostics", "listeners")))
        assert "heartbeat = 17" in node.execute("su", "-", "rabbitmq", "-c", "rabbitmqctl environment")
        node.execute("test", "-e", "/scripts/entered", "-a", "-s", "/var/log/broker.log")
        reported = json.loads(node.execute("rabbitmqctl", "status", "--formatter=json"))["rabbitmq_version"]
        assert node.execute("printenv", "RABBITMQ_VERSION").strip() == reported
        engine("healthcheck", "run", node.name)
        page = "import urllib.request; print(urllib.request.urlopen('http://localhost:15672/manual/index.html').read())"
        assert "the manual" in node.execute("python3", "-c", page)
        node.remove()


@pytest.mark.long
@pytest.mark.limit(900)
def test_start_scripts():
    """A node that a build step has set up keeps its users, and scripts can start, stop and restart it as any of the usual users"""
    with root_image() as engine:
        extend(engine, "ENV RABBITMQ_MNESIA_BASE=/baked\nRUN rabbitmq-server -detached && rabbitmqctl await_startup "
                       "&& rabbitmqctl add_vhost baked && rabbitmqctl shutdown")
        node = engine.start(image=EXTENDED).started()
        assert "baked" in node.execute("rabbitmqctl", "list_vhosts") and user_of_node(node) == 999
        node.remove()
        for start in ("gosu rabbitmq rabbitmq-server", "su - rabbitmq -c rabbitmq-server",
                      "bash /usr/local/bin/docker-entrypoint.sh rabbitmq-server"):
            script = f"rabbitmq-server -detached; rabbitmqctl await_startup; rabbitmqctl add_vhost early; rabbitmqctl shutdown; {start}"
            node = engine.start("--entrypoint=sh", command=["-ec", script]).started()
            assert "early" in node.execute("rabbitmqctl", "list_vhosts") and user_of_node(node) == 999 and admits_guest(node), start
            engine("rm", "--force", "--time=0", node.name)
        extend(engine, "RUN usermod -u 1234 rabbitmq && groupmod -g 1234 rabbitmq")
        assert user_of_node(engine.start(image=EXTENDED).started()) == 1234


@pytest.mark.long
@pytest.mark.limit(900)
def test_never_root():
    """Whoever owns the data directory and however it is named, the node runs as another user than root, or not at all"""
    with root_image() as engine:
        for name, place, options, command in (
                ("usual", "/var/lib/rabbitmq", (), ()), ("own", "/var/lib/warren", (), ("--set", "shards=1")),
                ("variable", "/data", ("--env=RABBITMQ_MNESIA_DIR=/data/a/b", "--env=RABBITMQ_LOG_BASE=/data/logs"), ()),
                ("direct", "/data", ("--entrypoint=/usr/bin/warrend", "--env=EUID=1000"), ("--set", "data_dir=/data"))):
            volume = directory(engine, name)
            options = (f"--volume={volume}:{place}", *options)
            # The first start finds an empty volume, and the second finds data of root.
            for owner, expected in ((0, 999), (0, 999), (4321, 4321)):
                run("chown", "-R", f"{owner}:{owner}", volume)
                node = engine.start(*options, command=command).started()
                assert user_of_node(node) == expected, (name, owner)
                assert {path.stat().st_uid for path in volume.rglob("identity")} == {expected}, (name, owner)
                node.remove()
        (key := directory(engine, "keys") / "key.pem").touch(0o600)
        assert user_of_node(engine.start(f"--volume={key}:/key.pem:ro").started()) == 999
        for name, options, remedy in ("SETUID", HARDENED, "SETUID"), ("CHOWN", ("--cap-drop=CHOWN",), "chown 999"):
            node = engine.start(*options, f"--volume={directory(engine, f'for-{name}')}:/var/lib/warren")
            assert node.exit_code() == CONFIGURATION and remedy in node.log(), name
        assert engine("run", "--rm", *HARDENED, IMAGE, "warrend", "--version").startswith("warrend")
        node = engine.start(f"--volume={directory(engine, 'file')}:/data", mount_file("/etc/rabbitmq/conf.d/my.conf", "data_dir = /data\n"))
        assert node.exit_code() == CONFIGURATION and "chown 999" in node.log()
        assert user_of_node(engine.start("--cap-drop=all", "--cap-add=SETUID,SETGID").started()) == 999
        assert user_of_node(engine.start("--user=12345:12345", *HARDENED).started()) == 12345


@pytest.mark.long
@pytest.mark.limit(900)
def test_files_of_others():
    """The node's user gets neither RabbitMQ's data, nor mounted configuration, nor what a link in the volume points to"""
    with root_image() as engine:
        volume, outside = directory(engine, "volume"), directory(engine, "outside", 0o700)
        theirs = volume / "mnesia/rabbit@broker"
        (theirs / "msg_stores").mkdir(parents=True)
        (outside / "private").touch(0o600)
        (volume / "link").symlink_to("/etc/rabbitmq/mounted")
        (volume / "key.pem").touch(0o600)
        options = (f"--volume={volume}:/var/lib/rabbitmq", f"--volume={outside}:/etc/rabbitmq/mounted",
                   "--env=RABBITMQ_DEFAULT_USER=app", f"--env=RABBITMQ_DEFAULT_PASS={APP['password']}")
        node = engine.start(*options).started()
        podman_kit.fill_container(node.address(), **APP)
        node.remove()
        assert has_messages(engine.start(*options).started().address(), **APP)
        assert {path.stat().st_uid for path in (theirs, theirs / "msg_stores", outside, outside / "private")} == {0}
        assert (volume / "key.pem").stat().st_uid == 999


@pytest.mark.long
@pytest.mark.limit(900)
def test_check_by_root():
    """Root's check of the configuration leaves a running node of another user its files, though only that file names them"""
    with root_image() as engine:
        volume, arguments = directory(engine, "volume", 0o700), ("--config", "/etc/warren.conf")
        run("chown", "1001:1001", volume)
        node = engine.start("--user=1001", f"--volume={volume}:/var/lib/rabbitmq", "--entrypoint=warrend",
                            mount_file("/etc/warren.conf", "data_dir = /var/lib/rabbitmq/data\n"), command=arguments).started()
        engine("exec", "--user=0", node.name, "sh", "-c", 'warrend "$@" --check-config; true', "-", *arguments)
        assert {path.stat().st_uid for path in (volume, *volume.rglob("*"))} == {1001}


@pytest.mark.long
@pytest.mark.limit(900)
def test_paths_of_root():
    """Root prepares the paths in its environment, and acts on no link, configuration or file in HOME that another user has written"""
    with root_image() as engine:
        script = f"{CHECKS}{USUAL_PATHS}{PLANTED_FILES}echo checked; RABBITMQ_LOGS=/dev/stdout exec rabbitmq-server 2>&1"
        node = engine.start(command=["sh", "-c", script])
        kit.wait_for("the checks have run", lambda: "checked" in node.log(), timeout=300, interval=0.5)
        assert node.started().log().startswith("checked"), node.execute("cat", "/tmp/errors")
        assert user_of_node(node) == 999
        engine("healthcheck", "run", node.name)
        node.execute("test", "!", "-e", "/etc/planted")


@pytest.mark.long
@pytest.mark.limit(900)
def test_gosu():
    """gosu takes names and numbers, sets the groups and HOME, keeps the process, and runs nothing for an unknown user"""
    with root_image() as engine:
        node = engine.start(command=["sleep", "infinity"])
        node.execute("usermod", "-aG", "users", "rabbitmq")
        show = ("sh", "-c", 'echo $(id -u) $(id -G) "$HOME"')
        for user, expected in (("rabbitmq", "999 999 100 /var/lib/rabbitmq"), ("999:nogroup", "999 65534 /var/lib/rabbitmq"),
                               ("4321:4322", "4321 4322 /"), ("4321", "4321 0 /"), ("root", "0 0 /root")):
            assert node.execute("gosu", user, *show).strip() == expected, user
        assert node.execute("su-exec", "rabbitmq", "whoami") == "rabbitmq\n"
        first, second = node.execute("sh", "-c", "echo $$; exec gosu nobody sh -c 'echo $$'").split()
        assert first == second
        for words in (("nobody-knows", "true"), ("rabbitmq:nobody-knows", "true"), ("rabbitmq",), ("rabbitmq", "gosu", "root", "true")):
            with pytest.raises(kit.Problem):
                node.execute("gosu", *words)
