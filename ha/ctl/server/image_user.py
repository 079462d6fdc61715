"""Keeps the node from running as root in a container that has started as root.

Dockerfiles and start scripts create files as root, and expect the broker to use them, so the node's user gets those files first.
Any user can write to /etc/rabbitmq. Root therefore reads no configuration, and acts only on fixed directories and on the paths in
its own environment and arguments. The node's user does everything else.
"""

import contextlib
import os
import pathlib
import pwd
import stat

from ..cli.outcome import CONFIGURATION, Failure
from . import image_defaults, image_volume, users
from .image_owner import Owner
from .image_volume import HOME, OWN

USER = "rabbitmq"   # A Dockerfile may give this user another ID.
LOGS = pathlib.Path("/var/log/rabbitmq")
STDOUT, STDERR = 1, 2


def leave_root(named: pathlib.Path | None = None) -> None:
    """Becomes the node's user, if this process is root. `named` is the data directory on the command line.

    Call it before any configuration is read. Raises Failure.
    """
    if os.geteuid() != 0:
        return
    variables = {name: value for name, value in os.environ.items() if value}
    try:
        folder = (named or image_volume.choose(variables, prefers_own=False)).absolute()
    except Failure:     # The configuration may settle it. Otherwise the node's user gets the same failure.
        folder = OWN
    user = next((Owner(each.pw_uid, each.pw_gid) for each in pwd.getpwall() if each.pw_name == USER and each.pw_uid != 0), None)
    owner = owner_of_data(folder) or user
    if not owner:
        raise Failure(f"the node does not run as root, and there is no other user named {USER}; create that user, or start the "
                      "container as another one", CONFIGURATION)
    # Anybody can create what looks like data, and must not get root's files for it.
    if user and owner.uid == user.uid and not volume_has_data_of_another(user):
        take_data(owner, folder, image_volume.base_of(variables).absolute())
        take_outputs(owner, variables)
        take_configuration(owner)
    take_streams(owner)
    try:
        users.become(owner.uid, owner.gid)
    except OSError as error:
        raise Failure(f"the node does not run as root, and cannot change to user {owner.uid}: {error.strerror}; start the container as "
                      "that user, or give it the capabilities SETUID and SETGID", CONFIGURATION) from None


def create_output_directories(files: list[str], variables: dict[str, str]) -> None:
    """Creates the directories of the log and the PID file as the node's user. `files` are the configuration files."""
    for key, variable in (("log.dir", "RABBITMQ_LOG_BASE"), ("log.file", "RABBITMQ_LOGS"), ("pid_file", "RABBITMQ_PID_FILE")):
        path = image_defaults.configured_path(files, key) or pathlib.Path(variables.get(variable, ""))
        if path.is_absolute():
            with contextlib.suppress(OSError):      # The node names the file that it cannot write.
                (path if key == "log.dir" else path.parent).mkdir(parents=True, exist_ok=True)


def owner_of_data(folder: pathlib.Path) -> Owner | None:
    """Existing data keeps its owner, so that a container with that user ID can still use it afterwards."""
    if image_volume.has_data(folder) and (status := folder.stat()).st_uid != 0:
        return Owner(status.st_uid, status.st_gid)
    return None


def volume_has_data_of_another(user: Owner) -> bool:
    """Whether a node of a third user keeps its data in RabbitMQ's volume. That node may be running, and must keep its files."""
    owners = (owner_of_data(pathlib.Path(folder)) for folder, _, _ in os.walk(HOME))
    return any(owner and owner.uid != user.uid for owner in owners)


def is_empty(folder: pathlib.Path) -> bool:
    return set(image_volume.entries(folder)) <= {"lost+found"}


def take_data(owner: Owner, folder: pathlib.Path, base: pathlib.Path) -> None:
    """Takes RabbitMQ's volume, as its image does, and the data directory. The files of RabbitMQ and of other nodes stay as they are."""
    of_rabbitmq, mounts = image_volume.rabbitmq_data(base), image_volume.users_mounts()

    def is_foreign(path: pathlib.Path) -> bool:
        return path in of_rabbitmq or (path != folder and path.parent == base and ("@" in path.name or image_volume.has_data(path)))

    owner.take_tree(HOME, is_excluded=is_foreign)
    if not image_volume.has_data(OWN):
        owner.take(OWN)     # It has the management socket.
    for path in reversed(folder.parents):
        if image_volume.mount_of(path, mounts) and os.path.exists(path) and not path.stat().st_mode & stat.S_IXOTH and not is_foreign(path):
            owner.take(path)
    for path in (base, folder) if folder.parent == base else (folder,):
        if path not in of_rabbitmq:
            owner.create_directory(path)
            if is_empty(path) or image_volume.mount_of(path, mounts):
                owner.take(path)
    if image_volume.has_data(folder) and not folder.is_relative_to(HOME):
        owner.take_tree(folder)


def take_outputs(owner: Owner, variables: dict[str, str]) -> None:
    """Prepares the log and the PID file, which may be in directories of root. A directory with other files, such as /var/log, stays
    root's."""
    folder, log, pid_file = (pathlib.Path(variables.get(f"RABBITMQ_{name}", "")) for name in ("LOG_BASE", "LOGS", "PID_FILE"))
    owner.take_tree(LOGS, lambda _, status: status.st_uid == 0)
    if folder.is_absolute():
        owner.create_directory(folder)
        if is_empty(folder):
            owner.take(folder)
        elif variables.get("RABBITMQ_LOGS") not in ("-", "false"):
            log = folder / (log if log.name else f"{image_defaults.node_name(variables)}.log")
    for path in (log, pid_file):
        if path.is_absolute():
            owner.create_file(path)


def take_configuration(owner: Owner) -> None:
    """Takes the files in the image's /etc/rabbitmq that the user cannot read. Mounted files belong to the host."""
    mounts = image_volume.users_mounts()
    owner.take_tree(image_defaults.ETC, lambda path, status: not image_volume.mount_of(path, mounts) and not owner.can_read(status))


def take_streams(owner: Owner) -> None:
    """Lets the user open /dev/stdout and /dev/stderr, as a container runtime does for the user that it starts."""
    for descriptor in (STDOUT, STDERR):
        with contextlib.suppress(OSError):
            if stat.S_ISFIFO(os.fstat(descriptor).st_mode) or os.isatty(descriptor):
                os.fchown(descriptor, owner.uid, -1)
