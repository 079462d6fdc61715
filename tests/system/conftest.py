"""Options, test order, isolation and fixtures of the system tests. README.md describes them."""

import contextlib
import gc
import inspect
import os
import pathlib
import signal
import sys
import tempfile
import threading

import pytest

HERE = pathlib.Path(__file__).resolve().parent
pytest.register_assert_rewrite(*(path.stem for path in HERE.glob("*.py") if not path.stem.startswith(("test_", "conftest"))))

import admission
import cloud_environment
import costs
import isolation
import kit
import line_coverage
import cores
from processes import descendants, start_time

COSTS = costs.read()
COSTLY = costs.over_budget(COSTS)
UNMEASURED_CORES = {"heavy": 1.0, "extended": 0.5, "long": 0.5}     # by marker, for a test that is not in the table
USUAL_CORES = 0.2
WATCH_SHARE = 0.05      # A test watches the load for this share of its CPU time before it starts, so costly tests do not start together.
CPU_AT_START = pytest.StashKey[float]()


def parse_part(text):
    part, count = map(int, text.split("/"))
    if not 1 <= part <= count:
        raise ValueError(text)
    return part, count


def pytest_addoption(parser):
    group = parser.getgroup("warren")
    group.addoption("--binary", type=pathlib.Path, default=kit.binary(), help="the warrend to test")
    group.addoption("--long", action="store_true", help="run the long tests instead of the others")
    group.addoption("--stage", choices=("first", "extended"), help="run only the tests of this stage")
    group.addoption("--part", type=parse_part, default=(1, 1), metavar="K/N", help="divide the tests into N parts, and run part K")
    group.addoption("--prefix", action="append", default=[], help="run the tests whose name, AREA.NAME, starts with this")
    group.addoption("--list", action="store_true", help="print the names and titles of the tests")


def interrupt_once(*_):
    """A second signal must not cut the clean-up short."""
    for number in isolation.STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt()


def pytest_configure(config):
    if threading.current_thread() is threading.main_thread():   # xdist sometimes runs a worker in another thread.
        for number in isolation.STOP_SIGNALS:
            signal.signal(number, interrupt_once)
    if hasattr(config, "workerinput"):
        isolation.prctl(isolation.PR_SET_PDEATHSIG, signal.SIGTERM)
        return      # A worker inherits the environment.
    isolation.prctl(isolation.PR_SET_CHILD_SUBREAPER, 1)
    binary = config.option.binary.resolve()
    if not (binary.exists() or config.option.list or config.option.collectonly or config.option.help):
        raise pytest.UsageError(f"{binary} is not built: cmake --build build --target warrend")
    shared = tempfile.TemporaryDirectory(prefix="warren-system-")
    config.add_cleanup(shared.cleanup)
    # Tests start Python tools by the thousand, so those use this interpreter instead of a version manager's slow wrapper.
    pathlib.Path(shared.name, "python3").symlink_to(sys.executable)
    os.chmod(shared.name, 0o755)
    os.environ.update(WARREN_BINARY=str(binary), SYSTEM_TEST_LOCKS=shared.name, PYTHONUNBUFFERED="1",
                      PATH=f"{shared.name}:{os.environ['PATH']}")
    os.environ[kit.TIMED_VARIABLE] = "yes" if config.option.long else ""
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    cloud_environment.isolate()


def pytest_keyboard_interrupt():
    """Interrupts the workers and waits for their clean-up. xdist would let their tests continue, and then kill the workers."""
    def signal_children():
        """The processes of a worker that has died become children too."""
        for pid in pathlib.Path(f"/proc/self/task/{os.getpid()}/children").read_text().split():
            os.kill(int(pid), signal.SIGTERM)
        # Only the workers share this session. They stay until xdist closes them.
        return all(os.getsid(pid) == os.getsid(0) for pid in descendants(os.getpid()) if start_time(pid))

    kit.wait_for("the tests have stopped", signal_children)


# Selection and order

def name_of(item):
    return f"{item.path.stem.removeprefix('test_')}.{item.name.removeprefix('test_')}"


def is_marked(item, marker):
    return item.get_closest_marker(marker) is not None


def limit_of(item):
    return item.get_closest_marker("limit", pytest.mark.limit(kit.LIMIT)).args[0]


def stage_of(item):
    return "extended" if name_of(item) in COSTLY or any(is_marked(item, marker) for marker in ("extended", "heavy", "alone")) else "first"


