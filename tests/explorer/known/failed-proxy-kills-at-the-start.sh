#!/usr/bin/env -S ./dev explore
# A proxy starts after the init process. If it cannot listen, the start fails and kills that process, which has begun to write.
setting one-server dir dir
troupe create guest web
troupe config device add web second proxy listen=tcp:10.77.0.1:8443 connect=tcp:0.0.0.0:7
troupe start web
troupe start web
troupe start web
