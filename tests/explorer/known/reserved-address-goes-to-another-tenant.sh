#!/usr/bin/env -S ./dev explore
# An instance gets the address that is reserved for a stopped instance of another tenant.
setting one-server dir dir
troupe launch guest web --project acme
on tenant troupe config device override web eth0 ipv4.address=$BYSTANDER_ADDRESS --project acme
