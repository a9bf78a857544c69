#!/usr/bin/env -S ./dev explore
# The second option replaces the first, and the command does not say so.
setting one-server dir dir
troupe sink create audit file --filter 'default.instance.>' --filter 'shop.>'
