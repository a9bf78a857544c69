#include "cli/base/self_signed.hpp"

#include "cli/base/arriving_file.hpp"
#include "messages/try.hpp"

#include <array>
#include <unistd.h>

namespace troupe {

std::string host_name() {
  std::array<char, 256> name{};
  return ::gethostname(name.data(), name.size() - 1) == 0 && name[0] ? name.data() : "localhost";
}

outcome<void> write_self_signed(const std::string& directory, const std::string& name,
                                const certificate_options& options) {
  auto pair = TRY(make_self_signed(options));
  TRY(replace_file(directory, name + ".key", pair.key, 0600));
  return replace_file(directory, name + ".crt", pair.certificate);
}

} // namespace troupe
