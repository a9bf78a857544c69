#include "actors/events/event_filter.hpp"

#include "actors/events/event_history.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/records.hpp"
#include "messages/percent.hpp"
#include "messages/rights.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <array>

namespace troupe {
namespace {

constexpr size_t parts_max = 4;
constexpr size_t subjects_max = 64;
constexpr size_t subject_bytes_max = 512;
constexpr schema::Event::Type all_types[] = {schema::Event::Type::LIFECYCLE, schema::Event::Type::OPERATION,
                                             schema::Event::Type::LOGGING, schema::Event::Type::SECURITY};
constexpr std::string_view level_names[] = {"debug", "info", "warning", "error"};

bool is_plain(char c) { return c > ' ' && c < 0x7f && c != '.' && c != '*' && c != '>' && c != '%'; }

std::string_view verb_of(std::string_view action, std::string_view kind) {
  bool prefixed = action.size() > kind.size() + 1 && action.starts_with(kind) && action[kind.size()] == '-';
  return prefixed ? action.substr(kind.size() + 1) : action;
}

std::array<std::string_view, parts_max> parts_of(const event_facts& facts) {
  return {facts.project, facts.kind, facts.name, facts.verb};
}

bool is_part(std::string_view part) {
  return part == "*" ||
         (!part.empty() && std::all_of(part.begin(), part.end(), [](char c) { return c == '%' || is_plain(c); }));
}

} // namespace

std::string subject_part(std::string_view word) {
  static constexpr char digits[] = "0123456789ABCDEF";
  if (!word.empty() && std::all_of(word.begin(), word.end(), [](char c) { return is_plain(c); }))
    return std::string{word};
  std::string out;
  for (char c : word) {
    if (is_plain(c)) {
      out += c;
      continue;
    }
    auto byte = static_cast<unsigned char>(c);
    (out += '%') += digits[byte >> 4];
    out += digits[byte & 15];
  }
  return out.empty() ? "_" : out;
}

event_facts facts_of(schema::Event::Reader event) {
  event_facts facts;
  facts.type = event.getType();
  facts.level = event.getLevel();
  facts.origin = event.getOrigin();
  facts.number = event.getNumber();
  facts.seq = event.getSeq();
  facts.time = event.getTime();
  facts.project = subject_part(view(event.getProject()));
  if (facts.type == schema::Event::Type::LOGGING) {
    facts.kind = "log";
    facts.name = level_names[std::min<size_t>(static_cast<size_t>(facts.level), std::size(level_names) - 1)];
    facts.verb = "written";
    return facts;
  }
  facts.kind = subject_part(view(event.getKind()));
  facts.name = subject_part(view(event.getEntity()));
  facts.verb = subject_part(lower(verb_of(view(event.getAction()), view(event.getKind()))));
  facts.operation = view(facts.type == schema::Event::Type::OPERATION ? event.getEntity() : event.getOperation());
  facts.ancestors = to_vector(event.getAncestors());
  facts.principal = view(event.getRequestor().getUsername());
  return facts;
}

std::string subject_of(const event_facts& facts) {
  return facts.project + '.' + facts.kind + '.' + facts.name + '.' + facts.verb;
}

outcome<event_matcher::pattern> event_matcher::parse_subject(std::string_view subject) {
  auto bad = [&](std::string_view why) {
    return fail(fault::invalid,
                "\"" + std::string{subject.substr(0, 100)} + "\" is not a valid subject: " + std::string{why});
  };
  if (subject.size() > subject_bytes_max) return bad("it is too long");
  pattern out;
  for (size_t at = 0; at <= subject.size();) {
    auto dot = std::min(subject.find('.', at), subject.size());
    auto part = subject.substr(at, dot - at);
    at = dot + 1;
    if (out.rest) return bad("\">\" must be the last part");
    if (out.parts.size() == parts_max) return bad("it has more than the four parts project.kind.name.verb");
    if (part == ">")
      out.rest = true;
    else if (is_part(part))
      out.parts.emplace_back(part);
    else
      return bad(part.empty() ? "a part is empty" : "a part must be a word, \"*\" or \">\"");
  }
  if (!out.rest && out.parts.size() < parts_max)
    return bad("it has fewer than the four parts project.kind.name.verb and does not end in \">\"");
  return out;
}

outcome<event_matcher> event_matcher::parse(const event_filter& filter) {
  if (filter.subjects.size() > subjects_max) return fail(fault::invalid, "A filter can have at most 64 subjects");
  event_matcher out;
  for (auto& subject : filter.subjects) {
    auto parsed = parse_subject(subject);
    if (!parsed) return tl::unexpected{parsed.error()};
    out.subjects_.push_back(std::move(*parsed));
  }
  auto whole = [](const pattern& one) { return one.parts.empty(); };
  if (std::any_of(out.subjects_.begin(), out.subjects_.end(), whole)) out.subjects_.clear(); // ">" is no restriction
  for (auto& type : filter.types) {
    auto at =
        std::find_if(std::begin(all_types), std::end(all_types), [&](auto one) { return type_name(one) == type; });
    if (at == std::end(all_types))
      return fail(fault::invalid, "\"" + type.substr(0, 100) + "\" isn't a supported event type");
    out.types_ |= static_cast<uint8_t>(1 << static_cast<unsigned>(*at));
  }
  if (filter.types.empty()) out.types_ = 0xff;
  if (static_cast<size_t>(filter.least_level) >= std::size(level_names))
    return fail(fault::invalid, "The minimum level of a filter must be debug, info, warning or error");
  out.least_level_ = filter.least_level;
  out.operation_ = filter.operation;
  out.principal_ = filter.principal;
  return out;
}

bool event_matcher::needs_only_type() const {
  return subjects_.empty() && least_level_ == schema::Event::Level::DEBUG && operation_.empty() && principal_.empty() &&
         !reader_;
}

bool event_matcher::everything() const { return types_ == 0xff && needs_only_type(); }

event_matcher event_matcher::for_reader(const principal& who, const store& db) const {
  auto out = *this;
  if (who.level != trust::full) out.reader_ = std::make_shared<const principal>(who);
  if (who.may("can_view_events", the_project("*"))) return out;
  if (!who.may("can_view_privileged_events", the_server())) out.db_ = &db;
  const auto records = db.read();
  static const auto namings = *parse({{"*.project.*.created", "*.project.*.renamed"}});
  for (const auto& project : who.level == trust::restricted ? who.projects : keys_of(records, table::projects)) {
    if (!who.knows(project)) continue;
    history_search search{{.wanted = namings, .entity = history_prefix("project", "default", project), .count_max = 1}};
    while (search.go_on(records)) continue;
    for (const auto& event : search.found()) out.project_starts_[subject_part(project)] = event.read(facts_of);
  }
  return out;
}

// In a cluster, neither the order of the log nor the clocks alone prove that an event came before another.
bool event_matcher::is_of_former_project(const event_facts& facts) const {
  auto start = project_starts_.find(facts.kind == "project" ? facts.name : facts.project);
  return start != project_starts_.end() && facts.seq < start->second.seq && facts.time < start->second.time;
}

// An event has neither the kind nor the entity of its operation. The record is committed with the event.
bool event_matcher::is_of_hidden_operation(const event_facts& facts) const {
  if (db_ == nullptr || facts.type != schema::Event::Type::OPERATION) return false;
  auto record = load<schema::Operation>(db_->read(), table::operations, facts.operation);
  return !record || record->read([&](auto op) { return is_hidden_server_operation(*reader_, op); });
}

bool event_matcher::fits(const event_facts& facts, size_t parts) const {
  if (subjects_.empty()) return true;
  auto words = parts_of(facts);
  return std::any_of(subjects_.begin(), subjects_.end(), [&](const pattern& wanted) {
    for (size_t i = 0; i < std::min(parts, wanted.parts.size()); ++i)
      if (wanted.parts[i] != "*" && wanted.parts[i] != words[i]) return false;
    return true;
  });
}

bool event_matcher::matches(const event_facts& facts) const {
  if (reader_ && is_of_former_project(facts)) return false;
  if (reader_ && facts.kind == "project" && !reader_->knows(percent_decoded(facts.name).value_or(""))) return false;
  return wants(facts.type) && facts.level >= least_level_ &&
         (operation_.empty() || operation_ == facts.operation || std::ranges::count(facts.ancestors, operation_) > 0) &&
         (principal_.empty() || principal_ == facts.principal) && fits(facts, parts_max) &&
         !is_of_hidden_operation(facts);
}

bool event_matcher::covers(const event_facts& thing) const {
  return wants(thing.type) && (operation_.empty() || operation_ == thing.operation) && fits(thing, parts_max - 1);
}

} // namespace troupe
