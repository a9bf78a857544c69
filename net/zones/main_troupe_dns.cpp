// troupe-dns: gives the network zones to secondary DNS servers. It outlives the daemon.
//
//   troupe-dns DIRECTORY ADDRESS PORT [ADDRESS PORT]...
//       Serves the file DIRECTORY/zones (see zone.hpp), and reads it again at SIGHUP. Once it listens, it runs as the
//       user nobody with DIRECTORY as its root. Exit code 2: it cannot listen.
//   troupe-dns --check
//       Validates the records on standard input, one per line. Prints the number of the first invalid one and why.

#include "net/zones/helper/zone_server.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <csignal>
#include <fstream>
#include <grp.h>
#include <iostream>
#include <openssl/crypto.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

namespace {

using namespace troupe;

// ldns cuts off a number that is too large for its field.
bool keeps_numbers(const ldns_rr* record, const std::string& line) {
  constexpr size_t first_field = 4;
  auto words = split_nonempty(line, ' ');
  for (size_t i = 0; i < ldns_rr_rd_count(record) && first_field + i < words.size() && words[first_field] != "\\#";
       ++i) {
    auto type = ldns_rdf_get_type(ldns_rr_rdf(record, i));
    if (type != LDNS_RDF_TYPE_INT8 && type != LDNS_RDF_TYPE_INT16) break;
    auto word = words[first_field + i];
    if (word.find_first_not_of("+-0123456789") != std::string_view::npos) continue; // a mnemonic
    auto typed = parse_number<int64_t>(word.substr(word.starts_with('+') ? 1 : 0));
    if (!typed || *typed >> (type == LDNS_RDF_TYPE_INT8 ? 8 : 16) != 0) return false;
  }
  bool has_parameters = ldns_rr_get_type(record) == LDNS_RR_TYPE_SVCB || ldns_rr_get_type(record) == LDNS_RR_TYPE_HTTPS;
  return !has_parameters || std::ranges::none_of(words, [](std::string_view word) {
    return word.starts_with("port=") && parse_number<uint64_t>(word.substr(5)) > UINT16_MAX;
  });
}

int check_records() {
  std::string why;
  int number = 1;
  for (std::string line; std::getline(std::cin, line); ++number) {
    auto record = dns::parse_record(line, why);
    if (record && !keeps_numbers(record.get(), line)) {
      record.reset();
      why = "A number is out of range";
    }
    if (record && ldns_rr_get_type(record.get()) != LDNS_RR_TYPE_SOA) continue;
    std::cout << number << ": " << (record ? "The SOA record is generated" : why);
    break;
  }
  return 0;
}

bool confine(const char* directory) {
  constexpr uid_t nobody = 65534;
  OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, nullptr); // while its files can be read
  return ::chroot(directory) == 0 && ::chdir("/") == 0 && ::setgroups(0, nullptr) == 0 && ::setgid(nobody) == 0 &&
         ::setuid(nobody) == 0 && ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && ::prctl(PR_SET_DUMPABLE, 0) == 0;
}

int exit_with(int code, const std::string& why) {
  std::cerr << why << '\n';
  return code;
}

} // namespace

int main(int argc, char** argv) {
  if (argc == 2 && std::string_view{argv[1]} == "--check") return check_records();
  if (argc < 4 || argc % 2 != 0) return exit_with(1, "Usage: troupe-dns DIRECTORY ADDRESS PORT [ADDRESS PORT]...");
  sigset_t reload;
  sigemptyset(&reload);
  sigaddset(&reload, SIGHUP);
  sigprocmask(SIG_BLOCK, &reload, nullptr);
  unique_fd signals{::signalfd(-1, &reload, SFD_CLOEXEC)};

  dns::zone_server server;
  for (int i = 2; i < argc; i += 2) {
    auto address = parse_ip(argv[i]);
    auto port = parse_number<uint16_t>(argv[i + 1]);
    if (!address || !port) return exit_with(1, "Invalid address or port");
    if (auto listening = server.listen(*address, *port); !listening) return exit_with(2, listening.error().message);
  }
  if (!signals || !confine(argv[1])) return exit_with(1, "Cannot drop privileges");
  signalfd_siginfo received{};
  do {
    std::ifstream in{"/zones"};
    server.replace_zones(dns::read_zones(in));
    server.run(signals.get());
  } while (::read(signals.get(), &received, sizeof received) > 0);
  return 1;
}
