#!/usr/bin/env -S ./dev explore
# The identities of a renamed group list its new name, and have no event. Neither have the members of a cluster group.
setting one-server dir dir
troupe auth group create staff
troupe auth identity create bearer/robot
troupe auth identity group add bearer/robot staff
troupe auth group rename staff guests
