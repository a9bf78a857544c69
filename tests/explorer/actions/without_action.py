"""Why a command of `troupe` has no action. tests/e2e/explorer_test.py fails for a command that has neither."""

import re

REASONS = [  # a pattern of the commands, and the reason
    (r"(.* )?(list|list-tokens|list-leases|show|show-log|get|get-property|get-default|info|explain|status|health|doctor|describe|pull|browse)"
     r"|top|wait|logs|id|waitready|version|monitor|history|actors|trace|audit|help|completion|manual|project (shares|usage)"
     r"|apply (convert|export)|image (export|tree|serve)|operation (follow|wait)|cluster (backup|what-if)", "it changes nothing on a server"),
    (r"(remote|alias) .*|project switch", "it changes only the client's configuration"),
    (r"shell|console|ui|operation attach|(storage volume )?file (edit|mount|sftp)", "it is interactive, and sends the requests of exec or of file push"),
    (r"query|bus call", "it sends any request; those of the other commands have actions"),
    (r"init|cluster (enable|join|form)", "the set-up of each run does this"),
    (r"config trust (edit|remove)", "the only certificates are those through which the explorer acts"),
    (r"image (build|refresh)|takeover", "it needs a mirror, an image server or LXD"),
    (r"config uefi .*", "the explorer's VMs boot without UEFI"),
    (r"network (load-balancer|peer) .*|storage bucket .*|cloud .*", "the explorer has no OVN, no RADOS gateway and no cloud"),
    (r"subscription delete", "only a program that reads events creates a subscription"),
    (r"cluster (rename|set-address|update-certificate)", "the explorer knows each member by its host's name and address"),
    (r"cluster recover", "it is part of `world lose-quorum`"),
    (r"backup recover", "it runs on an empty host at the end of each run that has backups"),
]


def reason_for(command):
    return next((reason for pattern, reason in REASONS if re.fullmatch(pattern, command)), None)
