#!/usr/bin/env -S ./dev explore
# lxc, cp and scp write the files into /srv.
setting two-clients dir dir
troupe launch guest web
troupe file push --recursive . web/srv/
