#!/usr/bin/env -S ./dev explore
# The export of a system container lacks its volume, and the command does not say so.
setting one-server dir dir
troupe launch guest web
troupe storage volume create main data
troupe storage volume attach main data web extra /mnt/one
troupe export web ../one.tar
