#!/usr/bin/python3
"""Makes the programs below a package's root independent of the distribution that has built them.

The libraries that they need are copied to /usr/lib/PACKAGE/lib, with their licences and a list of versions."""

import argparse
import pathlib
import re
import shutil
import subprocess
import sys

# These are the same everywhere, or the host's libraries that Troupe loads need the host's version of them.
OF_THE_HOST = re.compile(r"ld-linux.*|lib(c|m|dl|rt|pthread|ssl|crypto|curl|lxc|seccomp|cap|z)\.so\..*")
NEWEST_GLIBC = (2, 34)
# These come from the compiler, which is newer than Debian's. The values are Debian's packages of the same licence.
OF_THE_COMPILER = {"libstdc++.so.6": "libstdc++6", "libgcc_s.so.1": "libgcc-s1"}


def output(*command: object) -> str:
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE, text=True, env={"PATH": "/usr/bin:/bin"}).stdout


def needed(file: pathlib.Path) -> list[str]:
    with file.open("rb") as opened:
        return re.findall(r"\(NEEDED\).*\[(.*)\]", output("readelf", "-d", file)) if opened.read(4) == b"\x7fELF" else []


def symbols_of_version(file: pathlib.Path, version: str) -> list[str]:
    return re.findall(rf"(\S+)@{re.escape(version)} ", output("readelf", "-W", "--dyn-syms", file))


def too_new(file: pathlib.Path) -> list[str]:
    versions = re.findall(r"Name: (GLIBC_(\S+))", output("readelf", "-V", file).partition("Version needs section")[2])
    return [f"{file.name} needs {version} {' '.join(symbols_of_version(file, version))}" for version, number in versions
            if not number[0].isdigit() or tuple(map(int, number.split("."))) > NEWEST_GLIBC]


def copy_library(name: str, options: argparse.Namespace, to: pathlib.Path) -> pathlib.Path:
    to.mkdir(parents=True, exist_ok=True)
    if name in OF_THE_COMPILER:
        output(f"{options.triplet}-strip", "--strip-unneeded", "-o", to / name, options.libstdcxx.with_name(name))
        (to / name).chmod(0o644)
        return to / name
    source = next(path for lib in ("usr/lib", "lib") if (path := options.sysroot / lib / options.triplet / name).exists())
    return shutil.copyfile(source, to / name)


def write_notices(libraries: list[str], libstdcxx: pathlib.Path, doc: pathlib.Path) -> None:
    """From the build host's packages, which a cross build's sysroot has in the same versions."""
    packages = sorted({output("dpkg-query", "-S", f"*-linux-gnu/{name}").split(":")[0] for name in libraries})
    doc.mkdir(parents=True)
    versions = [f"{package} of the GCC that has {libstdcxx.name} (source: https://gcc.gnu.org)\n" if package in OF_THE_COMPILER.values() else
                output("dpkg-query", "-W", "-f", "${Package} ${Version} (Debian source: ${source:Package})\n", package) for package in packages]
    (doc / "versions").write_text("".join(versions))
    for package in packages:
        shutil.copyfile(f"/usr/share/doc/{package}/copyright", doc / f"{package}.copyright")
    for licence in {name for file in doc.iterdir() for name in re.findall(r"common-licenses/([\w.-]*\w)", file.read_text(errors="replace"))}:
        if (text := pathlib.Path("/usr/share/common-licenses", licence)).exists():
            shutil.copyfile(text, doc / licence)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("root", type=pathlib.Path, help="has the name of the package")
    parser.add_argument("triplet")
    parser.add_argument("libstdcxx", type=pathlib.Path, help="the C++ library that the programs were linked with")
    parser.add_argument("--sysroot", type=pathlib.Path, default="/")
    parser.add_argument("--portable", action="store_true", help="fail if a program needs more than glibc 2.34")
    options = parser.parse_args()
    directory = f"usr/lib/{options.root.name}/lib"
    files = [file for file in options.root.rglob("*") if file.is_file() and not file.is_symlink() and needed(file)]
    libraries: list[str] = []
    for file in files:  # which grow
        own = [name for name in needed(file) if not OF_THE_HOST.fullmatch(name)]
        for name in sorted({*own} - {*libraries}):
            libraries.append(name)
            files.append(copy_library(name, options, options.root / directory))
        if own:  # not $ORIGIN: helpers execute themselves from mounts that have no path
            output("patchelf", "--set-rpath", "/" + directory, file)
        else:  # the build has named the compiler's directory
            output("patchelf", "--remove-rpath", file)
    if libraries:
        write_notices(libraries, options.libstdcxx, options.root / "usr/share/doc" / options.root.name / "bundled")
    problems = [problem for file in files for problem in too_new(file)] if options.portable else []
    for problem in problems:
        print(f"Error: {problem}; see runtime/base/glibc_compat.c", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
