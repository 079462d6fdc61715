"""Which node a command talks to, and as whom.

In this order: --url; -n as host:port; the cluster of ha/cluster (--dir, WARREN_DIR, ./.cluster) when -n names one of
its nodes or nothing else is said; WARREN_URL; the node of this machine on its local socket; the management port in
its configuration (--config, WARREN_CONFIG, /etc/warren/warren.conf); and at last http://127.0.0.1:15672. A name that
none of these knows is looked up among the listeners that the node found so far tells of.
"""

import glob
import json
import os
import re
import socket

from ..cli.outcome import CONFIGURATION, Failure
from ..server import layout
from . import local_nodes, node_names, one_node
from .api import Api, bare_token, login_of, split_url

DEFAULT_URL = "http://127.0.0.1:15672"
DEFAULT_CONFIG = layout.system_path(layout.PACKAGE_CONFIG)
DEFAULT_AMQP_PORT, DEFAULT_AMQPS_PORT = 5672, 5671
DEFAULT_DIR = ".cluster"
HTTP_OFFSET = 10000        # as in ha/cluster: node I has HTTP on base port + 10000 + I
ANY_HOSTS = {"0.0.0.0": "127.0.0.1", "::": "::1", "*": "127.0.0.1", "": "127.0.0.1"}


def connect(options, timeout):
    """The API of the node that the options name. With --url it is the API at that URL, whatever -n says."""
    api, wanted = locate(options, timeout)
    name = node_names.resolve(api, wanted) if wanted and not options.get("url") else None
    return one_node.reach(api, name, lambda url: open_api(options, url, timeout)) if name else api


def locate(options, timeout, changes_one_node=False):
    """Returns an API without making a request, and the node name that is still to be looked up there, if any."""
    wanted = options.get("node")
    if wanted and (wanted.startswith(("http://", "https://", "unix:")) or _is_address(wanted)):
        return _api(options, options.get("url") or wanted, timeout, {}), None
    if options.get("url"):
        return _api(options, options["url"], timeout, {}), wanted
    settings = read_settings(options)
    found, exact = of_directory(options, wanted, changes_one_node)
    url = found or os.environ.get("WARREN_URL")
    if url:
        return _api(options, url, timeout, settings), None if exact else wanted
    if not wanted and "node.name" not in settings and not _names_config(options):
        wanted = os.environ.get("RABBITMQ_NODENAME")
    node, is_wanted = _local_node(options, settings, wanted)
    connection = local_nodes.open_connection(node) if node else None
    if connection:
        api = _api(options, connection.url(), timeout, settings)
        api.connection = connection
        return api, None if is_wanted else wanted
    url = _url_of(settings)
    api = _api(options, url or DEFAULT_URL, timeout, settings)
    if url:
        return api, None if wanted == settings.get("node.name") else wanted
    config = options.get("config") or os.environ.get("WARREN_CONFIG") or DEFAULT_CONFIG
    if not _may_have_default_url(config, settings):
        api.connection = local_nodes.Absent(config)
    return api, wanted or settings.get("node.name")


def open_api(options, url, timeout):
    """The API at another node's URL, as the same user."""
    if not options.get("url") and not cluster_directory(options)[1]:
        options = with_login_of(options, os.environ.get("WARREN_URL", ""))
    return _api(options, url, timeout, {} if options.get("url") else read_settings(options))


def is_named(options):
    """Whether the options name a place, as opposed to meaning the node of this machine."""
    wanted = options.get("node")
    has_url = os.environ.get("WARREN_URL", "") not in ("", f"unix:{layout.IMAGE_SOCKET}" if layout.is_image() else "")
    return bool(options.get("url") or has_url or cluster_directory(options)[1]
                or (wanted and not node_names.is_this_host(wanted.partition("@")[2])) or (wanted and _is_address(wanted)))


def _names_config(options):
    return bool(options.get("config") or os.environ.get("WARREN_CONFIG"))


