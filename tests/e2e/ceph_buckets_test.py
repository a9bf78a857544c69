"""Buckets of the driver cephobject, against a real radosgw. The S3 client is boto3."""

import concurrent.futures
import contextlib
import http.client
import json
import unittest

import boto3
import botocore.config
import botocore.exceptions

import resource_contract_test as contract
from ceph_e2e import Ceph
from https_e2e import RolesTest
from identities import Identity
from troupe_e2e import eventually

POOLS = "/1.0/storage-pools"
POOL = f"{POOLS}/objects"
BUCKETS = f"{POOL}/buckets"
ceph = endpoint = None


def setUpModule():
    global ceph, endpoint
    ceph = Ceph()
    unittest.addModuleCleanup(ceph.close)
    endpoint = ceph.start_gateway()


def pool(name="objects", **config):
    return {"name": name, "driver": "cephobject", "config": {"cephobject.cluster_name": ceph.name, "cephobject.radosgw.endpoint": endpoint, **config}}


def in_gateway(what):
    return json.loads(ceph.tool("radosgw-admin", what, "list"))


def s3(key):
    return boto3.client("s3", endpoint_url=endpoint, aws_access_key_id=key["access-key"], aws_secret_access_key=key["secret-key"], region_name="us-east-1",
                        config=botocore.config.Config(proxies={}, retries={"max_attempts": 0}, s3={"addressing_style": "path"}))


def abilities(key, bucket):
    """Of "read" and "write"."""
    out = set()
    with contextlib.closing(s3(key)) as client:
        for name, call in (("read", lambda: client.list_objects(Bucket=bucket)), ("write", lambda: client.put_object(Bucket=bucket, Key="probe", Body=b"x"))):
            with contextlib.suppress(botocore.exceptions.ClientError):
                call()
                out.add(name)
    return out


class WithPool:
    provides = "ceph"

    @classmethod
    def furnish(cls):
        status, error = cls.daemon.outcome("POST", POOLS, pool())
        assert status == 201, error

    def setUp(self):
        super().setUp()
        self.addCleanup(lambda: self.assertEqual(in_gateway("user") + in_gateway("bucket"), []))


class Contract(WithPool, contract.ContractTest):
    pass


class Crashes(WithPool, contract.CrashTest):
    def test_after_a_kill_exactly_the_recorded_keys_work(self):
        self.expect(201, "POST", BUCKETS, {"name": "kept"})
        self.addCleanup(self.expect, 200, "DELETE", f"{BUCKETS}/kept")
        keys = f"{BUCKETS}/kept/keys"
        old, new = ({"name": "k", "role": "admin", "access-key": word, "secret-key": word} for word in ("old", "new"))
        self.expect(201, "POST", keys, old)
        for point, works, fails in (("bucket.change/acted", old, new), ("committed", new, old)):
            self.expect(200, "POST", "/internal/faults", {"arm": f"storage_bucket_key.update/{point}=kill"})
            self.assertRaises((OSError, http.client.HTTPException), self.daemon.outcome, "PUT", f"{keys}/k", new)
            self.daemon.process.wait()
            self.daemon.start()
            eventually(lambda: "running" not in self.daemon.get("/1.0/operations"), "the recovery")
            self.assertEqual([abilities(works, "kept"), abilities(fails, "kept")], [{"read", "write"}, set()], point)


