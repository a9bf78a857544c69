#!/usr/bin/env -S ./dev explore
# A volume on a dir pool is copied while a guest writes to it: with its application, and by `storage volume copy`, `snapshot` and `export`.
# The large file gives the guest time to write between the copies of its log and its table.
setting one-server dir dir
troupe launch docker:10.77.0.254:5000/app:1 db
troupe exec db -- fill /data 20
troupe copy db web
troupe copy db test
troupe copy db web-old
