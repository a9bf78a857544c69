#pragma once

#include "actors/records/mentions.hpp"
#include "persist/index.hpp"

namespace troupe {

// Finds records by what they mention. The functions that scan work as `snapshot::scan` does: in key order, for keys
// with the prefix, until the visitor returns false.

using record_visitor = std::function<bool(std::string_view key, std::string_view bytes)>;

/// Any text as a part of an index key: at most 65 bytes, and never the beginning of another text's part.
std::string index_part(std::string_view text);
index_entry mention_entry(table where, std::string_view key, const mention& what);
/// A damaged record has this one in place of its mentions.
inline mention damage_mention() { return {"damaged", ""}; }

/// Exactly the records that have this mention. Very long keys may be out of order.
void scan_mentions(const snapshot& records, table where, const mention& what, std::string_view prefix,
                   const record_visitor& visit);

/// The keys of the records that may have this mention, which includes the damaged ones.
std::vector<std::string> candidate_keys(const snapshot& records, table where, const mention& what,
                                        std::string_view prefix = {});
/// Those records. An instance is also among them if one of its profiles is.
void scan_candidates(const snapshot& records, table where, const mention& what, std::string_view prefix,
                     const record_visitor& visit);
/// The records of `where` that may refer to `named`: all of them, unless `has_mentions_of` holds.
void scan_possible_users(const snapshot& records, table where, const record_key& named, const record_visitor& visit);

/// Exactly the instances that have the profile `name` of project `home`.
void scan_profile_users(const snapshot& records, std::string_view home, std::string_view name, std::string_view prefix,
                        const record_visitor& visit);
/// The keys of the instances that may have a profile among these writes.
std::vector<std::string> users_of_written_profiles(const snapshot& records, const std::vector<write>& writes);

} // namespace troupe
