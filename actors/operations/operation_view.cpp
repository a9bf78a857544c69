#include "actors/operations/operation_view.hpp"

#include "actors/operations/summed_progress.hpp"
#include "actors/records/records.hpp"
#include "actors/records/visibility.hpp"
#include "messages/config_key.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/rights.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

template <class Select>
std::vector<schema::Step::Reader> steps_where(schema::Operation::Reader op, Select select) {
  std::vector<schema::Step::Reader> out;
  for (auto step : op.getSteps())
    if (select(step)) out.push_back(step);
  return out;
}

void copy(const std::vector<schema::Step::Reader>& steps, capnp::List<schema::Step>::Builder into) {
  for (unsigned i = 0; i < steps.size(); ++i) into.setWithCaveats(i, steps[i]);
}

bool is_running_operation(const snapshot& records, const std::string& id) {
  auto record = load<schema::Operation>(records, table::operations, id);
  return record && !is_over(state_of(*record));
}

void fill_restriction(schema::OperationPlan::Restriction::Builder into, const error& why) {
  into.setCode(std::string{to_string(why.code)});
  into.setMessage(why.message);
  into.setEntity(why.entity);
}

void hide_consequence(const principal& who, schema::Consequence::Builder one) {
  if (one.asReader().getAction() == "create" ||
      may_see_url(who, percent_decoded(view(one.asReader().getUrl())).value_or("")))
    return;
  one.disownProject();
  one.disownName();
  one.disownUrl();
  one.disownId();
}

bool is_begun_by(const principal& who, schema::Operation::Reader op) {
  return !who.username.empty() && view(op.getOwner().getUsername()) == who.username;
}

bool views_all_operations(const principal& who) { return who.may("can_view_operations", the_project("*")); }

// This depends only on what every release has stored: the kind, the entity and the project.
bool is_server_operation(schema::Operation::Reader op) {
  const auto parts = split(view(op.getEntity()), '/');
  if (parts.empty()) return false;
  const auto type = parts.front();
  if (has_word("server cloud cluster cluster-member storage-pool project sink replication-job", type)) return true;
  if (type == "deletion" && parts.size() == 2) return true; // the forced deletion of a resource outside projects
  // In another project, an operation of a backup job is a tenant's restore. In `default`, it may be of any project, and
  // so may an apply.
  if (op.getProject() != "default") return false;
  if (type == "backup-job" || view(op.getKind()).starts_with("apply.")) return true;
  return has_word("instance storage-volume", type) && parts.size() > 1 && parts[1] != "default";
}

// The record of an ancestor on another member may not have arrived yet.
bool is_part_of_server_operation(const snapshot& records, schema::Operation::Reader op) {
  return std::ranges::any_of(to_vector(op.getAncestors()), [&](const std::string& id) {
    auto ancestor = load<schema::Operation>(records, table::operations, id);
    return !ancestor || ancestor->read(is_server_operation);
  });
}

/// When a project with this name was last deleted or renamed, or 0. The retention removes operations in the order of
/// their ends, so it keeps that one for as long as those of the former project.
int64_t time_of_last_vacating(const snapshot& records, const std::string& project) {
  int64_t out = 0;
  for (const auto& id : operations_of(records, "project/" + project))
    if (auto record = load<schema::Operation>(records, table::operations, id))
      record->read([&](schema::Operation::Reader op) {
        if (has_word("project.delete project.rename", view(op.getKind())) &&
            op.getState() == schema::Operation::State::SUCCEEDED)
          out = std::max(out, op.getUpdatedAt());
      });
  return out;
}

} // namespace

std::vector<std::string> operations_of(const snapshot& records, std::string_view entity) {
  std::vector<std::string> out;
  auto prefix = entity_prefix(entity);
  records.scan(table::operation_entities, prefix, [&](std::string_view key, std::string_view) {
    out.emplace_back(key.substr(prefix.size()));
    return true;
  });
  return out;
}

message<schema::OperationDetails> details_of(const operation_record& record, const snapshot& records) {
  return record.read([&](schema::Operation::Reader op) {
    return message<schema::OperationDetails>::make([&](schema::OperationDetails::Builder out) {
      out.setState(op.getState());
      out.setKind(op.getKind());
      out.setEntity(op.getEntity());
      out.setCancelEffect(op.getCancelEffect());
      out.setParent(op.getParent());
      out.setSteps(op.getSteps());
      auto children = operations_of(records, children_of(view(op.getId())));
      for (auto& child : children) child = "/1.0/operations/" + child;
      fill(out.initChildren(static_cast<unsigned>(children.size())), children);
      auto left = steps_where(op, [](auto step) { return step.getState() == schema::Step::State::LEFT; });
      copy(left, out.initLeftBehind(static_cast<unsigned>(left.size())));
    });
  });
}

