"""A SPICE client that lists a VM's channels, types and clicks. It connects through `troupe console --type=vga`."""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import tempfile

from troupe_e2e import BIN

MAIN, DISPLAY, INPUTS, CURSOR, PLAYBACK, RECORD, USB_REDIRECTION = 1, 2, 3, 4, 5, 6, 9
SCAN_CODES = {key: first + at for first, row in ((0x10, "qwertyuiop"), (0x1E, "asdfghjkl"), (0x2C, "zxcvbnm"), (0x1C, "\n")) for at, key in enumerate(row)}


class Channel:
    def __init__(self, path, kind, session=0):
        self.socket, self.serial = socket.socket(socket.AF_UNIX), 0
        self.socket.settimeout(60)
        self.socket.connect(path)
        self.socket.sendall(b"REDQ" + struct.pack("<IIIIBBIII", 2, 2, 18, session, kind, 0, 0, 0, 18))
        reply = self._read(struct.unpack("<12xI", self._read(16))[0])
        assert reply[:4] == bytes(4), f"channel {kind} was refused"
        with tempfile.NamedTemporaryFile() as key:  # the server decrypts the password even if it wants none
            key.write(reply[4:166])
            key.flush()
            self.socket.sendall(subprocess.run(["openssl", "pkeyutl", "-encrypt", "-pubin", "-keyform", "DER", "-inkey", key.name, "-pkeyopt", "rsa_padding_mode:oaep"],
                                               input=b"\0", capture_output=True, check=True).stdout)
        assert self._read(4) == bytes(4)

    def _read(self, count):
        got = b""
        while len(got) < count:
            more = self.socket.recv(count - len(got))
            assert more, "the channel has ended"
            got += more
        return got

    def send(self, kind, body=b""):
        self.serial += 1
        self.socket.sendall(struct.pack("<QHII", self.serial, kind, len(body), 0) + body)

    def receive(self, wanted):
        """The body of the next message of that type."""
        while True:
            _, kind, size, _ = struct.unpack("<QHII", self._read(18))
            body = self._read(size)
            if kind == wanted:
                return body


class Spice:
    def __init__(self, path):
        self.main = Channel(path, MAIN)
        session = struct.unpack_from("<I", self.main.receive(103))[0]  # INIT
        self.main.send(104)  # ATTACH_CHANNELS
        self.channels = sorted(self.main.receive(104)[4::2])
        self.main.send(105, struct.pack("<H", 2))  # asks for absolute pointer positions
        self.inputs = Channel(path, INPUTS, session)

    def close(self):
        self.inputs.socket.close()
        self.main.socket.close()

    def type(self, text):
        for key in text:
            self.inputs.send(101, struct.pack("<I", SCAN_CODES[key]))
            self.inputs.send(102, struct.pack("<I", SCAN_CODES[key] | 0x80))

    def click(self, x, y):
        self.inputs.send(112, struct.pack("<IIHB", x, y, 0, 0))
        self.inputs.send(113, struct.pack("<BH", 1, 1))
        self.inputs.send(114, struct.pack("<BH", 1, 0))


@contextlib.contextmanager
def screen_of(daemon, name):
    """With an empty PATH the command finds no viewer, and prints its socket."""
    command = [BIN / "troupe", "--dir", daemon.dir, "console", name, "--type=vga"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, env={**os.environ, "PATH": "/nonexistent"}) as relay:
        try:
            with contextlib.closing(Spice(relay.stdout.readline().strip().removeprefix("spice+unix://"))) as client:
                yield client
        finally:
            relay.send_signal(signal.SIGINT)
