"""Debian's nginx and PostgreSQL from a Compose file. The rows survive an update, a failed update, and a backup and restore."""

import json
import unittest
import urllib.request

from debian_applications import DATA, push
from identities import free_port
from oci_registry import RegistryTest


class Stack(RegistryTest):
    pool_config = "{size: 6GiB}"

    def test_the_rows_survive(self):
        troupe, stack, port = self.daemon.troupe, self.daemon.tag, free_port()
        web, db, file = f"{stack}-web", f"{stack}-db", self.daemon.home / "compose.yaml"
        file.write_text(json.dumps({"name": stack, "services": {
            "db": {"image": push(self.registry, "postgres"), "healthcheck": {"test": ["CMD", "pg_isready"]}},
            "web": {"image": push(self.registry, "nginx"), "ports": [f"127.0.0.1:{port}:80"], "depends_on": {"db": {"condition": "service_healthy"}}}}}))
        troupe("apply", "-f", file, timeout=600)

        def sql(statement):
            self.await_health(db, "healthy")
            return self.daemon.exec(web, "psql", "-h", "db", "-U", "postgres", "-qAtc", statement).stdout.strip()
        sql("create table orders as select generate_series(1, 1000) as number")
        total = "select count(*), sum(number) from orders"
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/") as page:
            self.assertIn(b"Welcome to nginx", page.read())
        self.await_output(web, '"GET / HTTP/1.1" 200')

        push(self.registry, "postgres", env="RELEASE=2")
        troupe("update", db, "--yes")
        self.assertEqual((self.sh(db, "echo $RELEASE"), sql(total)), ("2", "1000|500500"))
        self.assertIn("received fast shutdown request", self.output(db))

        push(self.registry, "postgres", env="RELEASE=3", cmd=["sh", "-c", f"rm -r {DATA}/base {DATA}/global; exec start-postgres"])
        self.assertIn("was rolled back", self.refusal("update", db, "--yes"))
        self.assertEqual((self.sh(db, "echo $RELEASE"), sql(total)), ("2", "1000|500500"))

        troupe("backup-job", "create", "nightly", f"repository={self.daemon.home}/backups", "password=secret")
        troupe("backup-job", "run", "nightly", timeout=600)
        sql("drop table orders")
        troupe("stop", db)
        troupe("backup", "restore", "nightly", db, "--in-place", "--with-volumes", timeout=600)
        troupe("start", db)
        self.assertEqual(sql(total), "1000|500500")
        self.assertEqual(troupe("apply", "diff", "-f", file, "--exit-code").returncode, 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
