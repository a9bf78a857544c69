# Shared by the package's postinst and the tarball's installer, which have copies.

# The daemon runs from hard links, so that it finds the programs of its own release until it is restarted, although an
# upgrade has replaced the files.
link_programs() {
  here=/usr/lib/troupe
  fresh=$(mktemp -d $here/run.XXXXXX)
  chmod 755 "$fresh"
  cp -pl $here/trouped $here/troupe-* "$fresh"
  ln -sfnT "${fresh##*/}" $here/next
  mv -T $here/next $here/current
}

# But those of a daemon that was not restarted, since the host's policy forbids it.
remove_old_programs() {
  main=$(systemctl show -P MainPID troupe.service 2>/dev/null || true)
  for folder in /usr/lib/troupe/run.*; do
    [ "$folder" -ef /usr/lib/troupe/current ] || [ "$folder/trouped" -ef "/proc/${main:-0}/exe" ] || rm -rf "$folder"
  done
}

# systemd-sysctl honors the administrator's files. A value that is higher already stays until the next boot.
raise_kernel_limits() {
  sed -n 's/^-\?\([a-z].*\) = /\1 /p' /usr/lib/sysctl.d/10-troupe.conf | tr . / | while read -r key wanted; do
    [ -e "/proc/sys/$key" ] && [ "$(cat "/proc/sys/$key")" -lt "$wanted" ] || continue
    [ -w "/proc/sys/$key" ] && /lib/systemd/systemd-sysctl --prefix="/$key" || echo "Cannot raise /proc/sys/$key to $wanted" >&2
  done
}
