"""Runs a program, and kills it without a word at one of its steps. usage: killed_at.py STEP PROGRAM [ARGUMENT ...]

A step is a line that the program executes; STEP 0 is none. With a plus before it, the lines of the client library count, too,
from the moment on at which the program calls its function `place_order` or `answer_checks`. A program that comes to its end
prints how many steps it took.
"""
import os
import runpy
import signal
import sys
from types import FrameType
from typing import Any


class Steps:
    """What sys.settrace() wants: whether, and how, to follow each function."""

    def __init__(self, program: str, step: str) -> None:
        self.program, self.last, self.done = program, int(step), 0
        self.inside, self.busy = step.startswith("+"), False

    def call(self, frame: FrameType, _event: str, _argument: Any) -> Any:
        name = frame.f_code.co_filename
        self.busy |= name == self.program and frame.f_code.co_name in ("place_order", "answer_checks")
        if self.inside:
            return self.line if self.busy and (name == self.program or "/pika/" in name) else None
        return self.line if name == self.program else None

    def line(self, _frame: FrameType, event: str, _argument: Any) -> Any:
        if event == "line":
            self.done += 1
            if self.done == self.last:
                os.kill(os.getpid(), signal.SIGKILL)
        return self.line


def main() -> None:
    steps = Steps(sys.argv[2], sys.argv[1])
    del sys.argv[:2]
    sys.settrace(steps.call)
    try:
        runpy.run_path(steps.program, run_name="__main__")
    finally:
        sys.settrace(None)
    print("steps", steps.done)


if __name__ == "__main__":
    main()
