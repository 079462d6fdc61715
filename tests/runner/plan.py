"""What each suite builds and runs in the default, extended, all, quick and long runs."""

import dataclasses
import pathlib
import sys

from .commands import ROOT

RESULTS = ROOT / "build" / "test-results"
# The build directory of each CMake preset.
DIRECTORIES = {"quick": "build", "asan": "build/asan", "tsan": "build/tsan", "fuzz": "build/fuzz", "release": "build/release"}
TEST_TIMEOUT_SECONDS = 3600     # It ends a test that hangs. One in the background can get little CPU time until the system tests end.
LONG_TEST_TIMEOUT_SECONDS = 3 * 3600
OUTPUT_BYTES = 10_000_000       # ctest must keep a test's whole output, which names the skipped cases.
PROGRAMS = ("warrend", "load-generators")
PLANTED_FAULTS = "^sim/finds-"  # These test the simulator's checks.
MORE_SEEDS = "^sim/.*-extended$"
# The first tests huge pages, which QEMU does not give. The others would take as long as the rest, and the emulated swarm runs their code.
NOT_EMULATED = ("^unit/(base/mem|replication/cluster/layout|"
                "node/queue/machine/(fair|failed_checkpoint|recorded|relocation|paged_keys|groups|packing|dedup|page_span))$")
LONG_SYSTEM_PARTS = 4           # An interrupted long run repeats only the part that it was in.

QUICK_SYSTEM_TESTS = ["amqp_tools", "failover.confirmed", "failover.stream", "dead_letters", "exactly_once.producer", "streams.read_again",
                      "links.dynamic_shovel", "http.objects", "ctl.queues", "releases.kept_folders_with", "manual.pages", "manual.readme"]
# These cross the boundaries between threads in every protocol and service, and do not assume a single shard.
TSAN_SYSTEM_TESTS = ["shards.one_client", "shards.restart", "shards.everyday", "shards.connections", "failover.consumer_keeps",
                     "failover.stream", "failover.topology", "membership.drain_and", "catch_up.segments", "tls.everyday",
                     "tls.certificates", "tls.links", "amqp10.failover", "mqtt.sessions", "stomp.messaging", "kafka_groups.offsets",
                     "stream_protocol.leaders_die", "http.objects", "http.connections", "prometheus.every_object", "audit.trail",
                     "ctl_runtime.limits", "ctl_runtime.log_lines", "ctl_runtime.stop_app", "auth_http.rights", "ldap.queries",
                     "oauth2.decisions", "links.dynamic_shovel", "scrub.follower", "backup.only_what", "standby.switchover_and"]


@dataclasses.dataclass
class Step:
    name: str                   # the suite, optionally followed by "-" and a part of it
    preset: str
    targets: tuple[str, ...]    # If there are none, the build is only configured.
    command: list[str]
    has_junit: bool = True      # Otherwise the command is one test.
    needs: tuple[str, ...] = ()     # the earlier steps that build what this one tests
    skip_reason: str = ""       # If there is one, the exit code EX_UNAVAILABLE means that the step was skipped.
    runs_alone: bool = False    # Its result depends on elapsed time, so it runs after the other steps.

    @property
    def suite(self) -> str:
        return self.name.partition("-")[0]


def junit_path(name: str) -> pathlib.Path:
    return RESULTS / f"{name}.xml"


def timings_path(mode: str) -> pathlib.Path:
    return RESULTS / f"timings-{mode}.json"


def select(steps: list[Step], names: list[str]) -> list[Step]:
    """Returns the steps that have one of these names or belong to such a suite, and the steps that they need."""
    wanted = {name for step in steps if step.suite in names or step.name in names for name in (step.name, *step.needs)}
    return [step for step in steps if step.name in wanted]


