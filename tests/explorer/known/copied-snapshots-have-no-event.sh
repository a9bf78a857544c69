#!/usr/bin/env -S ./dev explore
# A snapshot that comes with a copy, an import or a restore from the trash has no event.
setting one-server dir dir
troupe launch guest web
troupe snapshot web monday
troupe copy web db
