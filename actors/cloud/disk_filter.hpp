#pragma once

#include "backends/cloud/cloud_model.hpp"
#include "messages/error.hpp"

namespace troupe::cloud {

/// A filter of MicroCloud's preseed: `size > 10GiB && type == nvme`. As there, `&&` and `||` apply from left to right,
/// and a text is a regular expression.
class disk_matcher {
public:
  /// fault::invalid, with the part that is wrong.
  static outcome<disk_matcher> parse(std::string_view text);
  bool matches(const host_disk& disk) const;

private:
  struct clause {
    bool is_alternative = false, is_negated = false;
    std::string field = {}, comparison = {}, value = {};
  };
  static outcome<clause> parse_clause(std::string_view text);
  static bool holds(const clause& one, const host_disk& disk);

  std::vector<clause> clauses_;
};

} // namespace troupe::cloud
