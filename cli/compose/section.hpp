#pragma once

#include "cli/compose/compose.hpp"

#include <optional>

namespace troupe::compose {

/// A place in the model, which may be absent. Reading a value removes it, so whatever is left after the conversion is
/// not supported. A value of the wrong form is reported as invalid, and reads as absent.
class section {
public:
  section(json& root, findings& found) : node_{&root}, found_{&found} {}

  section operator[](const std::string& key) const;
  std::vector<section> members() const; // of a map
  std::vector<section> items() const;   // of a list

  const std::string& key() const { return key_; }
  /// These two do not remove the value.
  const json& peek() const;
  bool is_set() const { return !peek().is_null(); }

  std::string text(const std::string& fallback = "") const;
  std::vector<std::string> texts() const;
  bool flag(bool fallback = false) const;
  std::optional<int64_t> number() const;
  std::optional<double> decimal() const;
  std::optional<int64_t> bytes() const;   // "1.5g"
  std::optional<int64_t> seconds() const; // "1m30s", rounded up

  /// These remove the value too.
  void discard() const;
  void warn(const std::string& reason) const { report(found_->warnings, reason); }
  void refuse(const std::string& reason) const { report(found_->unsupported, reason); }
  void invalid(const std::string& reason) const { report(found_->invalid, reason); }

private:
  void report(std::set<std::string>& into, const std::string& reason) const;
  template <class Parse>
  auto parsed(Parse parse, const char* form) const;

  json* node_;
  findings* found_;
  std::string path_, key_;
};

} // namespace troupe::compose
