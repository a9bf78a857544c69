#include "backends/web/web_url.hpp"

#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {

std::string web_authority(std::string_view url) {
  auto scheme = url.find("://");
  bool plain = url.starts_with("http://");
  auto rest = scheme == url.npos ? url : url.substr(scheme + 3);
  auto out = lower(rest.substr(0, rest.find_first_of("/?#")));
  auto colon = out.rfind(':'), bracket = out.rfind(']'); // "[::1]:8443"
  bool has_port = colon != out.npos && (bracket == out.npos || colon > bracket);
  return has_port ? out : out + (plain ? ":80" : ":443");
}

} // namespace troupe
