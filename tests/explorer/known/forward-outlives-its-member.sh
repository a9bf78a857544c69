#!/usr/bin/env -S ./dev explore
# The forced removal of a member leaves its forwards. A change of one succeeds, and gives it the member's number as its location.
setting cluster dir dir
troupe network create back
on c troupe network forward create back 192.0.2.1
troupe cluster remove c --force --yes
troupe network forward port add back 192.0.2.1 tcp 53 db
