#include "cli/migrate/xml.hpp"

#include "runtime/base/text.hpp"

#include <expat.h>
#include <memory>

namespace troupe {
namespace {

struct xml_builder {
  XML_Parser parser;
  std::vector<xml_element> open{1}; // the first holds the root
};

std::string local_name(std::string_view name) { return std::string{name.substr(name.rfind(':') + 1)}; }

void begin_element(void* data, const char* name, const char** attributes) {
  auto& built = *static_cast<xml_builder*>(data);
  auto& element = built.open.emplace_back(xml_element{local_name(name)});
  for (; *attributes; attributes += 2) element.attributes.emplace(local_name(attributes[0]), attributes[1]);
  if (built.open.size() > 64) XML_StopParser(built.parser, XML_FALSE);
}

void end_element(void* data, const char*) {
  auto& open = static_cast<xml_builder*>(data)->open;
  auto element = std::move(open.back());
  open.pop_back();
  open.back().children.push_back(std::move(element));
}

} // namespace

std::vector<const xml_element*> xml_element::all(std::string_view wanted) const {
  std::vector<const xml_element*> out;
  for (auto& child : children) {
    if (child.name == wanted) out.push_back(&child);
    std::ranges::copy(child.all(wanted), std::back_inserter(out));
  }
  return out;
}

std::string xml_element::text_of(std::string_view wanted) const {
  auto found = all(wanted);
  return found.empty() ? "" : std::string{trimmed(found[0]->text)};
}

outcome<xml_element> parse_xml(std::string_view document) {
  std::unique_ptr<XML_ParserStruct, void (*)(XML_Parser)> parser{XML_ParserCreate(nullptr), XML_ParserFree};
  xml_builder built{parser.get()};
  XML_SetUserData(parser.get(), &built);
  XML_SetElementHandler(parser.get(), begin_element, end_element);
  XML_SetCharacterDataHandler(parser.get(), [](void* data, const char* text, int size) {
    static_cast<xml_builder*>(data)->open.back().text.append(text, static_cast<size_t>(size));
  });
  XML_SetStartDoctypeDeclHandler(parser.get(), [](void* data, const char*, const char*, const char*, int) {
    XML_StopParser(static_cast<xml_builder*>(data)->parser, XML_FALSE);
  });
  if (XML_Parse(parser.get(), document.data(), static_cast<int>(document.size()), XML_TRUE) == XML_STATUS_OK)
    return std::move(built.open[0].children[0]);
  auto code = XML_GetErrorCode(parser.get());
  return fail(fault::invalid,
              "line " + std::to_string(XML_GetCurrentLineNumber(parser.get())) + ": " +
                  (code == XML_ERROR_ABORTED ? "it has a DOCTYPE, or is nested too deeply" : XML_ErrorString(code)));
}

} // namespace troupe
