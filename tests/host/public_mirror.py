"""The files of two image servers, shaped like those behind the remotes `images:` and `ubuntu:`.

The metadata, templates and network configuration follow what distrobuilder and Ubuntu's builds produce. The systems inside are our own small ones."""

import hashlib
import io
import os
import tarfile

from host_image import BUILD_SECONDS, CACHE
from image_server import ImageServer
from kept_images import DEBIAN, take_debian
from stock_vm_images import build_stock_vm
from troupe_e2e import run

HOSTS = ("images.linuxcontainers.org", "images.lxd.canonical.com", "cloud-images.ubuntu.com")
SERIAL = "20260101_0524"
METADATA = {
    "metadata.yaml": f"""architecture: amd64
creation_date: 1767245040
expiry_date: 1769837040
properties:
  architecture: amd64
  description: Debian amd64 ({SERIAL})
  name: debian-amd64-default-{SERIAL}
  os: debian
  serial: "{SERIAL}"
  variant: default
templates:
  /etc/hostname:
    when:
    - create
    - copy
    create_only: false
    template: hostname.tpl
    properties: {{}}
  /etc/hosts:
    when:
    - create
    - copy
    create_only: false
    template: hosts.tpl
    properties: {{}}
""",
    "templates/hostname.tpl": "{{ container.name }}\n",
    "templates/hosts.tpl": "127.0.1.1\t{{ container.name }}\n127.0.0.1\tlocalhost\n",
}
CURRENT_PACKAGES = "systemd-sysv,mount,dbus,udev,netplan.io,iproute2,runc,busybox-static"
NETPLAN = "network: {version: 2, ethernets: {eth0: {dhcp4: true}}}\n"
SERVE = (f"echo 127.0.0.1 {' '.join(HOSTS)} >>/etc/hosts; cat /mnt/mirror/server.crt >>/etc/ssl/certs/ca-certificates.crt\n"
         "python3 /mnt/tests/host/serve_mirror.py /mnt/mirror >/var/log/mirror.log 2>&1\n")
NETWORK = "[Match]\nName=eth0\n[Network]\nDHCP=true\n[DHCPv4]\nUseDomains=true\n[DHCP]\nClientIdentifier=mac\n"


def _metadata():
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:xz") as archive:
        for name, text in METADATA.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
    return packed.getvalue()


def _add_debian(server, daemon, work):
    take_debian(daemon)
    daemon.lxc("image", "export", DEBIAN, work / "debian")
    tree = work / "tree"
    tree.mkdir()
    run("tar", "--numeric-owner", "-xpf", work / "debian.root", "-C", tree)
    (tree / "etc/systemd/network/eth0.network").write_text(NETWORK)
    run("mksquashfs", tree, work / "rootfs.squashfs", "-quiet", "-comp", "lz4")  # xz would take the emulated CPU a minute
    server.add_split("debian:amd64:default", f"{DEBIAN}/default,{DEBIAN}", SERIAL, _metadata(), (work / "rootfs.squashfs").read_bytes(), "squashfs",
                     os="Debian", variant="default")


def _add_ubuntu(server, daemon, work):
    metadata, disk = (file.read_bytes() for file in build_stock_vm("ubuntu"))
    items = {"lxd.tar.xz": (metadata, {"combined_disk1-img_sha256": hashlib.sha256(metadata + disk).hexdigest()}), "disk1.img": (disk, {})}
    server.add("com.ubuntu.cloud:server:24.04:amd64", "24.04,n,noble", "20260101", items, os="ubuntu", release="noble", release_title="24.04 LTS", version="24.04")


def add_current_container(server, daemon, work):
    """Stands for Ubuntu's container image: systemd with udev and netplan, and runc. Debian unstable has their current versions."""
    kept = CACHE / f"guest.{hashlib.sha256((CURRENT_PACKAGES + NETPLAN).encode()).hexdigest()[:16]}.squashfs"
    if not kept.exists():
        tree = work / "current"
        os.chmod(work, 0o711)
        run("mmdebstrap", "--variant=essential", "--include=" + CURRENT_PACKAGES, *(f"--dpkgopt=path-exclude=/usr/share/{name}/*" for name in ("doc", "locale")),
            '--aptopt=Acquire::Check-Valid-Until "false"', "unstable", tree, timeout=BUILD_SECONDS)  # a mirror may be a snapshot
        (tree / "etc/netplan/10-image.yaml").touch(0o600)
        (tree / "etc/netplan/10-image.yaml").write_text(NETPLAN)
        (tree / "etc/machine-id").write_text("")
        CACHE.mkdir(parents=True, exist_ok=True)
        run("mksquashfs", tree, kept.with_suffix(".part"), "-quiet", "-noappend", "-comp", "lz4", timeout=BUILD_SECONDS)
        kept.with_suffix(".part").rename(kept)
    server.add_split("com.ubuntu.cloud:server:24.04:amd64", "24.04,n,noble", SERIAL, _metadata(), kept.read_bytes(), "squashfs", os="ubuntu")


def write_mirror(daemon, work, into, servers=((_add_debian, "www"), (_add_ubuntu, "www/releases"))):
    """Fills `into` with the servers' files (www) and their certificate. `daemon` builds the images."""
    for add, top in servers:
        server = ImageServer(None)
        server.close()
        add(server, daemon, work)
        for path, content in server.files.items():
            file = into / top / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(content)
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2", "-subj", "/CN=images",
        "-addext", "subjectAltName=" + ",".join(f"DNS:{host}" for host in HOSTS), "-keyout", into / "server.key", "-out", into / "server.crt")
