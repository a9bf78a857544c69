#!/usr/bin/env -S ./dev explore
# A restore kills a running instance, which may be writing to a volume that is not restored.
setting one-server dir dir
troupe launch guest web
troupe snapshot web monday
troupe restore web monday
