#!/usr/bin/env -S ./dev explore
# The restore of a running instance replaces its data, and then the start fails. The error names only the cause of that.
setting one-server dir dir
troupe launch guest web
troupe config device add web second nic nictype=physical parent=tap0
troupe snapshot web monday
troupe restore web monday
