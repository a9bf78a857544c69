#pragma once

#include "runtime/base/text.hpp"

#include <filesystem>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>

namespace troupe::openapi {

/// The files in openapi_fields. "[SCHEMA] TEXT" begins a section, whose lines are "FIELD TEXT". "FIELD!" is required.
/// The section [*] has the texts of common fields.
class field_notes {
public:
  field_notes() {
    for (const auto& file : std::filesystem::directory_iterator{TROUPE_SOURCE "/tests/gateway/openapi_fields"}) {
      std::ifstream in{file.path()};
      for (std::string line, section; std::getline(in, line);) {
        if (line.empty() || line.starts_with('#')) continue;
        auto word = line.substr(0, line.find(' '));
        std::string name{trimmed(word, "[]!")};
        if (word.starts_with('[')) section = std::exchange(name, "");
        if (word.ends_with('!')) required_[section].push_back(name);
        texts_[section][name] = trimmed(line.substr(word.size()));
      }
    }
  }

  /// Throws if a description is missing, or is for a field that the schema lacks.
  nlohmann::json described(const std::string& name, nlohmann::json schema) {
    for (const auto& [field, text] : texts_[name])
      if (!field.empty() && !schema["properties"].contains(field))
        throw std::invalid_argument{(name + " has no field ").append(field)};
    schema["description"] = text_of(name, "");
    if (required_.contains(name)) schema["required"] = required_[name];
    for (const auto& [field, type] : schema["properties"].items()) {
      // OpenAPI 3.0 ignores what stands beside a reference.
      if (type.contains("$ref")) type = nlohmann::json::object({{"allOf", nlohmann::json::array({type})}});
      type["description"] = text_of(name, field);
    }
    return schema;
  }

private:
  std::string text_of(const std::string& name, const std::string& field) {
    for (const auto& section : {name, std::string{"*"}})
      if (!texts_[section][field].empty()) return texts_[section][field];
    throw std::invalid_argument{"openapi_fields has no description of " + name + ' ' + field};
  }

  std::map<std::string, std::map<std::string, std::string>> texts_;
  std::map<std::string, std::vector<std::string>> required_;
};

} // namespace troupe::openapi
