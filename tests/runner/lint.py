"""Runs the linters on the files that are not in tests/lint/older_files.txt. A file leaves that list when it is rewritten."""

import argparse
import concurrent.futures
import functools
import hashlib
import json
import pathlib
import shutil
import subprocess
import sys
import time
import typing
from collections.abc import Collection, Iterator

from . import lint_cache
from .commands import ROOT, wait
from .results import Test, write_junit

ESLINT = ROOT / "build/clients/node_modules/.bin/eslint"
ESLINT_CONFIG = "tests/lint/eslint.config.mjs"
PLAYBOOKS = "ha/deploy/ansible"
CHECKS_PER_PROGRESS_LINE = 20
DEEP_ANALYSIS = [f"--extra-arg={word}" for word in ("-Xclang", "-analyzer-config", "-Xclang", "max-nodes=20000")]
CONFIG_NAMES = (".clang-tidy", ".flake8", "setup.cfg", "tox.ini", "mypy.ini", "pyproject.toml", ".shellcheckrc", ".ansible-lint")


class Check(typing.NamedTuple):
    name: str
    command: list[str]
    inputs: Collection[str]     # every source file that the linter may read
    settings: str = ""          # whatever else the result depends on
    by_file: bool = False       # Each input is judged alone. Those that have not passed before are appended to the command.


@functools.cache
def output_of(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout


@functools.cache
def project_files() -> list[str]:
    return [name for name in output_of("git", "ls-files").splitlines() if (ROOT / name).is_file()]


@functools.cache
def config_files() -> list[str]:
    return [name for name in project_files() if name.endswith(CONFIG_NAMES)]


def language_of(path: pathlib.Path) -> str:
    """Returns "c", "python", "shell" or "script" (JavaScript), or "" for a file that is not linted."""
    by_suffix = {".c": "c", ".py": "python", ".sh": "shell", ".js": "script", ".mjs": "script"}
    if path.suffix:
        return by_suffix.get(path.suffix, "")
    with open(path, "rb") as file:
        first = file.readline(80)
    if not first.startswith(b"#!"):
        return ""
    return "python" if b"python" in first else "shell" if b"sh" in first.split(b"/")[-1] else ""


def c_checks(sources: list[str], build: str, deep: bool, cache: lint_cache.Cache) -> Iterator[Check]:
    compilations = {entry["file"]: entry["command"] for entry in json.loads((ROOT / build / "compile_commands.json").read_text())}
    # The versions of the development packages stand for the system's headers.
    packages = output_of("dpkg-query", "--show", "*-dev") if shutil.which("dpkg-query") else ""
    headers = hashlib.sha256(packages.encode()).hexdigest()
    for name in sources:
        yield Check(f"clang-tidy {name}", ["clang-tidy", "--quiet", "-p", build, *(DEEP_ANALYSIS if deep else []), name],
                    cache.with_headers(name), headers + compilations.get(str(ROOT / name), ""))


def all_checks(build: str, deep: bool, cache: lint_cache.Cache) -> Iterator[Check]:
    """Yields one check for each C file, and one for all files of another language."""
    older = set((ROOT / "tests/lint/older_files.txt").read_text().splitlines())
    files: dict[str, list[str]] = {}
    for name in project_files():
        files.setdefault(language_of(ROOT / name), []).append(name)
    new = {language: [name for name in names if name not in older] for language, names in files.items()}
    typed = [name for name in new["python"] if not name.startswith("tests/")]
    yield Check("flake8", ["flake8", "--max-line-length=140", "--extend-ignore=E402", "--jobs=1"], new["python"], by_file=True)
    yield Check("mypy", ["mypy", "--strict", "--allow-untyped-calls", "--follow-imports=silent", "--ignore-missing-imports",
                         "--scripts-are-modules", *typed], files["python"])
    yield Check("shellcheck", ["shellcheck", "--external-sources", *new["shell"]], files["shell"])
    yield Check("ansible-lint", ["ansible-lint", "--offline", "--parseable", PLAYBOOKS],
                [name for name in project_files() if name.startswith(PLAYBOOKS)])
    yield Check("eslint", [str(ESLINT), "--config", ESLINT_CONFIG, *new["script"]], [ESLINT_CONFIG, *new["script"]])
    yield Check("layers", ["python3", "tests/lint/layers.py"], [name for name in project_files() if name.endswith((".c", ".h", ".py"))])
    yield Check("old-levels", ["python3", "tests/lint/old_levels.py"], [name for name in project_files() if name.endswith((".c", ".h"))])
    yield Check("imports", ["python3", "tests/lint/imports.py"], files["python"])
    yield from c_checks(new["c"], build, deep, cache)


def run_check(check: Check, cache: lint_cache.Cache) -> Test:
    """Runs a linter, unless it has accepted the same input before. Prints its findings."""
    name, program, began = f"lint/{check.name}", check.command[0], time.monotonic()
    path = shutil.which(program)
    if not path:
        return Test(name, "skipped" if program == "ansible-lint" else "failed", f"{program} is not installed; run ha/setup test")
    # ansible-lint --version would ask the Internet for a newer version.
    version = pathlib.Path(path).stat().st_mtime if program == "ansible-lint" else output_of(program, "--version")

    def key_of(files: Collection[str]) -> str:
        return cache.key(repr((version, check.command, check.settings)), [*files, *config_files()])

    parts: list[Collection[str]] = [[file] for file in check.inputs] if check.by_file else [check.inputs]
    pending = {key: files for files in parts if not cache.has_passed(key := key_of(files))}
    if not pending:
        return Test(name, "passed")
    arguments = [file for files in pending.values() for file in files] if check.by_file else []
    with subprocess.Popen([*check.command, *arguments], cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as linter:
        assert linter.stdout
        output = linter.stdout.read().decode(errors="replace")
        code, cpu_seconds = wait(linter)
    if code:
        print(f"{name} failed with exit code {code}\n{output}", flush=True)
    for key, files in pending.items():
        if not code and key == key_of(files):   # A file may have been edited meanwhile.
            cache.record_pass(key)
    return Test(name, "failed" if code else "passed", "", time.monotonic() - began, cpu_seconds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", required=True, help="the directory of compile_commands.json")
    parser.add_argument("--junit", type=pathlib.Path, required=True, help="the file for the results")
    parser.add_argument("--jobs", type=int, default=1, help="number of parallel jobs")
    parser.add_argument("--deep", action="store_true", help="let clang's analyzer follow more paths")
    options = parser.parse_args()
    cache = lint_cache.Cache(ROOT, lint_cache.default_directory())
    tests = []
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        futures = [pool.submit(run_check, check, cache) for check in all_checks(options.build, options.deep, cache)]
        for future in concurrent.futures.as_completed(futures):
            tests.append(future.result())
            if len(tests) % CHECKS_PER_PROGRESS_LINE == 1:
                print(f"[{len(tests)}/{len(futures)}] {tests[-1].name}", flush=True)
    write_junit(options.junit, tests)
    return int(any(test.outcome == "failed" for test in tests))


if __name__ == "__main__":
    sys.exit(main())
