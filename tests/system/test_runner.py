"""tests/run: nothing passes by accident, and nothing is left running after an interruption."""

import multiprocessing
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import types

import pytest

import admission
import costs
import kit
import cores
from processes import start_time

RUNNER = pathlib.Path(__file__).resolve().parent.parent / "runner"
sys.path.append(str(RUNNER.parent))
from runner import lint, lint_cache, plan, report, results, resume, skips, stages
from soaking import trends

# The signal comes at the worst moment: the second command has started, but the runner has not recorded it yet.
INTERRUPTED = """
import os, signal, subprocess, time
import commands

class Interrupting(subprocess.Popen):
    count = 0
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        print(self.pid, flush=True)
        Interrupting.count += 1
        if Interrupting.count == 2:
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(0.5)

subprocess.Popen = Interrupting
runner = commands.Commands()
job = lambda: [runner.run(["sleep", "600"]) for _ in range(2)]
runner.in_parallel(job, job)
"""


def test_a_signal_stops_all_commands():
    """A signal stops the running commands, including one that is just starting, and no further command starts"""
    done = subprocess.run([sys.executable, "-c", INTERRUPTED], cwd=RUNNER, stdout=subprocess.PIPE, check=False)
    assert done.returncode == 128 + signal.SIGTERM
    assert [bool(start_time(int(pid))) for pid in done.stdout.split()] == [False, False]


def outcomes_of(command, junit):
    return {test.name: test.outcome for test in stages.Run([], 1).run_stage("stage", [command], False, junit).tests}


def test_results_of_ctest(tmp_path):
    """A crash and a missing program are failures, and cases that a passing program has skipped are reported"""
    (tmp_path / "CTestTestfile.cmake").write_text(f"""
        add_test(crash {RUNNER}/timed sh -c "kill -KILL $$")
        add_test(missing {tmp_path}/missing)
        add_test(unit {RUNNER}/timed echo "[  SKIPPED ] a_case")
        add_test(wire {RUNNER}/timed echo "skipped 101-script     3 ms  no API")""")
    junit = tmp_path / "stage.xml"
    assert outcomes_of(["ctest", "--test-dir", str(tmp_path), "--output-junit", str(junit)], junit) == {
        "crash": "failed", "missing": "failed", "unit": "passed", "unit.a_case": "skipped", "wire": "passed", "wire.101-script": "skipped"}


def test_incomplete_stages_fail(tmp_path):
    """A stage fails if it exits with an error, leaves only an earlier run's results, or runs no test"""
    prepared, junit = tmp_path / "prepared.xml", tmp_path / "stage.xml"
    results.write_junit(prepared, [results.Test("one", "passed")])
    assert outcomes_of(["sh", "-c", f"cp {prepared} {junit}; exit 3"], junit) == {"one": "passed", "stage": "failed"}
    assert outcomes_of(["true"], junit) == {"stage": "failed"}
    results.write_junit(prepared, [])
    assert outcomes_of(["cp", str(prepared), str(junit)], junit) == {"stage": "failed"}


def test_skips(tmp_path):
    """In continuous integration, a skip fails the run unless it is listed with a reason"""
    def passes(listed, in_ci):
        (tmp_path / "list").write_text(listed)
        tests = [results.Test("one", "passed"), results.Test("two", "skipped", "no tool")]
        skips.judge(tests, skips.read_allowed(tmp_path / "list"), in_ci)
        return report.print_summary([results.Stage("stage", 1, 1, tests)], 1)

    assert passes("", in_ci=False)
    assert not passes("one  A reason.", in_ci=True)
    assert passes("two  A reason.", in_ci=True)
    with pytest.raises(ValueError):
        passes("two", in_ci=True)


