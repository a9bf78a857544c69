#!/usr/bin/env -S ./dev explore
# The plan promises a rollback, but the pool is too full for the trash to keep the failed version. The application stays broken.
setting one-server btrfs dir
troupe launch docker:10.77.0.254:5000/app:1 db
troupe exec db -- fill /data 92
troupe update db docker:10.77.0.254:5000/app:broken --yes --timeout 3