def cores_of(item):
    """Returns how many cores the test keeps busy on average."""
    if is_marked(item, "alone"):
        return cores.available()
    estimate = max((demand for marker, demand in UNMEASURED_CORES.items() if is_marked(item, marker)), default=USUAL_CORES)
    return (COSTS[name_of(item)].cores if name_of(item) in COSTS else estimate) * (kit.SANITIZER_SLOWNESS if kit.is_sanitized() else 1)


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """Every worker imports all tests. Searching these objects for garbage would only cost time."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def pytest_ignore_collect(collection_path, config):
    """Saves the time to import the files in which no prefix can match."""
    area = f"{collection_path.stem.removeprefix('test_')}."
    if config.option.prefix and not any(area.startswith(prefix) or prefix.startswith(area) for prefix in config.option.prefix):
        return True
    return None


def in_running_order(items):
    """Slow tests go first, and those that run alone go last. Heavy ones are spread out, so that few wait for another."""
    items = sorted(items, key=lambda item: COSTS[name_of(item)].seconds if name_of(item) in COSTS else limit_of(item), reverse=True)
    position = {}
    for heavy, share in ((True, 0.8), (False, 1.0)):
        group = [item for item in items if is_marked(item, "heavy") == heavy]
        position.update({item: share * at / len(group) for at, item in enumerate(group)})
    return sorted(items, key=lambda item: (is_marked(item, "alone"), position[item]))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    for item in items:
        if config.option.long and is_marked(item, "timed"):
            item.add_marker("long")
            item.add_marker("alone")
    selected = set()
    for prefix in config.option.prefix or [""]:
        named = [item for item in items if name_of(item).startswith(prefix)]
        # What matches only long tests, or only others, selects them with or without --long.
        selected.update([item for item in named if config.option.lf or is_marked(item, "long") == config.option.long] or named)
    selected = {item for item in selected if config.option.stage in (None, stage_of(item))}
    part, count = config.option.part
    selected = set(sorted(selected, key=name_of)[(part - 1) * len(selected) // count:part * len(selected) // count])
    config.hook.pytest_deselected(items=[item for item in items if item not in selected])
    items[:] = in_running_order([item for item in items if item in selected])


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    if not session.config.option.list:
        return None
    for item in sorted(session.items, key=lambda item: item.location[:2]):
        print(f"{name_of(item):<51}", (inspect.getdoc(item.function) or "").partition("\n")[0])
    return True


# Running a test

def cpu_seconds():
    """Includes the descendants that have exited, and so the nodes of fixtures."""
    return sum(os.times()[:4])


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    locks = pathlib.Path(os.environ["SYSTEM_TEST_LOCKS"])
    watch_seconds = WATCH_SHARE * COSTS[name_of(item)].cpu_seconds if name_of(item) in COSTS else 0
    with (admission.admitted(locks / "heavy", 1, 1) if is_marked(item, "heavy") else contextlib.nullcontext(),
          admission.admitted(locks / "cores", cores_of(item), cores.available(), lambda: admission.is_overloaded(watch_seconds))):
        line_coverage.begin_test(name_of(item))
        item.stash[CPU_AT_START] = cpu_seconds()
        yield


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_teardown(item):
    yield
    item.user_properties.append(("cpu_seconds", round(cpu_seconds() - item.stash[CPU_AT_START], 2)))


def pytest_pyfunc_call(pyfuncitem):
    """Fixtures run in pytest's process, and the test function runs in a fork of it."""
    item = pyfuncitem
    arguments = {name: item.funcargs[name] for name in inspect.signature(item.obj).parameters if name in item.funcargs}
    result = isolation.run(lambda: item.obj(**arguments), kit.seconds(limit_of(item)))
    if result.outcome == "skipped":
        raise pytest.skip.Exception(result.text, _use_item_location=True)
    if result.outcome == "failed":
        pytest.fail(f"{result.text}\nTo repeat it: tests/system/run {name_of(item)}", pytrace=False)
    return True


# Fixtures

@pytest.fixture
def cluster():
    """A running cluster of three nodes with the default settings. A node's failed CHECK or sanitizer report fails the test."""
    with kit.cluster() as running:
        yield running
        kit.print_logs(running)     # pytest shows them if the test has failed.


@pytest.fixture
def node():
    """The same for a single node."""
    with kit.cluster(nodes=1) as running:
        yield running.nodes[0]
        kit.print_logs(running)