std::string detailed_operation_json(const operation_record& record, const snapshot& records) {
  auto out = operation_json(with_summed_progress(record, records));
  out.pop_back(); // the brace; LXD's fields come first
  auto more = to_json(details_of(record, records));
  // An operation in state `unknown` shows its state to everybody; it stands there once.
  if (state_of(record) == schema::Operation::State::UNKNOWN) more.erase(1, more.find(','));
  std::vector<std::string> running;
  if (!is_over(state_of(record)))
    for (auto& id : operations_of(records, children_of(id_of(record))))
      if (is_running_operation(records, id)) running.push_back("/1.0/operations/" + id);
  return out + ",\"running_children\":" + dump_json(nlohmann::json(running)) + ',' + more.substr(1);
}

message<schema::OperationPlan> plan_of(const operation_record& forecast) {
  return forecast.read([](schema::Operation::Reader op) {
    return message<schema::OperationPlan>::make([&](schema::OperationPlan::Builder out) {
      out.setKind(op.getKind());
      out.setDescription(op.getDescription());
      out.setEntity(op.getEntity());
      out.setSteps(op.getSteps());
      out.setMayCancel(op.getMayCancel());
      out.setConsequences(op.getPlan().getConsequences());
      out.setDigest(op.getPlan().getDigest());
      out.setAtRestart(op.getPlan().getAtRestart());
      out.setNeedsRestart(op.getPlan().getAtRestart().size() > 0);
      auto restrictions = op.getPlan().getRestrictions();
      out.setPossible(restrictions.size() == 0);
      auto list = out.initRestrictions(restrictions.size());
      for (unsigned i = 0; i < list.size(); ++i)
        fill_restriction(list[i], {static_cast<fault>(restrictions[i].getCode()), text(restrictions[i].getMessage()),
                                   text(restrictions[i].getEntity())});
    });
  });
}

message<schema::OperationPlan> plan_of(const error& refusal) {
  return message<schema::OperationPlan>::make(
      [&](schema::OperationPlan::Builder out) { fill_restriction(out.initRestrictions(1)[0], refusal); });
}

operation_record shown_operation(const principal& who, const operation_record& record) {
  if (who.level == trust::full) return record;
  return changed(record, [&](schema::Operation::Builder op) {
    constexpr std::string_view project = "project/";
    if (auto entity = view(op.asReader().getEntity());
        entity.starts_with(project) && !who.knows(entity.substr(project.size())))
      op.setEntity("project");
    for (auto step : op.getSteps()) {
      auto args = to_map(step.asReader().getArgs());
      if ((args.contains("project") && !who.knows(args["project"])) ||
          (args["url"].starts_with("/1.0") && !may_see_url(who, percent_decoded(args["url"]).value_or(""))))
        step.disownArgs();
    }
    if (op.hasPlan())
      for (auto one : op.getPlan().getConsequences()) hide_consequence(who, one);
  });
}

bool is_hidden_server_operation(const principal& who, schema::Operation::Reader op) {
  return !is_begun_by(who, op) && is_server_operation(op) && !views_all_operations(who);
}

bool operation_access::is_of_former_project(schema::Operation::Reader op) {
  auto [at, is_new] = vacated_at_.try_emplace(text(op.getProject()));
  if (is_new) at->second = time_of_last_vacating(records_, at->first);
  return op.getCreatedAt() <= at->second;
}

bool operation_access::may_view(schema::Operation::Reader op) {
  if (who_.level == trust::full) return true;
  const bool is_in_its_project =
      op.getProject().size() > 0 && who_.may("can_view_operations", the_project(view(op.getProject())));
  if (is_begun_by(who_, op)) return is_in_its_project || who_.level == trust::granted;
  return is_in_its_project && (views_all_operations(who_) || (!is_server_operation(op) && !is_of_former_project(op)));
}

bool operation_access::may_cancel(schema::Operation::Reader op) const {
  if (is_begun_by(who_, op) || who_.may("admin", the_server())) return true;
  return op.getProject().size() > 0 && who_.may("operator", the_project(view(op.getProject()))) &&
         !is_server_operation(op) && !is_part_of_server_operation(records_, op);
}

} // namespace troupe
