"""The entry point of the container image: runs a command, warrend with options, or the node that the volumes call for."""

import os
import pathlib
import sys
from typing import NoReturn

from ..cli.outcome import Failure
from . import image_defaults, image_user, image_volume, layout, server

NOT_FOUND, NOT_EXECUTABLE = 127, 126    # a shell's exit codes
PROGRAM = "/usr/libexec/warren/warrend"     # /usr/bin/warrend is a script, which comes here if root runs it.
# With these options, warrend reads no configuration and starts no node. Root stays root, because the input may be root's.
TOOL_OPTIONS = {"--version", "--help", "-h", "--print-keys", "--verify-backup", "--export-backup", "--export-replica", "--object-store",
                "--work-cipher", "--list-manifest", "--repair-backup"}
SETTINGS = ("listeners.tcp.default=5672", "management.tcp=15672", f"management.socket={layout.IMAGE_SOCKET}")


def main(words: list[str]) -> int:
    """Returns an exit code only if nothing could be started."""
    try:
        is_direct = words[:1] == [PROGRAM]
        if is_direct:
            words = words[1:]
        elif words and not words[0].startswith("-"):
            os.execvp(words[0], words)
        is_tool = any(word.partition("=")[0] in TOOL_OPTIONS for word in words)
        named = [value.removeprefix("data_dir=") for value in values_of("--set", words) if value.startswith("data_dir=")]
        if not is_tool:
            image_user.leave_root(pathlib.Path(named[-1]) if named else None)
        if is_direct or is_tool:
            os.execv(PROGRAM, [PROGRAM, *words])
        if named:
            run_warrend(pathlib.Path(named[-1]), words)
        own_file = layout.warren_config()       # rabbitmq-server would read it, although no option names it.
        folder = image_volume.choose(variables_for(words), prefers_own=bool(words or own_file))
        if not words:
            image_volume.check_writable(folder)
            if own_file:
                image_volume.warn(f"{own_file} is not read; to read it, give the container the options --config {own_file}")
        if words or own_file or folder == image_volume.OWN:
            run_warrend(folder, words)
        return server.main([])
    except Failure as failure:
        image_volume.warn(failure.text)
        return int(failure.code)
    except OSError as error:
        print(f"warren: cannot run {words[0] if words else 'the node'}: {error}", file=sys.stderr)
        return NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_EXECUTABLE


def values_of(option: str, words: list[str]) -> list[str]:
    """Returns the values that `words` give to an option of warrend."""
    return [word.removeprefix(f"{option}=") for before, word in zip(["", *words], words)
            if before == option or word.startswith(f"{option}=")]


def variables_for(options: list[str]) -> dict[str, str]:
    """Returns the user's variables. A mounted data_dir in a file of --config counts as one, unless Warren's volume has data."""
    variables = layout.given_variables()
    folder = image_defaults.configured_path(image_defaults.files_named(values_of("--config", options)), "data_dir")
    if folder and image_volume.mount_of(folder, image_volume.users_mounts()) and not image_volume.has_data(image_volume.OWN):
        variables["RABBITMQ_DATA_DIR"] = str(folder)
    return variables


def run_warrend(folder: pathlib.Path, options: list[str]) -> NoReturn:
    """Starts the node with Warren's own defaults, with which it reads only the files that the user names."""
    names_file = any(word.startswith("--config") for word in options) or {"RABBITMQ_CONFIG_FILE", "RABBITMQ_CONFIG_FILES"} & set(os.environ)
    if not names_file and layout.has_rabbitmq_files():
        image_volume.warn("the files in /etc/rabbitmq, such as rabbitmq.conf, are not read by a container that has options or uses "
                          f"{image_volume.OWN}; to read them, give it the command rabbitmq-server")
    image_volume.report(folder, variables_for(options))
    if not {"--check-config", "--examine"}.intersection(options):
        image_volume.check_writable(folder.absolute())
        image_user.create_output_directories(image_defaults.files_named(values_of("--config", options)), dict(os.environ))
    settings = [word for setting in (f"data_dir={folder}", *SETTINGS) for word in ("--set", setting)]
    os.execv("/usr/bin/warrend", ["/usr/bin/warrend", *settings, *options])
