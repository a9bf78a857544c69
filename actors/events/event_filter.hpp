#pragma once

#include "messages/envelope.hpp"
#include "messages/error.hpp"
#include "messages/event.capnp.h"

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

class snapshot;
class store;

/// Which events a subscriber wants, as it says so. An empty member means all.
struct event_filter {
  /// "project.kind.name.verb", each part a word or `*` (any one part), or `>` (all the rest, at least one part). The
  /// verb is the action without its kind: "instance-started" -> "started". The project of what concerns the server
  /// is "_". In a name (and only there) '.', '*', '>', '%' and what is not printable are written %XX, as in a URL.
  std::vector<std::string> subjects;
  std::vector<std::string> types; // lifecycle, operation, logging, security
  schema::Event::Level least_level = schema::Event::Level::DEBUG;
  std::string operation; // id: the operation's own events and the changes that it and its descendants make
  std::string principal; // user name of the requestor

  bool operator==(const event_filter&) const = default;
};

/// What a filter looks at; worked out once per event.
struct event_facts {
  schema::Event::Type type = schema::Event::Type::LIFECYCLE;
  schema::Event::Level level = schema::Event::Level::INFO;
  std::string project, kind, name, verb; // as the parts of a subject
  std::string operation, principal;
  uint32_t origin = 0;
  uint64_t number = 0;
  std::vector<std::string> ancestors = {}; // of the operation that has made the change
  uint64_t seq = 0;
  int64_t time = 0;
};
event_facts facts_of(schema::Event::Reader event);
/// One part of a subject, whatever the name is.
std::string subject_part(std::string_view word);
/// "default.instance.c1.started"
std::string subject_of(const event_facts& facts);

/// A filter that was checked and parsed; immutable, any thread.
class event_matcher {
public:
  /// fault::invalid, with the offending word: malformed subjects, unknown types, too many of them.
  static outcome<event_matcher> parse(const event_filter& filter);

  /// The events about projects are in project default, and match only those that the reader knows. Nor does a tenant
  /// get the events of a former project that had the name of its own, or those of the server's operations. `db` must
  /// outlive the result.
  event_matcher for_reader(const principal& who, const store& db) const;
  const principal& reader() const { return reader_ ? *reader_ : internal_header()->who; }

  bool matches(const event_facts& facts) const;
  bool everything() const;
  /// Whether `wants` says as much as `matches`, which needs the costly `facts_of`.
  bool needs_only_type() const;
  bool wants(schema::Event::Type type) const { return types_ >> static_cast<unsigned>(type) & 1; }
  /// Whether a thing with this name may bring about such events: for the rows of a snapshot, which have no verb, level
  /// or principal.
  bool covers(const event_facts& thing) const;

private:
  struct pattern {
    std::vector<std::string> parts; // at most 4; "*" any
    bool rest = false;              // ends in ">"
  };
  static outcome<pattern> parse_subject(std::string_view subject);
  bool fits(const event_facts& facts, size_t parts) const;
  bool is_of_former_project(const event_facts& facts) const;
  bool is_of_hidden_operation(const event_facts& facts) const;

  std::vector<pattern> subjects_;
  uint8_t types_ = 0; // bits by schema::Event::Type
  schema::Event::Level least_level_ = schema::Event::Level::DEBUG;
  std::string operation_, principal_;
  std::shared_ptr<const principal> reader_;           // null: an administrator
  std::map<std::string, event_facts> project_starts_; // the event that gave each project its name
  const store* db_ = nullptr;                         // null: the reader gets the events of all operations
};

} // namespace troupe
