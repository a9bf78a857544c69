"""The web UI's files: where the daemon finds them, and with which headers it serves them. The daemon runs from a folder of the test's own,
so that it does not matter whether a UI has been built."""

import contextlib
import gzip
import http.client
import os
import pathlib
import shutil
import tempfile
import unittest

from browser_e2e import ask
from https_e2e import HttpsTest
from identities import context_of
from troupe_e2e import BIN, COMMAND_SECONDS

SCRIPT = "/ui/assets/main-0a1b.js"
POLICY = ("default-src 'none'; script-src 'self' 'sha256-WOBEC53k/Frznt2TagBBRITXlj8wQ4EBJqtZlrINnmo='; style-src 'self'; img-src 'self' data: blob:; font-src 'self'; connect-src 'self'; "
          "base-uri 'none'; form-action 'self'; frame-ancestors 'none'")


def write_ui(folder, page):
    (folder / "assets").mkdir(parents=True)
    for name, text in (("index.html", page), ("assets/main-0a1b.js", b"run()")):
        (folder / name).write_bytes(text)
        (folder / f"{name}.gz").write_bytes(gzip.compress(text))
        (folder / f"{name}.br").write_bytes(b"brotli of " + text)


class ServedTest(HttpsTest):
    bare = True

    @classmethod
    def prepare(cls):
        cls.root = pathlib.Path(tempfile.mkdtemp(dir="/var/tmp"))
        cls.addClassCleanup(shutil.rmtree, cls.root)
        programs = cls.root / "lib/troupe"
        programs.mkdir(parents=True)
        for program in BIN.glob("troupe-*"):
            (programs / program.name).symlink_to(program)
        cls.program = shutil.copy(BIN / "trouped", programs)
        cls.built, cls.installed = cls.root / "lib/ui", cls.root / "share/troupe/ui"

    def setUp(self):
        super().setUp()
        write_ui(self.installed, b"<p>installed")
        for folder in (self.built, self.installed):
            self.addCleanup(shutil.rmtree, folder, ignore_errors=True)

    def get(self, path, **headers):
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=context_of(), timeout=COMMAND_SECONDS)) as connection:
            return ask(connection, "GET", path, **headers)


class OwnUiTest(ServedTest):
    def test_the_built_one_goes_before_the_installed_one(self):
        self.assertEqual(self.get("/ui/").body, b"<p>installed")
        write_ui(self.built, b"<p>built")
        self.assertEqual(self.get("/ui/").body, b"<p>built")

    def test_without_one_a_browser_is_told_so(self):
        shutil.rmtree(self.installed)
        self.assertEqual(self.get("/", Accept="text/html").headers["Location"], "/ui/")
        answer = self.get("/ui/", Accept="text/html")
        self.assertEqual((answer.status, answer.headers.get_content_type()), (404, "text/plain"))
        self.assertIn(b"No web UI is installed", answer.body)

    def test_pages_are_asked_for_again_and_assets_never(self):
        for path in ("/ui", "/ui/", "/ui/instances/web", "/ui/assets"):
            page = self.get(path)
            self.assertEqual((page.body, page.headers["Cache-Control"]), (b"<p>installed", "no-cache"), path)
        script = self.get(SCRIPT)
        self.assertEqual((script.headers["Content-Type"], script.headers["Cache-Control"]), ("text/javascript", "public, max-age=31536000, immutable"))
        missing = self.get("/ui/assets/main-ffff.js")
        self.assertEqual((missing.status, missing.headers["Cache-Control"]), (404, None))
        for answer in (page, script):
            self.assertEqual([answer.headers.get_all(name) for name in ("Content-Security-Policy", "X-Content-Type-Options", "Referrer-Policy")],
                             [[POLICY], ["nosniff"], ["no-referrer"]])

    def test_the_encoding_that_is_wanted_most_is_sent(self):
        for accepted, sent in {"gzip, deflate, br, zstd": "br", "gzip": "gzip", "br;q=0, gzip": "gzip", "BR; q=0.5, gzip;q=0.8": "gzip", "*": "br",
                               "*, br;q=0.000": "gzip", "br;q=0,gzip;q=0": None, "*;q=0": None, "brotli": None, "": None}.items():
            answer = self.get(SCRIPT, Accept_Encoding=accepted)
            self.assertEqual((answer.headers["Content-Encoding"], answer.headers["Vary"]), (sent, "Accept-Encoding"), accepted)
            self.assertEqual(gzip.decompress(answer.body) if sent == "gzip" else answer.body, b"brotli of run()" if sent == "br" else b"run()")
        (self.installed / "index.html.br").unlink()
        self.assertEqual(self.get("/ui/any", Accept_Encoding="br, gzip").headers["Content-Encoding"], "gzip")

    def test_what_a_browser_has_is_not_sent_again(self):
        etag = self.get("/ui/").headers["ETag"]
        for known in (etag, f'"other", W/{etag}'):
            answer = self.get("/ui/", If_None_Match=known)
            self.assertEqual((answer.status, answer.body, answer.headers["ETag"]), (304, b"", etag))
        self.assertEqual(self.get("/ui/", If_None_Match=etag, Accept_Encoding="br").status, 200)
        page, newer = self.installed / "index.html", self.installed / "newer"
        newer.write_bytes(b"<p>upgraded!")  # as a package does it: of the same size and date
        os.utime(newer, ns=(0, page.stat().st_mtime_ns))
        newer.rename(page)
        self.assertEqual(self.get("/ui/", If_None_Match=etag).body, b"<p>upgraded!")

    def test_scripts_load_by_any_name_of_the_server(self):
        self.assertEqual(self.get(SCRIPT, Host="lab.example", Origin="https://lab.example").status, 200)  # modules are asked for with an Origin
        proxied = {"Host": "lab.example", "Origin": "https://other.example"}  # the page must load in order to name this problem
        script = self.get(SCRIPT, **proxied)
        self.assertEqual((script.status, script.headers["Access-Control-Allow-Origin"]), (200, None))
        self.assertEqual(self.get("/1.0", **proxied).status, 403)

    def test_answers_of_the_api_cannot_run(self):
        for path in ("/1.0", "/1.0/instances", "/nothing"):
            headers = self.get(path).headers
            self.assertEqual(headers.get_all("X-Content-Type-Options"), ["nosniff"], path)
            self.assertRegex(headers["Content-Security-Policy"], "^sandbox;")


class NamedUiTest(ServedTest):
    @classmethod
    def prepare(cls):
        super().prepare()
        write_ui(cls.root / "named", b"<p>named")
        cls.process_env = {"LXD_UI": str(cls.root / "named")}

    def test_it_goes_first_and_may_have_inline_styles(self):
        page = self.get("/ui/")
        self.assertEqual((page.body, page.headers.get_all("Content-Security-Policy")), (b"<p>named", ["frame-ancestors 'self'"]))
        self.assertEqual(self.get(SCRIPT).headers["Cache-Control"], "no-cache")  # not all of lxd-ui's assets are named by their content


if __name__ == "__main__":
    unittest.main()
