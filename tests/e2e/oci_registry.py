"""Docker's registry on loopback, images for it, and a test case whose daemon trusts it."""

import contextlib
import gzip
import hashlib
import http.client
import io
import json
import pathlib
import shutil
import ssl
import subprocess
import tarfile
import tempfile

from identities import Identity, free_port
from troupe_e2e import DaemonTest, eventually, require, run

ARCHITECTURE = run("dpkg", "--print-architecture").stdout.strip()
USER, PASSWORD, PASSWORD_HASH = "puller", "s3cr/t@:word", "$2b$04$Z/7/4w.b.U66SRf5jKI68OthKmGFb8scnP34PCImsgCzONtr5QKCe"
OCI = {"manifest": "application/vnd.oci.image.manifest.v1+json", "config": "application/vnd.oci.image.config.v1+json", "layer": "application/vnd.oci.image.layer.v1.tar+"}
DOCKER = {"manifest": "application/vnd.docker.distribution.manifest.v2+json", "config": "application/vnd.docker.container.image.v1+json",
          "layer": "application/vnd.docker.image.rootfs.diff.tar."}
SERVE = "trap exit TERM; while :; do sleep 1000 & wait; done"


def has_incus_with_oci():
    """Debian 12 and 13 have Incus 6.0, which knows no registries."""
    return bool(shutil.which("incus")) and [int(part) for part in run("incus", "--version").stdout.split(".")[:2]] >= [6, 3]


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def layer(entries):
    """A tar. The value of a path is its content, or fields of TarInfo with "content" among them. A directory ends in a slash."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for path, value in entries.items():
            fields = {"mode": 0o755, "type": tarfile.DIRTYPE if path.endswith("/") else tarfile.REGTYPE, **(value if isinstance(value, dict) else {"content": value})}
            content, info = fields.pop("content", b""), tarfile.TarInfo(path)
            content = content.encode() if isinstance(content, str) else content
            for name, field in {**fields, "size": len(content)}.items():
                setattr(info, name, field)
            tar.addfile(info, io.BytesIO(content))
    return out.getvalue()


def symlink(target):
    return {"type": tarfile.SYMTYPE, "linkname": str(target)}


def hardlink(target):
    return {"type": tarfile.LNKTYPE, "linkname": str(target)}


def busybox_layer():
    applets = {f"bin/{name}": symlink("busybox") for name in run("/bin/busybox", "--list").stdout.split()}
    return layer({**applets, "bin/busybox": pathlib.Path("/bin/busybox").read_bytes(), "tmp/": {"mode": 0o1777},
                  "etc/passwd": "root:x:0:0::/root:/bin/sh\napp:x:1000:1001::/home/app:/bin/sh\n", "etc/group": "root:x:0:\napp:x:1001:\nextra:x:44:other,app\n"})


class Registry:
    """`host` is open to all. `private_host()` has the same images, and needs USER and PASSWORD."""

    def __init__(self):
        require(shutil.which("docker-registry") and shutil.which("skopeo"), "docker-registry and skopeo")
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="troupe-registry-", dir="/var/tmp"))
        self.home.chmod(0o755)
        self.identity = Identity(self.home, "registry", "-addext", "subjectAltName=IP:127.0.0.1")
        self.trust = ssl.create_default_context(cafile=self.identity.crt)
        self.env = {"SSL_CERT_FILE": str(self.identity.crt)}
        self.processes, self.busybox = [], busybox_layer()
        self.host = self._start()

    def _start(self, **more):
        host = f"127.0.0.1:{free_port()}"
        config = {"version": 0.1, "storage": {"filesystem": {"rootdirectory": str(self.home / "data")}}, "log": {"level": "error"}, **more,
                  "http": {"addr": host, "secret": "test", "relativeurls": True, "tls": {"certificate": str(self.identity.crt), "key": str(self.identity.key)}}}
        (self.home / "config.yml").write_text(json.dumps(config))
        with open(self.home / "log", "ab") as log:
            self.processes.append(subprocess.Popen(["docker-registry", "serve", self.home / "config.yml"], stdout=log, stderr=log))

        def answers():
            with contextlib.suppress(OSError):
                return self.request("GET", "/v2/", host=host)
        eventually(answers, "the registry")
        return host

    def private_host(self):
        (self.home / "users").write_text(f"{USER}:{PASSWORD_HASH}\n")
        return self._start(auth={"htpasswd": {"realm": "test", "path": str(self.home / "users")}})

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()
        shutil.rmtree(self.home)

    def request(self, method, path, body=None, headers=None, host=None):
        with contextlib.closing(http.client.HTTPSConnection(host or self.host, context=self.trust)) as connection:
            connection.request(method, path, body, headers or {})
            reply = connection.getresponse()
            return reply, reply.read()

    def _put(self, path, data, media_type):
        reply, text = self.request("PUT", path, data, {"Content-Type": media_type})
        assert reply.status == 201, text
        return {"mediaType": media_type, "digest": digest_of(data), "size": len(data)}

    def put_blob(self, repository, data, media_type):
        upload = self.request("POST", f"/v2/{repository}/blobs/uploads/")[0].headers["Location"]
        return self._put(f"{upload}&digest={digest_of(data)}", data, media_type)

    def put_manifest(self, name, manifest):
        repository, _, tag = name.partition(":")
        return self._put(f"/v2/{repository}/manifests/{tag or 'latest'}", json.dumps({"schemaVersion": 2, **manifest}).encode(), manifest["mediaType"])

    def upload(self, name, layers, config, compression="gzip", architecture=ARCHITECTURE):
        """Stores the blobs, and returns the manifest. An image with a health check has Docker's format, as in practice."""
        repository, types = name.partition(":")[0], DOCKER if "Healthcheck" in config else OCI
        pack = lambda tar: gzip.compress(tar, 1, mtime=0) if compression == "gzip" else subprocess.check_output([compression], input=tar)
        image = {"os": "linux", "architecture": architecture, "config": config, "rootfs": {"type": "layers", "diff_ids": [digest_of(each) for each in layers]}}
        return {"mediaType": types["manifest"], "config": self.put_blob(repository, json.dumps(image).encode(), types["config"]),
                "layers": [self.put_blob(repository, pack(each), types["layer"] + compression) for each in layers]}

    def push(self, name, *layers, script=SERVE, **config):
        """BusyBox with these layers, which runs the script unless it has a Cmd. Returns the image as `troupe` names it."""
        self.put_manifest(name, self.upload(name, [self.busybox, *layers], {"Cmd": ["sh", "-c", script], **config}))
        return self.image(name)

    def image(self, name):
        return f"docker:{self.host}/{name}"

    def blob_file(self, digest):
        return self.home / f"data/docker/registry/v2/blobs/sha256/{digest[7:9]}/{digest[7:]}/data"


