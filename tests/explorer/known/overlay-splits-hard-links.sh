#!/usr/bin/env -S ./dev explore
# On a dir pool, a change through one name of an image's file does not reach its other name. That still counts two names, and a copy has one.
setting one-server dir btrfs
troupe launch guest web
troupe stop web
troupe publish web --alias golden
troupe launch golden db
troupe exec db -- sh -c 'exec <&- >/srv/one; sleep 0.3; echo text'
troupe restart db
troupe restart db
troupe restart db
troupe stop db
troupe copy db test --storage spare
