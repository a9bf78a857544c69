#!/usr/bin/env -S ./dev explore
# A volume on a dir pool is copied while a guest writes to it: with its application, and by `storage volume copy`, `snapshot` and `export`.
setting one-server dir dir
troupe launch docker:10.77.0.254:5000/app:1 db
troupe copy db web
troupe copy db test
troupe copy db web-old
