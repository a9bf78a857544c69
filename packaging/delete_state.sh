# Shared by ./dev and the package, which has a copy in its script after removal.

# Every mount point, with a "/" after it, between line ends.
mount_points() {
  echo
  awk '{ print $5 "/" }' /proc/self/mountinfo | sed 's/\\\([0-7]\{3\}\)/\\0\1/g' | while read -r line; do printf '%b\n' "$line"; done
}

# delete_state FOLDER: all of it but what is mounted there, which is somebody else's once the daemon has cleared the host.
delete_state() (
  case $1 in /*/*) ;; *) echo "Not deleted, because it is not a state directory: \"$1\"" >&2; exit 1 ;; esac
  [ -r /proc/self/mountinfo ] || exit 1
  newline='
'
  case $(mount_points)$newline in
    *"$newline$1/$newline"*) [ -n "${inside:-}" ] && { echo "Not deleted, because it is a mount point: $1" >&2; return; } ;;
    *"$newline$1/"*) ;;
    *) rm -rf -- "$1" 2>/dev/null || { chattr -R -f -i -a -- "$1" || true; rm -rf -- "$1"; }; return ;;
  esac
  inside=yes
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    if [ -e "$entry" ] || [ -L "$entry" ]; then delete_state "$entry"; fi
  done
  rmdir --ignore-fail-on-non-empty -- "$1" 2>/dev/null || true
)
