#!/usr/bin/env -S ./dev explore
# The default profile of a project is created, renamed and deleted without an event.
setting one-server dir dir
troupe project create staging
troupe project rename staging shop
