"""Programs that run until a test ends, and waiting for them."""

import socket
import subprocess
import time

SECONDS_MAX = 30


class Running:
    """What was started; all of it ends with the `with`."""

    def __init__(self, into):
        self.into = into
        self.programs = []
        self.reservations = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for program, _ in self.programs:
            program.terminate()
        for program, _ in self.programs:
            try:
                program.wait(10)
            except subprocess.TimeoutExpired:
                program.kill()
                program.wait()

    def address(self):
        """Returns a loopback address whose port stays reserved for a listener that names it, as in tests/ports/mod.rs."""
        reservation = socket.socket()
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        self.reservations.append(reservation)
        return f"127.0.0.1:{reservation.getsockname()[1]}"

    def start(self, *words):
        """Starts a program that goes on; what it says is shown if it ends too early."""
        log = self.into / f"{len(self.programs)}.log"
        with log.open("w") as said:
            program = subprocess.Popen([str(word) for word in words], stdout=said, stderr=said, stdin=subprocess.DEVNULL)
        self.programs.append((program, log))

    def check(self):
        """Fails if one of them has ended."""
        for program, log in self.programs:
            assert program.poll() is None, f"{program.args[:2]} ended with {program.returncode}:\n{log.read_text()[-3000:]}"

    def run(self, words, code=0):
        """Runs a command to its end, which has to be this code."""
        done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=SECONDS_MAX)
        assert done.returncode == code, f"{words} ended with {done.returncode}: {done.stderr}"
        return done.stdout

    def until(self, wanted):
        """Waits until a command succeeds, or a call returns something true."""
        until = time.monotonic() + SECONDS_MAX
        while True:
            self.check()
            try:
                found = wanted() if callable(wanted) else self.run(wanted) or True
                if found:
                    return found
                problem = "nothing came"
            except (AssertionError, OSError) as error:
                problem = error
            assert time.monotonic() < until, f"not within {SECONDS_MAX} s: {problem}"
            time.sleep(0.2)
