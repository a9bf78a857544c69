#include "gateway/cluster/member_headers.hpp"

#include "gateway/http/tls_identity.hpp"
#include "gateway/trust/trust.hpp"
#include "messages/json_text.hpp"
#include "persist/origins.hpp"
#include "persist/replication/log.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

// As words: the next release may number them otherwise.
NLOHMANN_JSON_SERIALIZE_ENUM(trust, {{trust::none, "none"},
                                     {trust::metrics, "metrics"},
                                     {trust::granted, "granted"},
                                     {trust::restricted, "restricted"},
                                     {trust::full, "full"}})
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(principal, username, protocol, address, uid, level, projects, groups)

std::string caller_text(const principal& who) {
  return dump_json(nlohmann::json(who), {.ascii_only = true, .on_bad_utf8 = bad_utf8::replace});
}

principal caller_from_text(std::string_view text, const snapshot& records) {
  auto who = parse_json(text).get<principal>();
  if (who.level == trust::granted) give_rights(who, records);
  return who;
}

header_list request_headers(const snapshot& records, const header& head) {
  header_list out{{"Host", member_server_name},
                  {caller_header, caller_text(head.who)},
                  {applied_header, std::to_string(replication::read_applied(records))}};
  if (!head.parent.empty()) out.emplace_back(parent_header, head.parent);
  return out;
}

void add_answer_headers(http_response& to, const snapshot& records) {
  to.headers.emplace_back(applied_header, std::to_string(replication::read_applied(records)));
  to.headers.emplace_back(events_header, std::to_string(counted_events(records, own_member(records))));
}

uint64_t number_in(const header_list& headers, std::string_view name) {
  return std::strtoull(std::string{find_header(headers, name)}.c_str(), nullptr, 10);
}

principal caller_in(const http_request& request, const snapshot& records) try {
  return caller_from_text(request.header(caller_header), records);
} catch (const nlohmann::json::exception&) {
  return {"", "cluster", request.peer.address, ~0u, trust::none};
}

} // namespace troupe
