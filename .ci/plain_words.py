"""The words that the manual and the programs' texts must not use, for manual.py and wording.py."""

import re
from collections.abc import Iterator

# Pattern: what to write instead.
PLAIN_WORDS = {
    r"cards?": "NIC, network interface or GPU",
    r"(?<!virtual )(?<!state )machines?(?! type)": "VM or host",
    r"folders?": "directory",
    r"processors?": "CPU or vCPU",
    r"control groups?": "cgroup",
    r"rights": "permissions or privileges",
    r"doors?": "listener, endpoint or API",
    r"judg(?:e[sd]?|ing|ements?)": "validate or authorize",
    r"lend(?:s|ing)?|lent|borrow(?:s|ed|ing)?|loans?": "mount, acquire or inherit",
    r"news": "event relay, or QEMU event",
    r"wish(?:es)?": "request or options",
    r"things?": "resource, or its own name",
    r"figures": "metrics, usage or measurements",
    r"seats?|sits? down": "attach",
    r"rooms?": "free space, or air-gapped site",
    r"strangers?": "untrusted client",
    r"tells?|told|telling": "report, return, show or notify",
    r"anew": "again, restart, reload or recreate",
    r"lies?|lying": "is stored in, is attached to",
    r"(?:stands?|stood|standing) still": "is paused, or hangs",
    r"pass(?:es|ed)? over": "ignore",
    r"(?:takes?|taken) back": "roll back",
    r"(?:comes?|came) along": "is migrated, is included",
    r"he|his|him|himself": "the client, it",
    r"heirs?": "target member",
    r"performers?": "step handler",
    r"(?-i:^Make)(?! sure)|(?:cannot|could not) (?:make|be made)": "create",
    r"(?:is|are|was|were) not there": "does not exist, or is not supported",
    r"nobody|somebody": "the subject: no client, another process",
    r"(?<!dead )letters? (?:to|from)": "message",
    r"host's links?|links? of the host": "host interface",
    r"cluster's records": "the cluster's database",
    r"begun": "started",
}
ANY_WORD = re.compile(rf"(?<![\w-])(?:{'|'.join(f'({pattern})' for pattern in PLAIN_WORDS)})(?![\w-])", re.IGNORECASE)


def refused_words(text: str) -> Iterator[tuple[int, str]]:
    """Yields the offset of each refused word in the text, and the advice."""
    for found in ANY_WORD.finditer(text):
        yield found.start(), f'"{found[0]}": write {list(PLAIN_WORDS.values())[(found.lastindex or 1) - 1]}'