def _amqp_addresses(settings):
    """Returns the configured AMQP listeners. One whose port is not a plain number is left out."""
    values = [value for key, value in settings.items() if key.startswith("listeners.tcp.")]
    if not values and settings.get("listeners.tcp") != "none":
        values = [str(DEFAULT_AMQP_PORT)]
    values += [value for key, value in settings.items() if key.startswith("listeners.ssl.")]
    parts = [value.rpartition(":") for value in values]
    return [(ANY_HOSTS.get(host.strip("[]"), host.strip("[]")), int(port)) for host, _, port in parts if port.isdigit()]


def _may_have_default_url(config, settings):
    """For a configuration without a management port. If it moves the AMQP port, 15672 probably belongs to another node."""
    amqp = _amqp_addresses(settings)
    if any(port in (DEFAULT_AMQP_PORT, DEFAULT_AMQPS_PORT) for _, port in amqp):
        return True
    plugins = layout.read_plugins(layout.plugins_file(config))
    return any(name.endswith("_management") for name in plugins) and any(local_nodes.owners(*address) for address in amqp)


def _local_node(options, settings, wanted):
    """Returns the local node to ask, or None, and whether it is the one that `wanted` names."""
    management, amqp = split_url(_tcp_url_of(settings) or DEFAULT_URL)[1:], _amqp_addresses(settings)
    nodes = local_nodes.trustworthy([management, *amqp])
    name = node_names.same(wanted, [node.name for node in nodes]) if wanted else None
    named = [node for node in nodes if node.name == name]
    if len(named) == 1 and not _names_config(options):
        return named[0], True
    if (_url_of(settings) or "").startswith("unix:"):
        return None, False
    if "node.name" in settings:
        nodes = [node for node in nodes if node.name in (settings["node.name"], "")]
    addresses = [management, *amqp]
    if _names_config(options):
        addresses = [management] if _tcp_url_of(settings) else amqp
    found = next(filter(None, (local_nodes.listening_at(nodes, *address) for address in addresses)), [])
    if not found and not _names_config(options):
        # As with RabbitMQ, a node that was renamed and moved to other ports needs -n. Otherwise a second `stop`
        # would stop the machine's next node. Every unnamed node is warren@HOST, so that name is the last resort.
        found = [node for node in nodes if node_names.is_default(node.name)]
        if not found and not settings and not any(local_nodes.owners(*address) for address in addresses):
            found = [node for node in nodes if node.name == f"warren@{socket.gethostname()}"]
    return (found[0], found[0].name == wanted) if len(found) == 1 else (None, False)


def _is_address(wanted):
    host, colon, port = wanted.rpartition(":")
    return bool(colon and host and port.isdigit())


def _token(options):
    """A user on the command line takes precedence over a token in the environment."""
    if options.get("token") is None and (options.get("username") or not os.environ.get("WARREN_TOKEN")):
        return None
    token = bare_token(options["token"] if options.get("token") is not None else os.environ["WARREN_TOKEN"])
    if not token or not token.isascii() or not token.isprintable():
        raise Failure("the token is empty or is not one line of ASCII text; check --token or WARREN_TOKEN", CONFIGURATION)
    return token


def with_login_of(options, url):
    """Returns the options with the login that `url` contains, unless they name a user or a token themselves."""
    if options.get("username") or options.get("token") is not None:
        return options
    return {**options, **{key: value for key, value in login_of(url).items() if options.get(key) is None}}


def with_named_login(options):
    """The login in the URL of --url or -n also serves for the other nodes that a command asks."""
    return with_login_of(options, options.get("url") or options.get("node") or "")


def _api(options, url, timeout, settings):
    options = with_login_of(options, url)
    token = _token(options)
    if token:
        api = Api(url, None, None, timeout, options.get("ca-file"), not options.get("insecure"))
        api.token = token
        return api
    user = options.get("username") or os.environ.get("WARREN_USERNAME")
    password = options.get("password")
    if password is None:
        password = os.environ.get("WARREN_PASSWORD")
    anonymous = user is None and password is None
    if user is None:
        if url.startswith("unix:"):
            return Api(url, None, None, timeout, options.get("ca-file"), not options.get("insecure"))
        user = settings.get("default_user") or "guest"
        if password is None and user == settings.get("default_user"):
            password = settings.get("default_pass")
    api = Api(url, user, "guest" if password is None else password, timeout, options.get("ca-file"),
              not options.get("insecure"))
    api.find_socket = local_nodes.behind if anonymous else None
    return api


