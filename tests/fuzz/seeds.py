"""The inputs that fuzzing starts from, and past findings. The target must accept each one whose name starts with "valid"."""
import base64
import json
import struct
import zlib

DEEP = 100_000


def compact(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def product_list() -> bytes:
    def item(ftype: str, digit: str, **more: str) -> dict[str, object]:
        return {"ftype": ftype, "path": f"images/{ftype}", "sha256": digit * 64, "size": 10, **more}

    sums = {"combined_squashfs_sha256": "a" * 64, "combined_disk-kvm-img_sha256": "b" * 64}
    items = {"m": item("lxd.tar.xz", "1", **sums), "r": item("squashfs", "2"), "d": item("disk-kvm.img", "3"),
             "u": item("lxd_combined.tar.gz", "4")}
    product = {"aliases": "debian/12,debian/bookworm", "arch": "amd64", "os": "Debian", "release": "bookworm",
               "support_eol": "2028-06-30", "requirements": {"secureboot": "false"},
               "versions": {"20260101_05:24": {"label": "daily", "items": items}}}
    return compact({"products": {"debian:12:amd64": product}})


def qcow2_header(version: int) -> bytes:
    head = b"QFI\xfb" + struct.pack(">IQIIQIIQQIIQ", version, 0, 0, 16, 1 << 30, 0, 2, 0x30000, 0x10000, 1, 0, 0)
    return head + struct.pack(">QQQII", 0, 0, 0, 4, 112) + bytes(8)


def send_stream() -> bytes:
    """Every command of version 1. The target fills in the checksums."""
    def command(verb: int, attributes: dict[int, bytes]) -> bytes:
        body = b"".join(struct.pack("<HH", number, len(value)) + value for number, value in attributes.items())
        return struct.pack("<IHI", len(body), verb, 0) + body

    number, time, uuid = struct.pack("<Q", 4096), struct.pack("<QI", 1, 2), bytes(range(16))
    by_verb = {1: {1: uuid}, 2: {1: uuid, 20: uuid}, 3: {}, 4: {}, 5: {5: number, 8: number}, 6: {}, 7: {}, 8: {17: b"t"},
               9: {16: b"b"}, 10: {17: b"b"}, 11: {}, 12: {}, 13: {13: b"user.a", 14: b"v"}, 14: {13: b"user.a"},
               15: {18: number, 19: b"data"}, 16: {18: number, 24: number, 20: uuid, 22: b"b", 23: number},
               17: {4: number}, 18: {5: number}, 19: {6: number, 7: number}, 20: {10: time, 11: time}}
    commands = b"".join(command(verb, {15: b"a", **attributes}) for verb, attributes in by_verb.items())
    return b"btrfs-stream\0" + struct.pack("<I", 1) + commands + command(21, {})


def sftp_session() -> bytes:
    """Every request of version 3 and the extensions. Integers are 32-bit fields, bytes are counted strings."""
    def packet(kind: int, *fields: int | bytes) -> bytes:
        body = bytes([kind]) + b"".join(
            struct.pack(">I", field) if isinstance(field, int) else struct.pack(">I", len(field)) + field for field in (3, *fields))
        return struct.pack(">I", len(body)) + body

    attributes = (0x8000000F, 0, 9, 1, 1, 0o644, 5, 6, 1, b"name", b"value")
    requests = [(1,), (3, b"/f", 0xB, *attributes), (6, b"1", 0, 0, b"data"), (5, b"1", 0, 0, 4), (8, b"1"),
                (10, b"1", *attributes), (200, b"fsync@openssh.com", b"1"), (4, b"1"), (14, b"d", 0), (20, b"../f", b"d/l"),
                (19, b"d/l"), (7, b"d/l"), (17, b"d/l"), (9, b"d/l", 4, 0o600), (11, b"d"), (12, b"2"), (16, b"d/../."),
                (200, b"hardlink@openssh.com", b"f", b"g"), (18, b"g", b"h"), (200, b"posix-rename@openssh.com", b"h", b"d/l"),
                (200, b"statvfs@openssh.com", b"/"), (13, b"d/l"), (15, b"d")]
    return b"".join(packet(*request) for request in requests)


def token(algorithm: str, key: dict[str, str], signature_size: int) -> bytes:
    claims = {"iss": "https://issuer.test", "aud": ["troupe"], "azp": "client", "sub": "s", "exp": 1_900_000_000, "nbf": 1, "iat": 1}
    header = {"alg": algorithm, "kid": "k", "typ": "JWT"}
    return b"\n".join([compact({"keys": [{"kid": "k", **key}]}), compact(header), compact(claims), b"s" * signature_size])


P256_GENERATOR = {"kty": "EC", "crv": "P-256",
                  "x": base64url(bytes.fromhex("6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296")),
                  "y": base64url(bytes.fromhex("4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5"))}

DHCP_HEAD = b"\x45" + bytes(8) + b"\x11" + bytes(10) + b"\0\x43\0\x44" + bytes(240) + b"\x63\x82\x53\x63\x35\x01\x05"
OCI_BLOB = b'{"mediaType":"application/vnd.oci.image.%s","size":3,"digest":"sha256:' + b"a" * 64 + b'"}'

SEEDS: dict[str, dict[str, bytes]] = {
    "shell_words": {"valid-quotes": b"a 'b c' \"d\\\"\" e\\ f '' \\\n g", "invalid-open": b"a 'b"},
    "oci_documents": {
        "valid-manifest": b'{"config":%s,"layers":[%s]}' % (OCI_BLOB % b"config.v1+json", OCI_BLOB % b"layer.v1.tar"),
        "valid-config": b'{"os":"linux","architecture":"arm","created":"2020-01-01T00:00:00Z","config":{"User":"a","Env":["A=b"],"Volumes":{"a/../b":{}},'
                        b'"Healthcheck":{"Test":["CMD","x"],"Interval":1}}}',
        "valid-bundle": b'{"process":{"args":["a"],"user":{"uid":1}}}',
    },
    "dhcp_reply": {
        "valid-search": DHCP_HEAD + b"\x06\x04\x0a\0\0\x01\x0f\x03a\nb\x77\x09\x01a\x01b\0\x01c\xc0\x02\xff",
        "valid-pointer-loop": DHCP_HEAD + b"\x77\x02\xc0\0",
    },
    "http": {
        "valid-get": b"GET /1.0/instances/a%2Fb?recursion=1&filter=name+eq+c1 HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n",
        "valid-length": b"POST /1.0 HTTP/1.1\r\nHost: t\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n{}GET / HTTP/1.0\r\n\r\n",
        "valid-chunked": b"PUT /1.0 HTTP/1.1\r\nHost: t\r\nTransfer-Encoding: chunked\r\n\r\n3;a=b\r\nabc\r\n0\r\nX: y\r\n\r\n",
        "valid-only-last-chunk": b"PUT / HTTP/1.1\r\nHost: t\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "both-lengths": b"PUT / HTTP/1.1\r\nHost: t\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    },
    "websocket": {
        "valid-masked": b"\x01\x82\0\0\0\0ab\x89\x80\0\0\0\0\x80\x81\0\0\0\0c\x88\x82\0\0\0\0\x03\xe8",
        "valid-unmasked": b"\x82\x7e\0\x80" + bytes(128) + b"\x8a\0",
    },
    "proxy": {
        "valid-1": b"PROXY TCP4 192.0.2.1 192.0.2.2 1024 8443\r\n",
        "valid-1-ipv6": b"PROXY TCP6 2001:db8::1 2001:db8::2 1024 8443\r\n",
        "valid-2": b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + bytes([192, 0, 2, 1, 192, 0, 2, 2, 4, 0, 32, 251]),
    },
    "simplestreams": {
        "valid-index": compact({"index": {"images": {"datatype": "image-downloads", "path": "streams/v1/images.json", "products": ["p"]}}}),
        "valid-products": product_list(),
        "deep": product_list().replace(b'"daily"', b"[" * DEEP + b"]" * DEEP),
    },
    "template": {
        "valid-values": b'{{ instance.name|upper }} {{ config_get("user.a", properties.default)|default:"x"|lower }} {# note #}',
        "valid-blocks": b'{% for name, d in devices -%}{% if d.type == "nic" and not ("a" in name or 1 != 2) %}a'
                        b"{% elif name not in config %}b{% else %}{{ path }}{% endif %}{%- endfor %}",
        "valid-longest-chain": b"{{ path" + b"|lower" * 1000 + b" }}{{ 0" + b" or 0" * 1000 + b" }}",
        "deep-brackets": b"{{ " + b"(" * DEEP + b" }}",
        "deep-blocks": b"{% if 1 %}" * 10_000,
    },
    "image_form": {"valid": b"".join(b'--b\r\nContent-Disposition: form-data; name=%s; filename="a\\"b"\r\n\r\n\r\n--a\r\n' % name
                                     for name in (b"metadata", b"rootfs")) + b"--b--\r\n"},
    "deflate_blocks": {f"valid-{name}": zlib.compress(plain, level, wbits=-15) for name, plain, level in (
        ("stored", b"abc", 0), ("fixed", b"abcabcabc", 6), ("dynamic", b"".join(b"%d," % (n * n) for n in range(200)), 6))},
    "qcow2": {"valid-2": qcow2_header(2), "valid-3": qcow2_header(3)},
    "disk_tables": {f"valid-{name}": start.ljust(2048, b"\0") for name, start in (
        ("qcow2", b"QFI\xfb\0\0\0\3"), ("vdi", bytes(64) + b"\x7f\x10\xda\xbe"), ("mbr", bytes(510) + b"\x55\xaa"),
        ("vmdk", b"KDMV".ljust(36, b"\0") + b"\1".ljust(64, b"\0") + b"createType"))},
    "yaml": {
        "valid": b"architecture: x86_64\ntemplates:\n  /etc/hosts:\n    when: [create, 'copy']\n    text: |\n      a\n    none: ~\n",
        "aliases": b"a: &x {b: c}\nd: {<<: *x}\n",
        "deep": b"[" * 2000,
    },
    "send_stream": {"valid": send_stream()},
    "sftp": {"valid": sftp_session()},
    "jwt": {
        "valid-rsa": token("PS256", {"kty": "RSA", "n": base64url(b"\xc1" * 256), "e": "AQAB"}, 256),
        "valid-ec": token("ES256", P256_GENERATOR, 64),
        "valid-ed25519": token("EdDSA", {"kty": "OKP", "crv": "Ed25519", "x": base64url(b"\x58" + b"\x66" * 31)}, 64),
        "deep": b'{"keys":' + b"[" * DEEP + b"]" * DEEP + b"}",
    },
    "filter": {
        "valid-joined": b"not name eq 'a b' and config.user.a ne \"\" or ephemeral eq true",
        "valid-pattern": b"devices.eth0.type eq ^(n|x)[a-z]{1,3}$ and status_code eq 103",
    },
    "schedule": {
        "valid-cron": b"*/15 1-5,22 ? jan-jun mon,FRI, 0 0 29 2 *",
        "valid-aliases": b"@daily,@startup, @weekly",
        "never": b"0 0 30 2 *",
    },
    "pattern": {"valid": b"snap%d-{{ creation_date|date:'2006-01-02_15.04.05 Mon Jan _2 MST -0700 PM' }}{{creation_date}}"},
    "json": {
        "valid": b'{"a":[1,-2.5e3,true,null,"\\u00e4\\"[{"],"b":{}}',
        "valid-deepest": b"[" * 200 + b"]" * 200,
        "deep": b'{"a":' * DEEP + b"1" + b"}" * DEEP,
        "number-out-of-range": b"[1e999]",
    },
    "time": {"valid": b"2026-02-28T12:34:56.789-05:30", "valid-far": b"9999-12-31T23:59:59.999999999-23:59"},
}
