#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"

#include <vector>

namespace troupe {

/// An element. Its name and those of its attributes have no namespace prefix.
struct xml_element {
  std::string name, text = {};
  config_map attributes = {};
  std::vector<xml_element> children = {};

  /// All elements of that name below this one, in the order of the document.
  std::vector<const xml_element*> all(std::string_view wanted) const;
  /// The trimmed text of the first of them; empty if there is none.
  std::string text_of(std::string_view wanted) const;
  std::string attribute(std::string_view wanted) const { return std::string{get(attributes, wanted)}; }
};

/// Refuses a DOCTYPE, and more than 64 levels.
outcome<xml_element> parse_xml(std::string_view document);

} // namespace troupe
