"""Commands in instances, with what `lxc exec` would return: by the same requests, in a twentieth of its processor time."""

import contextlib
import http.client
import subprocess
import threading
import time

from stream import Stream


class Output(Stream):
    """Says that somebody reads whenever it is asked: else the command is given up after a while."""

    def frame(self):
        end = time.monotonic() + self.socket.gettimeout()  # which each of the daemon's pings would begin anew
        while True:
            opcode, data = super().frame()
            if opcode != 9:
                return opcode, data
            if time.monotonic() > end:
                raise TimeoutError
            self.send(data, 10)


def run_inside(daemon, name, command, seconds):
    """Without input. Failures of the daemon are told as those of a client; subprocess.TimeoutExpired after so many silent seconds."""
    try:
        status, begun = daemon.request("POST", f"/1.0/instances/{name}/exec", {"command": command, "wait-for-websocket": True, "interactive": False})
        if status != 202:
            return subprocess.CompletedProcess(command, 1, "", f"Error: {begun['error']}\n")
        operation = begun["operation"].split("?")[0]
        out, err, ended = _attend(daemon, operation, begun["metadata"]["metadata"]["fds"], seconds)
    except TimeoutError:
        raise subprocess.TimeoutExpired(command, seconds) from None
    except (OSError, EOFError, http.client.HTTPException) as gone:
        return subprocess.CompletedProcess(command, 1, "", f"Error: {gone}\n")
    code = (ended["metadata"] or {}).get("return", -1)
    if ended["err"]:
        return subprocess.CompletedProcess(command, code if code > 0 else 1, out, f"{err}Error: {ended['err']}\n")
    return subprocess.CompletedProcess(command, code, out, err)


def _attend(daemon, operation, secrets, seconds):
    with contextlib.ExitStack() as all_streams:
        streams = {}
        for which in ("control", "0", "1", "2"):
            streams[which] = Output(daemon, operation, secrets[which], seconds)
            all_streams.callback(streams[which].close)
        streams["0"].send(b"", 1)  # the end of its input
        beside = threading.Thread(target=_read, args=(streams["2"],))  # either may fill up while the other is read
        beside.start()
        try:
            streams["1"].rest()
        finally:
            beside.join()
        ended = daemon.get(f"{operation}/wait")  # while all are open: a command may close its outputs and go on
        return *(streams[which].seen.decode(errors="replace") for which in ("1", "2")), ended


def _read(stream):
    with contextlib.suppress(TimeoutError):  # then the other one is silent, too, or the command has not ended
        stream.rest()
