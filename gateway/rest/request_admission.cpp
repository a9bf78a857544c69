#include "gateway/rest/request_admission.hpp"

#include "gateway/trust/trust.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

namespace troupe {

outcome<share_claim> claim_stream(const services& with, const header& head, const route& row) {
  auto last = row.pattern.substr(row.pattern.rfind('/') + 1);
  if (!is_tenant(head.who) || !(has_word("events export files sftp", last) || row.pattern.ends_with("/figures")))
    return nullptr;
  auto records = with.db.read();
  if (last == "files") TRY(with.shares->check_events(records, head));
  return with.shares->claim(records, head, shares::streams);
}

// A resource that the operation itself has renamed or deleted fails the check with the former permissions too.
std::shared_ptr<const header> with_revocation(const store& db, const std::shared_ptr<const header>& head,
                                              const route& row, const std::string& project,
                                              const std::vector<std::string>& names) {
  bool is_root = head->who.level == trust::full && head->who.protocol != "tls";
  if (is_root || row.method == "GET" || row.who != access::project || !with_current_permissions(head->who, db.read()))
    return head;
  auto out = std::make_shared<header>(*head);
  out->is_revoked = [&db, &row, who = head->who, project, names] {
    auto records = db.read();
    auto now = with_current_permissions(who, records);
    if (!now || (is_tenant(*now) && !check_not_suspended(records, project))) return true;
    return judge_access(who, project, row, names, records) && !judge_access(*now, project, row, names, records);
  };
  return out;
}

} // namespace troupe
