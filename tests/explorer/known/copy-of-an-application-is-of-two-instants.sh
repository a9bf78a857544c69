#!/usr/bin/env -S ./dev explore
# The root disk and the volume of a running application are copied one after the other, and it writes in between.
# The snapshots only make that time longer.
setting one-server dir btrfs
troupe launch docker:10.77.0.254:5000/app:1 db
troupe snapshot db s1
troupe snapshot db s2
troupe snapshot db s3
troupe snapshot db s4
troupe snapshot db s5
troupe snapshot db s6
troupe snapshot db s7
troupe snapshot db s8
troupe snapshot db s9
troupe snapshot db s10
troupe snapshot db s11
troupe snapshot db s12
troupe copy db test
