#!/usr/bin/env -S ./dev explore
# The command succeeds without a word, although it has not reached the instances of an offline member.
setting cluster dir dir
troupe launch guest web --target b
world switch-off b
troupe stop --all
