#!/usr/bin/env -S ./dev explore
# The placement of an import ignores the volumes of the instance. It chooses a member that lacks them, and is then refused.
setting cluster dir btrfs
troupe launch guest db --target a
troupe storage volume create main logs
troupe storage volume attach main logs db second /mnt/two
troupe export db ../one.tar
