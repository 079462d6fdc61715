"""The deadline of a pause. It is a signal, so that it also ends a wait for a socket or for a broker that has frozen."""

import contextlib
import signal
import types
import typing

MIN_STALL_S = 60.0  # This outlasts a failover and a restart of a node.
SIGNALS = (signal.SIGALRM, signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Interrupted(BaseException):
    """The deadline has passed, or a signal has asked the command to exit. No step may take it for the failure of one request."""


class Stalled(Interrupted):
    """The deadline has passed."""


def outlive_terminal() -> None:
    """Ignores SIGHUP from now on. A terminal that closes sends it twice, and nobody is left to repeat the command."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)


class Watchdog:
    """Only the main thread can use it."""

    def __init__(self, limit_s: float) -> None:
        self.limit_s, self.is_armed = limit_s, False
        self.waiting: list[str] = []    # describes what the command waits for, if that is not a reply

    @contextlib.contextmanager
    def armed(self) -> typing.Iterator[None]:
        """Raises Interrupted in its body after `limit_s` without a call of feed(), and at a signal that would end the command."""
        handlers = {number: signal.signal(number, self._interrupt) for number in SIGNALS
                    if number == signal.SIGALRM or signal.getsignal(number) != signal.SIG_IGN}
        self.is_armed = True
        try:
            self.feed()
            yield
        finally:
            signal.alarm(0)
            self.is_armed = False
            for number, handler in handlers.items():
                if signal.getsignal(number) != signal.SIG_IGN:
                    signal.signal(number, handler)

    def feed(self) -> None:
        """Call it only for progress that cannot repeat for ever, such as a backlog that is shorter than ever before."""
        if self.is_armed:
            signal.setitimer(signal.ITIMER_REAL, min(self.limit_s, 2 ** 31))

    def _interrupt(self, number: int, _: types.FrameType | None) -> None:
        outlive_terminal()
        reason = (f"the cut-over has made no progress for {self.limit_s:g} s" if number == signal.SIGALRM else
                  f"the command has received {signal.Signals(number).name}")
        raise (Stalled if number == signal.SIGALRM else Interrupted)("\n  ".join([reason, *self.waiting]))
