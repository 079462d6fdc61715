"""The staircase of tests: builds, runs each rung with ctest or its own runner, prints one summary."""

import argparse
import collections
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

import lint

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUILDS = {
    "": (ROOT / "build", []),
    "asan": (ROOT / "build" / "asan", ["-DWARREN_SANITIZE=address,undefined"]),
    "fuzz": (ROOT / "build" / "fuzz", ["-DWARREN_FUZZ=ON", "-DCMAKE_C_COMPILER=clang"]),
}
# Rung: the build it runs in. Unit tests and the wire scripts, with all their malformed frames, run under the sanitizers.
RUNGS = {"lint": "asan", "unit": "asan", "wire": "asan", "sim": "", "fuzz": "fuzz", "system": ""}
PATIENT = 19           # niceness of what runs while system tests wait for elections and timers
TEST_TIMEOUT = 900     # of one test of ctest's: it ends what hangs, and must not judge how busy the machine is
SANITIZER_OPTIONS = {"ASAN_OPTIONS": "detect_leaks=1:abort_on_error=0", "UBSAN_OPTIONS": "print_stacktrace=1"}

# What `tests/run quick` runs of each suite: options of ctest, or prefixes of system tests.
QUICK = {
    "unit": ["-E", "machine_property|cluster/layout|sys/tls|log/model"],
    "wire": [],
    "sim": ["-R", "^sim/(swarm|links)-short$"],
    "system": ["amqp_tools", "failover.confirmed", "failover.stream", "dead_letters", "exactly_once.producer", "streams.read_again",
               "links.dynamic_shovel", "http.objects", "ctl.queues", "releases.kept_folders_with", "manual.pages", "manual.readme"],
}

# Lists of names; a skipped one says why. `unfinished`: there was no time for them.
Outcome = collections.namedtuple("Outcome", "passed failed skipped unfinished")
FUZZERS = [path.stem for path in (ROOT / "tests/fuzz").glob("fuzz_*.c")]
# A line of ctest: " 9/18 Test #32: unit/node/sites/links/client/uri ...   Passed    0.82 sec"
CTEST_LINE = re.compile(r"^ *\d+/\d+ Test +#\d+: (\S+) \.+ *(\**\w[\w ]*)")

DESCRIPTION = """\
Builds Warren, runs its test suites and prints one summary.

  tests/run                 all suites: about 45 minutes on two idle cores
  tests/run quick           most unit tests, all wire tests, and a few simulations and system tests:
                            under three minutes on a built tree
  tests/run unit wire       only the named suites
  tests/run --no-setup      do not install missing packages
  .ci/run                   what continuous integration runs: all suites, without prompts

To run a single test after it has been built:

  ctest --test-dir build/asan -R unit/node/queue/machine/page --output-on-failure
  tests/wire/run -v 313                       one AMQP conversation, with every frame shown
  tests/system/run failover.consumer          the system tests whose names start with this prefix

Suites:

  lint     clang-tidy, flake8, mypy, shellcheck and eslint, on all files that are not in tests/lint/older_files.txt
  unit     each module alone (cmocka), under the address and undefined behaviour sanitizers
  wire     AMQP conversations, frame by frame, against one node under the sanitizers (tests/wire/run --help)
  sim      whole clusters in one thread, with simulated time, disks and network
  fuzz     every decoder for a short time, with libFuzzer, or with seeded mutations if clang is missing
  system   real processes and client libraries behind HAProxy (tests/system/run --help)

The system tests mostly wait, so all other suites except lint run in parallel with them. A test that fails is not retried.

These take longer or need more, and have their own commands: tests/differential/run (compares Warren with RabbitMQ),
tests/clients/run (clients in other languages), tests/links/run (shovels and federation under faults), tests/sim/soak
(long simulations), tests/bench/run (benchmarks) and tests/fuzz/run (long fuzzing).
"""


def targets_of(build):
    """What the rungs of a build need: unit tests, for one, run under the sanitizers only."""
    if build == "fuzz":
        return FUZZERS
    if build == "asan":
        return ["warrend", "unit", *([] if clang_can_fuzz() else FUZZERS)]
    return ["warrend", "warren-bench", "warren-crowd", "warren-floor", "warren-mqtt-load", "warren-sim", "warren-link-sim",
            "warren-pair-sim"]