def import_application(daemon, alias, **config):
    """For a daemon in a network namespace of its own, which reaches no registry. `config` is that of Registry.push."""
    with contextlib.closing(Registry()) as registry:
        registry.push(alias, **config)
        run("skopeo", "copy", "--src-tls-verify=false", f"docker://{registry.host}/{alias}", f"docker-archive:{registry.home}/saved.tar")
        daemon.troupe("image", "import", registry.home / "saved.tar", "--alias", alias)


class RegistryTest(DaemonTest):
    @classmethod
    def prepare(cls):
        cls.registry = Registry()
        cls.addClassCleanup(cls.registry.close)
        cls.process_env = {**cls.process_env, **cls.registry.env}

    def launch(self, word, image, *options):
        name = self.daemon.name(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.troupe("launch", image, name, *options)
        return name

    def refusal(self, *arguments):
        done = self.daemon.troupe(*arguments, check=False)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def instance(self, name):
        return self.daemon.get(f"/1.0/instances/{name}")

    def sh(self, name, script):
        return self.daemon.exec(name, "sh", "-c", script).stdout.strip()

    def output(self, name):
        return self.daemon.get(f"/1.0/instances/{name}/output")["data"]

    def await_output(self, name, text):
        return eventually(lambda: text in (output := self.output(name)) and output, f"{text!r} in the output of {name}")

    def await_health(self, name, health):
        eventually(lambda: self.instance(name)["conditions"].get("health") == health, f"{name} {health}")

    def await_exit(self, name):
        return eventually(lambda: (found := self.instance(name))["status"] == "Stopped" and found["conditions"].get("last_exit"), f"the exit of {name}")

    def events(self, name):
        """Pairs of action and context, the oldest first."""
        found = self.daemon.get(f"/1.0/events/history?types=lifecycle&entity=instance/default/{name}&limit=1000")
        return [(each["metadata"]["action"], each["metadata"].get("context", {})) for each in found]
