// System calls for isolation_test.py that BusyBox has no command for.
//
//   isolation_probe service PROGRAM...  runs a program with a session keyring that holds the key "of-host"
//   isolation_probe add NAME            adds a key to the session keyring
//   isolation_probe find NAME           prints whether the session keyring has the key
//   isolation_probe serve PATH          greets each client of a unix socket, in the background

#include <cstdio>
#include <linux/keyctl.h>
#include <string_view>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

namespace {

bool add_key(const char* name) { return ::syscall(SYS_add_key, "user", name, "x", 1, KEY_SPEC_SESSION_KEYRING) >= 0; }

bool has_key(const char* name) {
  return ::syscall(SYS_keyctl, KEYCTL_SEARCH, KEY_SPEC_SESSION_KEYRING, "user", name, 0) >= 0;
}

int serve(std::string_view path) {
  sockaddr_un name{AF_UNIX, {}};
  path.copy(name.sun_path, sizeof name.sun_path - 1);
  int listener = ::socket(AF_UNIX, SOCK_STREAM, 0);
  if (::bind(listener, reinterpret_cast<sockaddr*>(&name), sizeof name) < 0) return 1;
  if (::listen(listener, 1) < 0 || ::daemon(0, 0) < 0) return 1;
  for (int client = 0; (client = ::accept(listener, nullptr, nullptr)) >= 0; ::close(client))
    ::send(client, "hello", 5, MSG_NOSIGNAL);
  return 1;
}

} // namespace

int main(int argc, char** argv) {
  if (argc < 3) return 64;
  std::string_view command = argv[1];
  if (command == "add") return add_key(argv[2]) ? 0 : 1;
  if (command == "find") return std::puts(has_key(argv[2]) ? "yes" : "no") < 0 ? 1 : 0;
  if (command == "serve") return serve(argv[2]);
  if (::syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, nullptr) >= 0 && add_key("of-host"))
    ::execvp(argv[2], argv + 2);
  return 1;
}
