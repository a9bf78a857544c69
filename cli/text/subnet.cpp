#include "cli/text/subnet.hpp"

#include <arpa/inet.h>
#include <charconv>

namespace troupe {

std::optional<subnet> subnet::parse(std::string_view text) {
  auto slash = text.find('/');
  std::string address{text.substr(0, slash)};
  subnet out;
  out.family_ = address.find(':') == address.npos ? AF_INET : AF_INET6;
  if (inet_pton(out.family_, address.c_str(), out.bytes_.data()) != 1) return std::nullopt;
  unsigned bits = out.prefix_ = out.family_ == AF_INET ? 32 : 128;
  if (slash == text.npos) return out;
  auto* end = text.data() + text.size();
  auto read = std::from_chars(text.data() + slash + 1, end, out.prefix_);
  if (read.ec != std::errc{} || read.ptr != end || out.prefix_ > bits) return std::nullopt;
  return out;
}

bool subnet::contains(const std::string& address) const {
  std::array<unsigned char, 16> other{};
  if (inet_pton(family_, address.c_str(), other.data()) != 1) return false;
  for (unsigned bit = 0; bit < prefix_; ++bit)
    if ((bytes_[bit / 8] ^ other[bit / 8]) & (0x80U >> (bit % 8))) return false;
  return true;
}

} // namespace troupe
