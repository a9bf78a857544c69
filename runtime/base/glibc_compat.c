// Functions that are newer than glibc 2.34, so that the packaged programs load with that version.
// packaging/bundle.py names any other that a program starts to use.
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

int fsopen(const char* type, unsigned flags) { return (int)syscall(SYS_fsopen, type, flags); }

int fsconfig(int context, unsigned command, const char* key, const void* value, int auxiliary) {
  return (int)syscall(SYS_fsconfig, context, command, key, value, auxiliary);
}

int fsmount(int context, unsigned flags, unsigned attributes) {
  return (int)syscall(SYS_fsmount, context, flags, attributes);
}

int move_mount(int from_at, const char* from, int to_at, const char* to, unsigned flags) {
  return (int)syscall(SYS_move_mount, from_at, from, to_at, to, flags);
}

int open_tree(int at, const char* path, unsigned flags) { return (int)syscall(SYS_open_tree, at, path, flags); }

int mount_setattr(int at, const char* path, unsigned flags, struct mount_attr* attributes, size_t size) {
  return (int)syscall(SYS_mount_setattr, at, path, flags, attributes, size);
}

// For the static libarchive and libexpat.
void arc4random_buf(void* buffer, size_t size) {
  for (size_t done = 0; done < size;) {
    ssize_t got = getrandom((char*)buffer + done, size - done, 0);
    if (got < 0 && errno != EINTR) abort();
    if (got > 0) done += (size_t)got;
  }
}

// For the inline functions of <cmath> in the development build's precompiled header.
float hypotf(float x, float y) { return (float)__builtin_sqrt((double)x * x + (double)y * y); }