def steps_of(mode: str, jobs: int) -> list[Step]:
    """Returns the steps of the mode "default", "extended", "all", "quick" or "long", in the order in which they start."""
    def ctest_command(name: str, directory: str, *options: str) -> list[str]:
        timeout = LONG_TEST_TIMEOUT_SECONDS if mode == "long" else TEST_TIMEOUT_SECONDS
        return ["ctest", "--test-dir", directory, *options, "-j", str(jobs), "--output-on-failure", "--timeout", str(timeout),
                "--test-output-size-passed", str(OUTPUT_BYTES), "--output-junit", str(junit_path(name))]

    def ctest(name: str, preset: str, target: str, *options: str) -> Step:
        return Step(name, preset, (target,), ctest_command(name, DIRECTORIES[preset], "-L", f"^{name}$", *options))

    def arm64(part: str, *options: str) -> Step:
        return Step(f"arm64-{part}", "quick", (), ctest_command(f"arm64-{part}", "build/arm64", "--no-tests=error", *options),
                    needs=("arm64-build",))

    def lint(*options: str) -> Step:
        return Step("lint", "asan", (), ["env", "--chdir=tests", sys.executable, "-m", "runner.lint", "--build", DIRECTORIES["asan"],
                                         "--jobs", str(jobs), "--junit", str(junit_path("lint")), *options])

    def system(name: str, preset: str, *options: str, needs: tuple[str, ...] = ()) -> Step:
        return Step(name, preset, PROGRAMS, ["tests/system/run", "--binary", str(ROOT / DIRECTORIES[preset] / "warrend"),
                                             "--junitxml", str(junit_path(name)), *options], needs=needs)

    def alone(step: Step) -> Step:
        return dataclasses.replace(step, runs_alone=True)

    def long_system(name: str, markers: str) -> list[Step]:
        return [system(f"{name}-{part}", "release", "--long", "-m", markers, f"--part={part}/{LONG_SYSTEM_PARTS}",
                       needs=("arm64-build", "system-release"))
                for part in range(1, LONG_SYSTEM_PARTS + 1)]

    def shared_system(name: str, *options: str) -> Step:
        return system(name, "quick", "-m", "not alone", *options, needs=("system-old-releases",))

    wire = alone(ctest("wire", "asan", "warrend"))
    first_stage = [
        ctest("sim", "quick", "simulators", "-E", f"{PLANTED_FAULTS}|{MORE_SEEDS}"),
        ctest("unit", "asan", "unit"),
        ctest("unit-unsanitized", "quick", "unit_base_mem", "-C", "unsanitized"),
        wire,
    ]
    second_stage = [
        lint(),
        Step("sim-planted", "quick", ("simulators",), ctest_command("sim-planted", DIRECTORIES["quick"], "-R", PLANTED_FAULTS)),
        Step("sim-extended", "quick", ("simulators",), ctest_command("sim-extended", DIRECTORIES["quick"], "-R", MORE_SEEDS)),
        ctest("fuzz", "asan", "fuzzers"),
        # Otherwise the first test that needs a release would build it within its own time limit.
        Step("system-old-releases", "quick", (), [sys.executable, "tests/releases/last_release.py"], has_junit=False),
        Step("system-tests-of-1.2", "quick", PROGRAMS, ["tests/releases/old_tests.py", f"--junitxml={junit_path('system-tests-of-1.2')}"],
             needs=("system-old-releases",)),
        alone(system("system-alone", "quick", "-m", "alone", "--jobs=1")),
    ]
    return {
        "default": [*first_stage, system("system", "quick", "--stage=first")],
        "extended": [*second_stage, shared_system("system-extended", "--stage=extended")],
        "all": [*second_stage, *first_stage, shared_system("system")],
        "quick": [
            ctest("unit", "asan", "unit", "-E", "machine_property|cluster/layout|sys/tls|log/model"),
            wire,
            ctest("sim", "quick", "simulators", "-R", "^sim/(swarm|links)$"),
            system("system-quick", "quick", *QUICK_SYSTEM_TESTS),
        ],
        "long": [
            lint("--deep"),
            Step("reverts", "quick", (), ["tests/sim/reverts"], has_junit=False),
            ctest("unit-long", "asan", "unit", "-C", "long"),
            ctest("sim-long", "quick", "simulators", "-C", "long"),
            alone(ctest("fuzz", "fuzz", "fuzzers")),
            alone(Step("instructions", "release", ("warrend",),
                       ["tests/bench/instructions", "--check", "--binary", "build/release/warrend"], has_junit=False)),
            alone(Step("tsan", "tsan", ("warrend",), ["env", "WARREN_SHARDS=3", *system("tsan", "tsan", *TSAN_SYSTEM_TESTS).command])),
            Step("arm64-build", "quick", (), ["tests/system/arm64.py"], has_junit=False),
            arm64("unit", "-L", "^unit$", "-E", NOT_EMULATED),
            arm64("sim", "-C", "emulated", "-L", "^sim-emulated$"),
            Step("system-release", "release", (), ["ha/release", "--allow-changes", "--jobs", str(jobs)], has_junit=False),
            *long_system("system-long", "not (alone or timed)"),
            *map(alone, long_system("system-alone", "alone or timed")),
            alone(Step("kubernetes", "release", ("warrend",), ["tests/kubernetes/run", "--binary", "build/release/warrend"],
                       has_junit=False, skip_reason="it needs root, and micromamba to install Kubernetes")),
        ],
    }[mode]