def test_lint_cache_keys(tmp_path):
    """Clones share a key, which changes with the settings and with a header that is included indirectly"""
    def key(clone, flags=""):
        cache = lint_cache.Cache(tmp_path / clone, tmp_path / "cache")
        return cache.key(f"-I{tmp_path / clone} {flags}", cache.with_headers("m/a.c"))

    (tmp_path / "one/m").mkdir(parents=True)
    for name, text in {"a.c": '#include <stdio.h>\n#include "m/a.h"', "a.h": '#include "b.h"', "b.h": '#include "a.h"'}.items():
        (tmp_path / "one/m" / name).write_text(text)
    shutil.copytree(tmp_path / "one", tmp_path / "two")
    assert key("one") == key("two") != key("two", "-DX")
    (tmp_path / "two/m/b.h").write_text("int b;")
    assert key("one") != key("two")


def test_lint_cache_keeps_only_passes(tmp_path):
    """A linter runs again after a finding, but not after a pass"""
    cache = lint_cache.Cache(lint.ROOT, tmp_path / "cache")
    for code, outcome in 2 * [(0, "passed"), (1, "failed")]:
        check = lint.Check("linter", ["bash", "-c", f"echo {code} >>{tmp_path}/calls; exit {code}"], ["README.md"])
        assert lint.run_check(check, cache).outcome == outcome
    assert (tmp_path / "calls").read_text().split() == ["0", "1", "1"]


def test_only_changed_files_are_linted_again(tmp_path):
    """A linter that judges each file alone gets those that have not passed with their present content"""
    cache, files = lint_cache.Cache(lint.ROOT, tmp_path / "cache"), [tmp_path / "a", tmp_path / "b"]
    command = ["bash", "-c", f'cat "$@" >>{tmp_path}/seen; ! grep -q bad "$@"', "linter"]
    files[0].write_text("same ")
    for text, outcome in ("good ", "passed"), ("bad ", "failed"), ("bad ", "failed"), ("good ", "passed"):
        files[1].write_text(text)
        assert lint.run_check(lint.Check("linter", command, list(map(str, files)), by_file=True), cache).outcome == outcome
    assert (tmp_path / "seen").read_text() == "same good bad bad "


def test_selecting_suites_and_steps():
    def selected(*names):
        return [step.name for step in plan.select(plan.steps_of("long", 1), list(names))]

    assert selected("arm64") == ["arm64-build", "arm64-unit", "arm64-sim"]
    assert selected("system-long-4", "tsan") == ["tsan", "arm64-build", "system-release", "system-long-4"]
    assert selected("system-long") == []


def test_a_long_run_continues(tmp_path):
    """A second run repeats only the stage that has failed, and still reports both"""
    steps = [plan.Step(name, "quick", (), ["sh", "-c", f"echo {name} >>{tmp_path}/ran; {name}"], has_junit=False)
             for name in ("true", "false")]
    for _ in range(2):
        run = stages.Run(steps, 1, resume.Record(tmp_path / "record"))
        run.built.add("quick")
        run.run_steps(steps, background=True)
        assert [test.outcome for stage in run.stages for test in stage.tests] == ["passed", "failed"]
    assert (tmp_path / "ran").read_text().split() == ["true", "false", "false"]


def recorded_after(record, *steps):
    """Runs the steps, and returns the names of those that count as passed."""
    run = stages.Run(list(steps), 1, record)
    run.built.add("quick")
    run.run_steps(run.steps, background=True)
    return [step.name for step in steps if record.find(step.name)]


def shell_step(name, script, **more):
    return plan.Step(name, "quick", (), ["sh", "-c", script], has_junit=False, **more)


def test_record_needs_a_current_build(tmp_path):
    """A pass does not count after a failed build step, and a continued run builds again for the steps that remain"""
    def run(build, test):
        return recorded_after(resume.Record(tmp_path / "record"), shell_step("build", f"echo build >>{tmp_path}/ran; {build}"),
                              shell_step("test", test, needs=("build",)))

    assert run("false", "true") == []
    assert run("true", "false") == ["build"]
    assert run("false", "true") == []
    assert run("true", "true") == run("true", "true") == ["build", "test"]
    assert (tmp_path / "ran").read_text().split() == 4 * ["build"]