class Run:
    def __init__(self, options, quick=False):
        self.options, self.quick = options, quick
        self.outcomes, self.seconds = {}, {}
        self.began = time.monotonic()
        self.built = {}
        self.results = pathlib.Path(tempfile.mkdtemp(prefix="warren-tests-"))
        self.children = set()
        self.beside = False     # the system tests run, and all else is patient
        self.starting = False   # the main thread starts a command: who ends the run waits until it is known
        self.ended_by = 0       # a signal

    def say(self, text):
        print(f"\n== [{time.monotonic() - self.began:4.0f} s] {text}", flush=True)

    def call(self, argv, heard=None, patient=None):
        """Runs a command in a process group of its own and returns its exit code.
        `heard` gets each line that it prints. A patient one takes the processor that
        others leave, and its text is printed when it has ended."""
        patient = self.beside if patient is None else patient
        child, reader, kept = None, None, [] if patient else None
        is_main = threading.current_thread() is threading.main_thread()
        try:
            if is_main:
                self.starting = True
            child = subprocess.Popen(argv, cwd=ROOT, stdin=subprocess.DEVNULL, start_new_session=True, text=True,
                                     stdout=subprocess.PIPE if heard or patient else None,
                                     stderr=subprocess.STDOUT if patient else None, errors="replace",
                                     env={**SANITIZER_OPTIONS, **os.environ})
            self.children.add(child)
            if is_main:
                self.starting = False
                self.end_if_told()
            if patient:
                make_patient(child)
            if child.stdout:
                reader = threading.Thread(target=pass_on, args=(child.stdout, heard, kept))
                reader.start()
            return child.wait()
        except BaseException:
            if child:
                end_group(child)
            raise
        finally:
            if is_main:
                self.starting = False
            self.children.discard(child)
            if reader and reader.ident:
                reader.join()
            if kept:
                print("".join(kept), end="", flush=True)

    def end_if_told(self) -> None:
        if self.ended_by and not self.starting:
            sys.exit(128 + self.ended_by)

    def configure(self, name):
        """The exit code of CMake; 0 at once when it has done it before."""
        directory, arguments = BUILDS[name]
        if (directory / "CMakeCache.txt").exists():
            return 0
        return self.call(["cmake", "-S", ".", "-B", str(directory), "-G", "Ninja", *arguments])

    def build(self, name):
        """Configures and builds once; True when everything was built. Goes on after an error, so that one broken room does
        not hide the tests of the others."""
        if name not in self.built:
            directory = BUILDS[name][0]
            self.say(f"building {directory.relative_to(ROOT)}")
            code = self.configure(name)
            if code == 0:
                keep_going = ["-k", "0"] if (directory / "build.ninja").exists() else ["-k"]
                targets = targets_of(name)
                code = self.call(["cmake", "--build", str(directory), "-j", str(self.options.jobs), "--target", *targets,
                                  "--", *keep_going])
            self.built[name] = code == 0
        return self.built[name]

    def rungs(self, names):
        """Runs all; the system tests mostly wait, so that the others have their time beside them."""
        self.outcomes = {name: Outcome([], [], [], []) for name in names}
        first = [name for name in names if name == "lint" or "system" not in names]
        for name in first:
            self.rung(name)
        if "system" not in names:
            return
        self.build(RUNGS["system"])
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            system = pool.submit(self.rung, "system")
            self.beside = True
            try:
                for name in names:
                    if name != "system" and name not in first:
                        self.rung(name)
                system.result()
            except BaseException:
                while not system.done():    # it may be about to start the next command
                    for child in list(self.children):
                        end_group(child)
                    concurrent.futures.wait([system], 0.1)
                raise

    def rung(self, name):
        outcome, began = self.outcomes[name], time.monotonic()
        build = RUNGS[name]
        if build == "fuzz" and not clang_can_fuzz():
            build = "asan"
        if name == "lint":
            self.lint(BUILDS[build][0], outcome)
        else:
            if not self.build(build):
                outcome.failed.append(f"build for {name}")
            self.say(f"{name}")
            if name == "system":
                self.system(outcome)
            else:
                self.ctest(BUILDS[build][0], name, outcome)
        self.seconds[name] = time.monotonic() - began

    def lint(self, directory, outcome):
        """Needs no build, only what CMake writes down of how each file is compiled."""
        self.say("lint")
        if self.configure("asan"):
            outcome.failed.append("cmake for lint")
        for finding in lint.lint(directory):
            print(f"{'failed' if finding.text else 'passed'}  {finding.linter}\n{finding.text}".rstrip(), flush=True)
            (outcome.failed if finding.text else outcome.passed).append(finding.linter)

    def ctest(self, directory, name, outcome):
        """Reads the outcome of each test when it is told, so that nothing is lost when the time is over."""
        def heard(line):
            found = CTEST_LINE.match(line)
            if found:
                test, said = found.groups()
                kind = "passed" if said.startswith("Passed") else "skipped" if "Skipped" in said or "Disabled" in said else "failed"
                getattr(outcome, kind).append(test)

        selection = QUICK[name] if self.quick else []
        registered = tests_of(directory, name, selection)
        if not registered:
            outcome.skipped.append(f"{name}: no tests registered")
            return
        self.call(["ctest", "--test-dir", str(directory), "-L", f"^{name}$", *selection, "-j", str(self.options.jobs),
                   "--timeout", str(TEST_TIMEOUT), "--output-on-failure"], heard,
                  patient=self.beside and name != "wire")   # its scripts have a node that must answer in time
        told = {test for tests in outcome for test in tests}
        outcome.unfinished.extend(test for test in registered if test not in told)

    def system(self, outcome):
        result = self.results / "system.result"
        self.call(["tests/system/run", "--result", str(result),
                   *(QUICK["system"] if self.quick else [])], patient=False)
        try:
            read_system_result(result, outcome)
        except (OSError, ValueError) as error:
            outcome.failed.append(f"system: no result ({error})")

    def summary(self):
        print("\n== summary")
        for name, outcome in self.outcomes.items():
            print(f"{name:<8}{len(outcome.passed):>5} passed {len(outcome.failed):>5} failed "
                  f"{len(outcome.skipped):>5} skipped {self.seconds.get(name, 0):>6.0f} s" +
                  (f" {len(outcome.unfinished):>5} not run" if outcome.unfinished else ""))
        for name, outcome in self.outcomes.items():
            for test in outcome.skipped:
                print(f"skipped: {test}")
        for name, outcome in self.outcomes.items():
            for test in outcome.failed:
                print(f"FAILED:  {test}")
        late = [test for outcome in self.outcomes.values() for test in outcome.unfinished]
        for test in late:
            print(f"not run: {test}")
        counts = [sum(len(getattr(outcome, kind)) for outcome in self.outcomes.values())
                  for kind in ("passed", "failed", "skipped")]
        print(f"{time.monotonic() - self.began:.0f} seconds")
        print(f"{counts[0]} passed, {counts[1]} failed, {counts[2]} skipped", flush=True)
        return 1 if counts[1] or late or not counts[0] else 0


