#include "cli/cluster/pem_file.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"

namespace troupe {

outcome<std::string> read_pem_file(const std::string& path) {
  auto text = TRY(read_whole_file(path));
  if (text.find("-----BEGIN ") == std::string::npos) return fail(fault::invalid, path + " is not a PEM file");
  return text;
}

} // namespace troupe
