#include "cli/cluster/pem_file.hpp"

#include <fstream>
#include <sstream>

namespace troupe {

outcome<std::string> read_pem_file(const std::string& path) {
  std::ifstream file{path, std::ios::binary};
  if (!file) return fail_errno(errno, "Cannot read " + path);
  std::ostringstream text;
  text << file.rdbuf();
  if (text.view().find("-----BEGIN ") == std::string::npos) return fail(fault::invalid, path + " is not a PEM file");
  return text.str();
}

} // namespace troupe
