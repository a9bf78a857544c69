#!/usr/bin/env -S ./dev explore
# A forward of the address and port of the daemon's API is accepted, and locks its remote clients out.
setting one-server dir dir
troupe launch guest web
troupe network create back
troupe network attach back web extra
troupe network forward create back 10.77.0.1
troupe network forward port add back 10.77.0.1 tcp 8443 web
