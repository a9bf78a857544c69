"""Images of Debian's nginx and PostgreSQL, made by umoci. They are kept with the other test images."""

import os
import pathlib
import tempfile

from troupe_e2e import BIN, run

LAYOUT = BIN.parent / "test-images/debian-applications"
DATA = "/var/lib/postgresql/data"
START_POSTGRES = f"""#!/bin/sh -e
PATH=$PATH:$(echo /usr/lib/postgresql/*/bin)
if [ ! -e {DATA}/PG_VERSION ]; then
  initdb --no-sync -D {DATA}
  echo 'host all all all trust' >>{DATA}/pg_hba.conf
fi
exec postgres -D {DATA} -c listen_addresses='*'
"""


def configure(source, tag, **fields):
    options = [f"--config.{name}={each}" for name, value in fields.items() for each in (value if isinstance(value, list) else [value])]
    run("umoci", "config", "--image", source, "--tag", tag, *options)


def build(directory):
    root, base = directory / "root", f"{directory}/layout:base"
    suite = run("sh", "-c", ". /etc/os-release; echo $VERSION_CODENAME").stdout.strip()
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Codename: {suite}", "Component: main").stdout.split()[0]
    run("mmdebstrap", "--variant=essential", "--include=nginx,postgresql", suite, root, mirror, timeout=1800)
    (root / "usr/bin/start-postgres").write_text(START_POSTGRES)
    run("chroot", root, "sh", "-ec", f"chmod 755 /usr/bin/start-postgres; rm -rf /var/lib/postgresql/* /dev/*; install -d -m 700 -o postgres {DATA} /run/postgresql; "
        "ln -sf /dev/stdout /var/log/nginx/access.log; ln -sf /dev/stderr /var/log/nginx/error.log")
    run("umoci", "init", "--layout", directory / "layout")
    run("umoci", "new", "--image", base)
    run("umoci", "insert", "--image", base, root, "/", timeout=600)
    configure(base, "nginx", cmd=["nginx", "-g", "daemon off;"], stopsignal="SIGQUIT", exposedports="80/tcp")
    configure(base, "postgres", cmd="start-postgres", stopsignal="SIGINT", user="postgres", volume=DATA)


def push(registry, name, **changes):
    """Pushes "nginx" or "postgres" with those changes of its config. Returns its reference."""
    if not LAYOUT.exists():
        LAYOUT.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=LAYOUT.parent) as directory:
            os.chmod(directory, 0o755)
            build(pathlib.Path(directory))
            os.rename(f"{directory}/layout", LAYOUT)
    configure(f"{LAYOUT}:{name}", "changed", **changes)
    run("skopeo", "copy", f"oci:{LAYOUT}:changed", f"docker://{registry.host}/{name}", env={**os.environ, **registry.env})
    return f"{registry.host}/{name}"
