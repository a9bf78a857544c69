#!/usr/bin/env -S ./dev explore
# No event has the ID of an applied document.
setting one-server dir dir
troupe apply -f - <<<'{"name": "site", "instances": [], "storage_volumes": [{"name": "data", "pool": "main", "config": {}}]}'
