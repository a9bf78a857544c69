#!/usr/bin/env -S ./dev explore
# A copy that does not fit fills its pool before it fails. The trash gives way to it, although the space is freed again.
setting one-server btrfs btrfs
troupe launch guest db
troupe stop db
troupe delete db --trash
troupe launch guest test --storage spare
troupe exec test -- fill / 100
troupe copy test web --storage main
troupe launch guest web-old --storage spare
troupe stop test
troupe start test
troupe stop test
