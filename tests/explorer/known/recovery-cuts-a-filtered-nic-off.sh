#!/usr/bin/env -S ./dev explore
# `troupe recover` does not bring back the address that is reserved for a NIC with IP filtering. The filter of a running instance then drops all its packets.
setting one-server dir dir
world lose-database a