def cluster_directory(options):
    """What ha/cluster has written down about its cluster: (directory, state), or (directory, None)."""
    import pathlib      # A command with --url does not need it, and every import delays the start.
    named = options.get("dir") or os.environ.get("WARREN_DIR")
    directory = pathlib.Path(named or DEFAULT_DIR)
    try:
        return directory, json.loads((directory / "cluster.json").read_text())
    except FileNotFoundError:
        if named:
            raise Failure(f"there is no cluster in {directory}; check --dir or WARREN_DIR, or start a cluster with ha/cluster up",
                          CONFIGURATION) from None
        return directory, None
    except (OSError, ValueError) as error:
        raise Failure(f"{directory / 'cluster.json'} cannot be read: {error}", CONFIGURATION) from None


def of_directory(options, wanted, always_first=False):
    """The cluster in a directory: the URL of the wanted node and True; else that of the first node that answers, and
    whether any node was wanted at all. (None, False) when there is no such cluster. With `always_first`, the first node
    is taken even if it is down."""
    _, state = cluster_directory(options)
    if state is None or (not wanted and os.environ.get("WARREN_URL") and not options.get("dir")):
        return None, False
    urls = {}
    for number, host in enumerate(state["hosts"], 1):
        if number in state.get("gone", []):
            continue
        urls[number] = f"http://{host}:{state['base_port'] + HTTP_OFFSET + number}"
    number = (wanted or "").removeprefix("warren@node")
    if number.isdigit() and int(number) in urls:
        return urls[int(number)], True
    return next((url for url in urls.values() if always_first or answers(url)), next(iter(urls.values()))), not wanted


def configured_url(options):
    """The management API of the node that is configured on this machine; None when there is no such node."""
    return _url_of(read_settings(options))


def answers(url):
    """Whether somebody listens there."""
    scheme, host, port = split_url(url)
    if scheme == "unix":
        return os.access(host, os.F_OK)
    try:
        with socket.create_connection((host, port), timeout=0.5):
            return True
    except OSError:
        return False


def read_settings(options):
    """The keys of a node's configuration file and of conf.d beside it; none when there is no file."""
    named = options.get("config") or os.environ.get("WARREN_CONFIG")
    main, settings = named or DEFAULT_CONFIG, {}
    more = sorted(glob.glob(os.path.join(glob.escape(os.path.dirname(main)), "conf.d", "*.conf")))
    try:
        for path in (main, *(path for path in more if os.access(path, os.R_OK))):
            for line in layout.read_text(path).splitlines():
                key, equals, value = re.split(r"(?:^|\s)#", line)[0].partition("=")
                if equals:
                    settings[key.strip()] = value.strip().strip("'\"")
    except OSError as error:
        if named:
            raise Failure(f"{named} cannot be read: {error.strerror}", CONFIGURATION) from None
    return settings


def _url_of(settings):
    path = settings.get("management.socket", "")
    return f"unix:{path}" if path.startswith("/") and os.access(path, os.W_OK) else _tcp_url_of(settings)


def _tcp_url_of(settings):
    for key, scheme in (("management.tcp", "http"), ("management.ssl", "https")):
        value = settings.get(key)
        port = settings.get(f"{key}.port")
        if value:
            host, _, port = value.rpartition(":")
        else:
            host = settings.get(f"{key}.ip", "")
        if port and port.isdigit():
            host = ANY_HOSTS.get(host.strip("[]"), host.strip("[]"))
            return f"{scheme}://[{host}]:{port}" if ":" in host else f"{scheme}://{host}:{port}"
    return None
