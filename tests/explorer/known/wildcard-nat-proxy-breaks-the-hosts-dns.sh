#!/usr/bin/env -S ./dev explore
# The proxy also gets what the host sends to its own resolver.
setting one-server dir dir
troupe launch guest web
troupe config device override web eth0 ipv4.address=10.88.0.200
troupe config device add web extra proxy listen=udp:0.0.0.0:53 connect=udp:0.0.0.0:7 nat=true
