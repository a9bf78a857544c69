#include "gateway/bus/judge.hpp"

#include "gateway/rest/request_admission.hpp"
#include "gateway/rest/shared_collection.hpp"
#include "messages/config_key.hpp"

namespace troupe::on_bus {
namespace {

// Of all projects, or of the host: that of no single one.
std::string project_for(const method_facts& method, const place& at) {
  bool of_none = has_word(
      "Bus.events Bus.listAll Bus.allInstances Bus.resources Bus.apply Bus.planApply Bus.exportDocument Bus.revert "
      "Bus.planRevert Bus.ids Bus.trash Bus.documents Bus.document Bus.releaseDocument Bus.revertDocument",
      method.name);
  of_none |= method.name.starts_with("EventStream.") && !at.names.empty(); // see Bus.events
  return of_none ? std::string{} : at.project();
}

// A project's handle has no names: it is where it is.
std::vector<std::string> names_for(const method_facts& method, const place& at) {
  return method.name.starts_with("Project.") ? std::vector{at.project()} : at.names;
}

} // namespace

outcome<void> judge(const method_facts& method, const place& at) {
  auto& session = *at.of;
  if (session.trusted && !session.trusted()) return fail(fault::forbidden, "The certificate is not trusted any more");
  if (!method.same_as)
    return session.who.level == trust::full ? outcome<void>{} : fail(fault::forbidden, "not authorized");
  if (session.who.level == trust::full && !is_shared(*method.same_as)) return {};
  auto records = session.context.with.db.read();
  auto names = names_for(method, at);
  if (auto judged = judge_access(session.who, project_for(method, at), *method.same_as, names, records); !judged)
    return judged;
  return judge_shared(session.who, at.project(), *method.same_as, names, records);
}

outcome<std::shared_ptr<void>> admit_call(const method_facts& method, place& at) {
  if (method.same_as == nullptr || method.same_as->pattern == "/1.0/events") return nullptr;
  if (!method.reads)
    at.head = with_revocation(at.with().db, at.head, *method.same_as, project_for(method, at), names_for(method, at));
  return claim_stream(at.with(), *at.head, *method.same_as);
}

} // namespace troupe::on_bus
