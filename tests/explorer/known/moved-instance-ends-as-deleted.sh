#!/usr/bin/env -S ./dev explore
# The last event of an instance that has moved to another project is its deletion.
setting one-server dir dir
troupe launch guest web
troupe stop web
troupe move web db --target-project shop
