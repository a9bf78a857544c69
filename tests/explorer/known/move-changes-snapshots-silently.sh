#!/usr/bin/env -S ./dev explore
# The snapshots of an instance get its new pool, and have no event. The move of a volume changes snapshots in the same way.
setting one-server dir dir
troupe launch guest web
troupe snapshot web monday
troupe stop web
troupe move web --storage spare
