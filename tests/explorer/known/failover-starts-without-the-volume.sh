#!/usr/bin/env -S ./dev explore
# The standby's profile lacks a disk that the source's has. The failover starts the guest without it, and does not say so.
setting two-servers dir dir
troupe storage volume create main data
troupe storage volume attach-profile main data default common /mnt/one
troupe launch guest web
on b troupe replication-job create standby source.token=$TOKEN projects=default
on b troupe replication-job run standby
on b troupe replication-job failover standby
