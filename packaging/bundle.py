#!/usr/bin/python3
"""Makes the programs below a package's root independent of the distribution that has built them.

The libraries that they need are copied to /usr/lib/PACKAGE/lib, with their licences and a list of versions."""

import argparse
import pathlib
import re
import shutil
import struct
import subprocess
import sys

# These are the same everywhere, or the host's libraries that Troupe loads need the host's version of them.
OF_THE_HOST = re.compile(r"ld-linux.*|lib(c|m|pthread|gcc_s|stdc\+\+|ssl|crypto|curl|lxc|seccomp|cap|z)\.so\..*")
NEWEST = {"GLIBC": (2, 34), "GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13)}
CONDITION_WAIT = "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"


def output(*command: object) -> str:
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE, text=True, env={"PATH": "/usr/bin:/bin"}).stdout


def needed(file: pathlib.Path) -> list[str]:
    with file.open("rb") as opened:
        return re.findall(r"\(NEEDED\).*\[(.*)\]", output("readelf", "-d", file)) if opened.read(4) == b"\x7fELF" else []


def symbols_of_version(file: pathlib.Path, version: str) -> list[str]:
    return re.findall(rf"(\S+)@{re.escape(version)} ", output("readelf", "-W", "--dyn-syms", file))


def elf_hash(name: bytes) -> int:
    value = 0
    for byte in name:
        value = (value << 4) + byte
        value = (value ^ (value & 0xF0000000) >> 24) & 0x0FFFFFFF
    return value


def bind_older_condition_wait(file: pathlib.Path) -> None:
    """GCC 12 gave condition_variable::wait a new version, which differs only under pthread_cancel. Troupe never calls that."""
    new, old = b"GLIBCXX_3.4.30", b"GLIBCXX_3.4.11"
    if symbols_of_version(file, new.decode()) != [CONDITION_WAIT]:
        return
    table = output("readelf", "-V", file).partition("Version needs section")[2]
    (section,), (entry,) = re.findall(r"Offset: (\w+)", table), re.findall(rf"(\w+): +Name: {new.decode()} ", table)
    data, at = bytearray(file.read_bytes()), int(section, 16) + int(entry, 16)
    assert struct.unpack_from("<I", data, at) == (elf_hash(new),)
    struct.pack_into("<I", data, at, elf_hash(old))
    file.write_bytes(data.replace(new + b"\0", old + b"\0"))


def too_new(file: pathlib.Path) -> list[str]:
    versions = re.findall(rf"Name: (({'|'.join(NEWEST)})_(\S+))", output("readelf", "-V", file).partition("Version needs section")[2])
    return [f"{file.name} needs {version} {' '.join(symbols_of_version(file, version))}" for version, library, number in versions
            if not number[0].isdigit() or tuple(map(int, number.split("."))) > NEWEST[library]]


def copy_library(name: str, sysroot: pathlib.Path, triplet: str, to: pathlib.Path) -> pathlib.Path:
    source = next(path for lib in ("usr/lib", "lib") if (path := sysroot / lib / triplet / name).exists())
    to.mkdir(parents=True, exist_ok=True)
    return shutil.copyfile(source, to / name)


def write_notices(libraries: list[str], doc: pathlib.Path) -> None:
    """From the build host's packages, which a cross build's sysroot has in the same versions."""
    packages = sorted({output("dpkg-query", "-S", f"*-linux-gnu/{name}").split(":")[0] for name in libraries})
    doc.mkdir(parents=True)
    (doc / "versions").write_text(output("dpkg-query", "-W", "-f", "${Package} ${Version} (Debian source: ${source:Package})\n", *packages))
    for package in packages:
        shutil.copyfile(f"/usr/share/doc/{package}/copyright", doc / f"{package}.copyright")
    for licence in {name for file in doc.iterdir() for name in re.findall(r"common-licenses/([\w.-]*\w)", file.read_text(errors="replace"))}:
        if (text := pathlib.Path("/usr/share/common-licenses", licence)).exists():
            shutil.copyfile(text, doc / licence)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("root", type=pathlib.Path, help="has the name of the package")
    parser.add_argument("triplet")
    parser.add_argument("--sysroot", type=pathlib.Path, default="/")
    parser.add_argument("--portable", action="store_true", help="fail if a program needs more than glibc 2.34 and GCC 11")
    options = parser.parse_args()
    directory = f"usr/lib/{options.root.name}/lib"
    files = [file for file in options.root.rglob("*") if file.is_file() and not file.is_symlink() and needed(file)]
    libraries: list[str] = []
    for file in files:  # which grow
        own = [name for name in needed(file) if not OF_THE_HOST.fullmatch(name)]
        for name in sorted({*own} - {*libraries}):
            libraries.append(name)
            files.append(copy_library(name, options.sysroot, options.triplet, options.root / directory))
        bind_older_condition_wait(file)
        if own:  # not $ORIGIN: helpers execute themselves from mounts that have no path
            output("patchelf", "--set-rpath", "/" + directory, file)
    if libraries:
        write_notices(libraries, options.root / "usr/share/doc" / options.root.name / "bundled")
    problems = [problem for file in files for problem in too_new(file)] if options.portable else []
    for problem in problems:
        print(f"Error: {problem}; see runtime/base/glibc_compat.c", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