def end_group(child):
    """Ends a command and what it started; runners get the time to stop their nodes."""
    for number, patience in ((signal.SIGTERM, 20), (signal.SIGKILL, 5)):
        try:
            os.killpg(child.pid, number)
            child.wait(patience)
        except (ProcessLookupError, subprocess.TimeoutExpired):
            pass


def make_patient(child):
    """Others go first: by niceness, and by that of its session, which Linux counts between sessions."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PGRP, child.pid, PATIENT)
        pathlib.Path(f"/proc/{child.pid}/autogroup").write_text(str(PATIENT))


@functools.cache
def clang_can_fuzz():
    if not shutil.which("clang"):
        return False
    with tempfile.TemporaryDirectory() as directory:
        source = pathlib.Path(directory) / "probe.c"
        source.write_text("int LLVMFuzzerTestOneInput(const char *d, unsigned long n) { return d == 0 && n; }\n")
        return subprocess.run(["clang", "-fsanitize=fuzzer,address", "-o", f"{directory}/probe", str(source)],
                              capture_output=True, check=False).returncode == 0


def pass_on(stream, heard, kept):
    """Prints what a command prints, or keeps it, and tells it line by line."""
    for line in stream:
        if kept is None:
            print(line, end="", flush=True)
        else:
            kept.append(line)
        if heard:
            heard(line)


def tests_of(directory, label, selection):
    """The names that ctest knows under this label."""
    shown = subprocess.run(["ctest", "--test-dir", str(directory), "-L", f"^{label}$", *selection, "--show-only=json-v1"],
                           capture_output=True, text=True, check=False)
    return [test["name"] for test in json.loads(shown.stdout)["tests"]] if shown.returncode == 0 else []


def read_system_result(path, outcome):
    result = json.loads(path.read_text())
    for kind in Outcome._fields:
        getattr(outcome, kind).extend(result[kind])


def end_on_signals(run: Run) -> None:
    """Who ends this run, or closes its terminal, ends all that it has started."""
    def end(number: int, _: object) -> None:
        run.ended_by = number
        run.end_if_told()

    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, end)


def main():
    parser = argparse.ArgumentParser(prog="tests/run", description=DESCRIPTION,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rungs", nargs="*", metavar="SUITE", help=", ".join(RUNGS) + "; or quick")
    parser.add_argument("--no-setup", action="store_true", help="install nothing")
    parser.add_argument("--jobs", type=int, default=(os.cpu_count() or 1) + 1, help="number of parallel jobs (default %(default)s)")
    options = parser.parse_args()
    quick = options.rungs == ["quick"]
    names = list(QUICK) if quick else options.rungs or list(RUNGS)
    for name in names:
        if name not in RUNGS:
            parser.error(f"unknown test suite '{name}'; choose from {', '.join(RUNGS)}, or use 'quick' alone")
    run = Run(options, quick)
    end_on_signals(run)
    try:
        run.rungs(names)
        return run.summary()
    finally:
        shutil.rmtree(run.results, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())
