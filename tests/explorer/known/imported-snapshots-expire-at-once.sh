#!/usr/bin/env -S ./dev explore
# The snapshots of an old export are imported, and deleted at once without a word.
setting one-server dir dir
troupe launch guest web
troupe config set web snapshots.expiry=90M
troupe snapshot web monday
troupe export web ../one.tar
world pass-hours 25
troupe import ../one.tar db