class Buckets(WithPool, contract.Requests, RolesTest):
    driver = "dir"

    def create(self, name, buckets=BUCKETS, query="", **config):
        """Returns its key "admin"."""
        status, envelope = self.daemon.request("POST", buckets + query, {"name": name, "config": config})
        self.assertEqual(status, 201, envelope)
        self.addCleanup(self.daemon.outcome, "DELETE", f"{buckets}/{name}{query}")
        return envelope["metadata"]

    def add_key(self, bucket, name, **more):
        status, envelope = self.daemon.request("POST", f"{BUCKETS}/{bucket}/keys", {"name": name, **more})
        self.assertEqual(status, 201, envelope)
        return envelope["metadata"]

    def test_keys_have_their_role_and_only_their_bucket(self):
        admin, other = self.create("photos"), self.create("others")
        self.assertEqual(self.daemon.get(f"{BUCKETS}/photos")["s3_url"], f"{endpoint}/photos")
        reader = self.add_key("photos", "reader")
        self.assertEqual([abilities(key, "photos") for key in (admin, reader, other)], [{"read", "write"}, {"read"}, set()])
        self.assertRaises(botocore.exceptions.ClientError, s3(admin).create_bucket, Bucket="more")
        self.expect(200, "PATCH", f"{BUCKETS}/photos/keys/reader", {"role": "admin"})
        self.assertEqual(abilities(reader, "photos"), {"read", "write"})
        self.expect(200, "PUT", f"{BUCKETS}/photos/keys/reader", {"role": "read-only"})
        renewed = self.daemon.get(f"{BUCKETS}/photos/keys/reader")
        self.expect(200, "DELETE", f"{BUCKETS}/photos/keys/admin")
        self.assertEqual([abilities(key, "photos") for key in (admin, reader, renewed)], [set(), set(), {"read"}])

    def test_an_access_key_cannot_be_taken_from_its_owner(self):
        admin, other = self.create("photos"), self.create("others")
        for key in (admin, other):
            self.assertIn("already in use", self.expect(409, "POST", f"{BUCKETS}/photos/keys", {"name": "thief", "access-key": key["access-key"]}))
        self.assertEqual([abilities(admin, "photos"), abilities(other, "others")], [{"read", "write"}] * 2)

    def test_keys_that_are_created_at_once_all_work(self):
        self.create("photos")
        with concurrent.futures.ThreadPoolExecutor() as threads:
            keys = list(threads.map(lambda number: self.add_key("photos", f"k{number}"), range(6)))
        self.assertEqual([abilities(key, "photos") for key in keys], [{"read"}] * 6)

    def test_the_size_is_a_quota_and_a_deletion_takes_the_objects(self):
        client = s3(self.create("small", size="1MiB"))
        self.assertRaisesRegex(botocore.exceptions.ClientError, "QuotaExceeded", client.put_object, Bucket="small", Key="large", Body=bytes(2 << 20))
        self.expect(200, "PATCH", f"{BUCKETS}/small", {"config": {"size": ""}})
        client.put_object(Bucket="small", Key="large", Body=bytes(2 << 20))
        self.assertIn(f"{BUCKETS}/small", self.expect(400, "DELETE", POOL))
        self.expect(200, "DELETE", f"{BUCKETS}/small")
        self.assertNotIn("Contents", s3(self.create("small")).list_objects(Bucket="small"))

    def test_a_name_that_another_has_is_refused_and_stays_intact(self):
        theirs = {"access-key": "theirs", "secret-key": "theirs"}
        ceph.tool("radosgw-admin", "user", "create", "--uid=foreign", "--display-name=foreign", "--access-key=theirs", "--secret=theirs")
        self.addCleanup(ceph.tool, "radosgw-admin", "user", "rm", "--uid=foreign", "--purge-data")
        s3(theirs).create_bucket(Bucket="taken")
        self.expect(201, "POST", "/1.0/projects", {"name": "team"})
        self.addCleanup(self.expect, 200, "DELETE", "/1.0/projects/team")
        teams = self.create("teams", query="?project=team")
        for name in ("foreign", "taken", "teams"):
            self.assertIn("already has", self.expect(409, "POST", BUCKETS, {"name": name}))
        self.assertEqual([abilities(theirs, "taken"), abilities(teams, "teams")], [{"read", "write"}] * 2)
        self.assertEqual([self.daemon.get(BUCKETS), self.daemon.get(f"{BUCKETS}?all-projects=true")], [[], [f"{BUCKETS}/teams?project=team"]])
        self.assertIn("empty", self.expect(400, "PATCH", "/1.0/projects/team", {"config": {"features.storage.buckets": "false"}}))

    def test_only_who_may_edit_a_bucket_sees_its_secrets(self):
        secret = self.create("photos")["secret-key"]
        self.group("viewers", ("server", "/1.0", "viewer"))
        viewer = Identity(self.folder, "viewer")
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "viewer", "certificate": viewer.base64, "groups": ["viewers"]})
        self.expect(201, "POST", "/1.0/projects", {"name": "heir", "config": {"features.storage.buckets": "false"}})
        self.addCleanup(self.expect, 200, "DELETE", "/1.0/projects/heir")
        tenant = Identity(self.folder, "tenant")
        self.trust(tenant, restricted=True, projects=["heir"])
        for client, query in ((viewer, "recursion=1"), (tenant, "recursion=1&project=heir")):
            status, answer = self.call("GET", f"{BUCKETS}/photos/keys?{query}", None, client)[:2]
            self.assertEqual(status, 200)
            self.assertIn("admin", str(answer))
            self.assertNotIn(secret, str(answer))
        self.assertEqual(self.call("POST", f"{BUCKETS}/photos/keys?project=heir", {"name": "own"}, tenant)[0], 403)
        self.assertNotIn(secret, str([self.daemon.get(url) for url in ("/1.0/events/history?all-projects=true", "/1.0/operations?recursion=1")]))

    def test_the_prefix_and_the_default_size_of_the_pool_apply(self):
        self.expect(201, "POST", POOLS, pool("second", **{"cephobject.bucket.name_prefix": "site-", "volume.size": "5MiB"}))
        self.addCleanup(self.expect, 200, "DELETE", f"{POOLS}/second")
        admin = self.create("photos", f"{POOLS}/second/buckets")
        self.expect(200, "PATCH", f"{POOLS}/second", {"config": {"cephobject.bucket.name_prefix": "later-"}})
        shown = self.daemon.get(f"{POOLS}/second/buckets/photos")
        self.assertEqual([shown["s3_url"], shown["config"], abilities(admin, "site-photos")], [f"{endpoint}/site-photos", {"size": "5MiB"}, {"read", "write"}])

    def test_the_client_prints_new_keys(self):
        def key_in(*args):
            return dict(zip(("access-key", "secret-key"), (line.split(": ")[1] for line in self.daemon.troupe("storage", "bucket", *args).stdout.splitlines())))
        admin = key_in("create", "objects", "photos", "size=1GiB")
        self.addCleanup(self.daemon.troupe, "storage", "bucket", "delete", "objects", "photos")
        reader = key_in("key", "create", "objects", "photos", "reader", "--secret-key", "a/b+c")
        self.assertEqual([abilities(admin, "photos"), abilities(reader, "photos"), reader["secret-key"]], [{"read", "write"}, {"read"}, "a/b+c"])
        self.assertIn(f"{endpoint}/photos", self.daemon.troupe("storage", "bucket", "list", "objects").stdout)

    def test_a_gateway_that_does_not_answer_refuses_the_pool_and_the_bucket(self):
        silent = {"cephobject.radosgw.endpoint": "http://127.0.0.1:1"}
        self.assertIn("127.0.0.1", self.daemon.outcome("POST", POOLS, pool("silent", **silent))[1])
        self.expect(200, "PATCH", POOL, {"config": silent})
        self.addCleanup(self.expect, 200, "PATCH", POOL, {"config": {"cephobject.radosgw.endpoint": endpoint}})
        self.assertIn("127.0.0.1", self.daemon.outcome("POST", BUCKETS, {"name": "photos"})[1])
        self.assertEqual(self.daemon.get(BUCKETS), [])
        self.assertIn("only buckets", self.daemon.outcome("POST", f"{POOL}/volumes/custom", {"name": "v"})[1])


if __name__ == "__main__":
    unittest.main()