def test_record_ends_when_the_tree_changes(tmp_path):
    """No step counts after an edit, even if the edit is undone"""
    edit = tmp_path / "edit"
    steps = shell_step("before", "true"), shell_step("edit", f"touch {edit}"), shell_step("undo", f"rm {edit}"), shell_step("after", "true")
    assert recorded_after(resume.Record(tmp_path / "record", lambda: not edit.exists()), *steps) == ["before"]


def test_record_omits_a_skipped_step(tmp_path):
    """A step that the machine cannot run is reported as skipped, and is tried again by the next run"""
    command = f"exit {os.EX_UNAVAILABLE}"
    stage = stages.Run([], 1).run_stage("step", [["sh", "-c", command]], False, None, "why")
    assert stage.tests == [results.Test("step", "skipped", "why")]
    assert outcomes_of(["sh", "-c", command], None) == {"stage": "failed"}
    assert recorded_after(resume.Record(tmp_path), shell_step("step", command, skip_reason="why")) == []


def test_path_of_an_ordinary_user():
    """Scripts and tests find HAProxy, which Debian installs outside such a user's PATH"""
    subprocess.run([sys.executable, "-c", "import cluster, subprocess; subprocess.run(['haproxy', '-v'], check=True)"],
                   cwd=kit.places.ROOT / "ha/lib", env={"PATH": "/usr/bin:/bin"}, check=True)


def test_findings_during_the_shutdown(tmp_path, monkeypatch):
    """With a sanitizer, what a node reports while it stops fails the test"""
    log = tmp_path / "log"
    made = types.SimpleNamespace(nodes=[types.SimpleNamespace(name="node", process=types.SimpleNamespace(output_file=log))],
                                 stop=lambda: log.write_text("WARNING: ThreadSanitizer: data race"))
    monkeypatch.setattr(kit, "print_logs", lambda _: None)
    monkeypatch.setattr(kit, "is_sanitized", lambda: False)
    with kit.explained(made):
        pass
    monkeypatch.setattr(kit, "is_sanitized", lambda: True)
    with pytest.raises(AssertionError, match="data race"), kit.explained(made):
        pass


def test_parts_hold_every_test_once():
    """The parts of a run together have the same tests as the whole run"""
    def listed(*options):
        return subprocess.check_output([RUNNER.parent / "system/run", "--list", "runner.", *options], text=True).strip().splitlines()

    first, second = listed("--part=1/2"), listed("--part=2/2")
    assert first and second
    assert sorted(first + second) == sorted(listed())


def test_order_of_steps(tmp_path):
    """Needed steps come first, the system tests overlap with the other steps, and a step that runs alone comes last"""
    def meeting(name, other):
        return shell_step(name, f"touch {tmp_path}/{name}; until [ -e {tmp_path}/{other} ]; do sleep 0.05; done; "
                                f"echo overlapping >>{tmp_path}/ran", needs=("needed",))

    run = stages.Run([shell_step("timed", f"echo last >>{tmp_path}/ran", runs_alone=True), meeting("system", "unit"),
                      meeting("unit", "system"), shell_step("needed", f"echo first >>{tmp_path}/ran")], 1)
    run.built.add("quick")
    run.run_all()
    assert (tmp_path / "ran").read_text().split() == ["first", "overlapping", "overlapping", "last"]


def test_one_run_holds_both_stages():
    """Continuous integration has every step of both stages, and only joins their system tests"""
    first, second, joined = ({step.name for step in plan.steps_of(mode, 1)} for mode in ("default", "extended", "all"))
    assert joined == (first | second) - {"system-extended"}


