"""The daily jobs of an administrator in the web UI, in Chromium: forms, backups, shells and drafts."""

import unittest

from identities import free_port
from troupe_e2e import DaemonTest
from ui_stage import need_browser, play


class DailyWork(DaemonTest):
    process_env = {"TROUPE_FAULTS": ""}

    @classmethod
    def prepare(cls):
        need_browser()

    def test_daily_work(self):
        play("daily.mjs", self.daemon, port=free_port())


if __name__ == "__main__":
    unittest.main()
