#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>

namespace troupe {

/// A range of IPv4 or IPv6 addresses.
class subnet {
public:
  /// Parses "10.0.0.0/24" or "fd00::/64". An address without a prefix length is a range of one.
  static std::optional<subnet> parse(std::string_view text);

  /// False also for an address of the other family, and for text that is not an address.
  bool contains(const std::string& address) const;

private:
  int family_ = 0;
  std::array<unsigned char, 16> bytes_{};
  unsigned prefix_ = 0;
};

} // namespace troupe
