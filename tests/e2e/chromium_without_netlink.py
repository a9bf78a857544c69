#!/usr/bin/python3
"""Starts Chromium so that it cannot open netlink sockets, and without the popups of its address bar.

Chromium aborts its requests with ERR_NETWORK_CHANGED when it sees an address or a link of the host change, and tests change them all the time."""

import ctypes
import errno
import os
import socket
import sys

ALLOW, ERRNO, EQUAL = 0x7FFF0000, 0x00050000, 4  # of seccomp.h


class Comparison(ctypes.Structure):
    _fields_ = [("argument", ctypes.c_uint), ("operator", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]


seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
is_netlink = Comparison(0, EQUAL, socket.AF_NETLINK)
if (seccomp.seccomp_rule_add_array(rules, ERRNO | errno.EAFNOSUPPORT, seccomp.seccomp_syscall_resolve_name(b"socket"), 1, ctypes.byref(is_netlink))
        or seccomp.seccomp_load(rules)):
    sys.exit("Cannot install the seccomp filter")
# Each new window loads the popups of its address bar, which takes more CPU time than most pages. Only the last such flag counts.
DISABLE = "--disable-features="
arguments = [f"{word},WebUIOmniboxPopup,WebUIOmniboxAimPopup" if word.startswith(DISABLE) else word for word in sys.argv[1:]]
os.execvp("chromium", ["chromium", *arguments])
