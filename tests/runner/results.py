"""The results of tests and stages, and the JUnit files in which ctest, pytest and the linters report them."""

import dataclasses
import pathlib
import re
import typing
from xml.etree import ElementTree

CPU_LINE = re.compile(r"^cpu_seconds ([\d.,]+) ([\d.,]+)$", re.MULTILINE)
# cmocka and tests/wire/run exit with 0 when they have skipped some of their cases.
SKIPPED_CASE = re.compile(r"^\[  SKIPPED \] (\w+)$|^skipped (\S+) +\d+ ms  (.*)$", re.MULTILINE)


@dataclasses.dataclass
class Test:
    name: str
    outcome: str    # passed, failed or skipped
    reason: str = ""
    seconds: float = 0
    cpu_seconds: float = 0


@dataclasses.dataclass
class Stage:
    name: str
    seconds: float
    cpu_seconds: float
    tests: list[Test]

    @property
    def has_passed(self) -> bool:
        """A stage whose tests were all skipped has not passed."""
        outcomes = {test.outcome for test in self.tests}
        return "passed" in outcomes and "failed" not in outcomes

    @classmethod
    def from_json(cls, fields: dict[str, typing.Any]) -> "Stage":
        return cls(**{**fields, "tests": [Test(**test) for test in fields["tests"]]})


def read_junit(path: pathlib.Path) -> list[Test]:
    """Returns the tests in a JUnit file. A file that is missing, damaged or empty counts as one failed test."""
    try:
        tests = [test for case in ElementTree.parse(path).iter("testcase") for test in read_case(case)]
    except (OSError, ElementTree.ParseError) as error:
        return [Test(path.stem, "failed", f"cannot read the results: {error}")]
    return tests or [Test(path.stem, "failed", "no test ran")]


def read_case(case: ElementTree.Element) -> list[Test]:
    test = Test(case.get("name", "unnamed"), "passed", seconds=float(case.get("time", 0)))
    module = case.get("classname", "").rpartition(".")[2]
    if module.startswith("test_"):
        test.name = f"system/{module.removeprefix('test_')}.{test.name.removeprefix('test_')}"
    skipped = case.find("skipped")
    if skipped is not None:
        test.outcome, test.reason = "skipped", skipped.get("message", "")
    # ctest reports a test whose program is missing as skipped, with the status "notrun".
    if case.find("failure") is not None or case.find("error") is not None or case.get("status", "run") != "run":
        test.outcome = "failed"
    output = case.findtext("system-out", "")
    for times in CPU_LINE.findall(output):
        test.cpu_seconds = round(sum(float(time.replace(",", ".")) for time in times), 3)
    for cpu in case.iterfind("properties/property[@name='cpu_seconds']"):
        test.cpu_seconds = float(cpu.get("value", 0))
    return [test, *(Test(f"{test.name}.{unit or script}", "skipped", reason)
                    for unit, script, reason in sorted(set(SKIPPED_CASE.findall(output))))]


def write_junit(path: pathlib.Path, tests: list[Test]) -> None:
    """Writes a file that read_junit() understands."""
    suite = ElementTree.Element("testsuite", name=path.stem, tests=str(len(tests)))
    for test in tests:
        case = ElementTree.SubElement(suite, "testcase", name=test.name, time=f"{test.seconds:.3f}")
        properties = ElementTree.SubElement(case, "properties")
        ElementTree.SubElement(properties, "property", name="cpu_seconds", value=f"{test.cpu_seconds:.3f}")
        if test.outcome != "passed":
            ElementTree.SubElement(case, "skipped" if test.outcome == "skipped" else "failure", message=test.reason)
    ElementTree.ElementTree(suite).write(path)