def test_the_budget_goes_to_the_cheapest_tests(tmp_path):
    """The tests that do not fit into the first stage are those with the most CPU time"""
    costs.write({"a.costly": costs.Cost(3, 3), "a.waits[a while]": costs.Cost(1, 60), "b.cheap": costs.Cost(2, 4)}, tmp_path / "table")
    assert costs.over_budget(costs.read(tmp_path / "table"), 4) == {"a.costly"}


def start_worker(folder, demand, is_overloaded=lambda: False):
    """Returns a process that asks for a share of two cores and keeps it, and an event that is set when it has the share."""
    def work():
        with admission.admitted(folder / "slots", demand, 2, is_overloaded):
            running.set()
            signal.pause()

    running = multiprocessing.Event()
    worker = multiprocessing.Process(target=work)
    worker.start()
    return worker, running


def test_admission_during_an_overload(tmp_path):
    """Tests get half of the capacity while the machine is overloaded, and the rest afterwards"""
    is_over = multiprocessing.Event()
    workers = [start_worker(tmp_path, 0.5, lambda: not is_over.is_set()) for _ in range(4)]
    kit.wait_for("two tests run", lambda: sum(running.is_set() for _, running in workers) >= 2)
    assert sum(running.wait(0.2) for _, running in workers) == 2
    is_over.set()
    for _, running in workers:
        assert running.wait(kit.PATIENCE)
    for worker, _ in workers:
        worker.kill()


def test_admission(tmp_path):
    """Tests run together while they fit, a costly one waits for all that it needs, and a killed worker frees its share"""
    fitting = [start_worker(tmp_path, demand) for demand in (1.5, 0.25, 0)]
    assert all(running.wait(kit.PATIENCE) for _, running in fitting)
    costly, running = start_worker(tmp_path, 3)
    for worker, _ in fitting:
        assert not running.wait(0.2)
        worker.kill()
    assert running.wait(kit.PATIENCE)
    costly.kill()


def test_cpu_quotas(tmp_path):
    """The quota of a control group or of its parents counts, with cgroup v1 and v2"""
    for name, text in {"a/cpu.max": "150000 100000", "a/b/cpu.max": "max 100000", "cpu/cpu.cfs_quota_us": "50",
                       "cpu/cpu.cfs_period_us": "100", "cpu/a/cpu.cfs_quota_us": "-1", "cpu/a/cpu.cfs_period_us": "100"}.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert [list(cores.quotas(line, tmp_path)) for line in ("0::/a/b", "1:cpu,cpuacct:/a", "3:cpuset:/a")] == [[1.5], [0.5], []]


def test_frequent_exceptions_fail_a_soak():
    """An exception of the simulator may apply now and then, but not far more often than its table says"""
    for applied, code in (2, 0), (200, 1):
        lines = "".join(f"seed {seed}: 3 nodes{'; exceptions: unrecognisable-copy second-outage' * (seed < applied)}\n"
                        for seed in range(1000))
        assert subprocess.run([RUNNER.parent / "sim/exceptions.py", "swarm"], input=lines, text=True, check=False).returncode == code


def test_an_exception_may_not_apply_always():
    """The check also fails for an exception that is frequent anyway, and for output without results"""
    for lines in "".join(f"seed {seed}: 3 nodes; exceptions: salvage-repeats\n" for seed in range(1000)), "no result\n":
        assert subprocess.run([RUNNER.parent / "sim/exceptions.py", "salvage"], input=lines, text=True, check=False).returncode == 1


@pytest.mark.parametrize("shape, is_leak", [("steady", True), ("warm_up", False), ("step", False), ("noise", False)])
def test_trends_of_the_soak(shape, is_leak):
    """Only growth that continues counts as a leak"""
    value = {"steady": lambda at: at // 5, "warm_up": lambda at: min(at, 25), "step": lambda at: 30 * (at > 70),
             "noise": lambda at: at % 7}[shape]
    medians = trends.thirds([dict.fromkeys(trends.TOLERANCES, 50 + value(at)) for at in range(100)])
    assert trends.is_rising("descriptors", medians["descriptors"]) == is_leak
