#pragma once

#include "actors/operations/operation_record.hpp"

#include <map>

namespace troupe {

/// What an operation shows beyond LXD's fields: its steps, what a cancel would do, its children, what it left behind.
message<schema::OperationDetails> details_of(const operation_record& record, const snapshot& records);

/// LXD's Operation object with the details' fields behind its own; stock clients ignore those.
std::string detailed_operation_json(const operation_record& record, const snapshot& records);

/// The answer to a dry run, from the record that begin_saga answered, or from the refusal of the request.
message<schema::OperationPlan> plan_of(const operation_record& forecast);
message<schema::OperationPlan> plan_of(const error& refusal);

/// Ids of an entity's operations that are still kept, oldest first.
std::vector<std::string> operations_of(const snapshot& records, std::string_view entity);

/// An operation or a forecast without the names of the resources that the caller may not see.
operation_record shown_operation(const principal& who, const operation_record& record);

/// Whether the operation is work on the server that another caller has begun, and `who` may not view the operations of
/// all projects. Such work is stored under the project of its request, usually `default`, but is not that project's.
bool is_hidden_server_operation(const principal& who, schema::Operation::Reader op);

/// Decides which operations a caller may view and cancel. Both arguments must outlive it.
class operation_access {
public:
  operation_access(const principal& who, const snapshot& records) : who_{who}, records_{records} {}

  /// A caller views its own operations, and those of the projects in which it has `can_view_operations`. The server's
  /// operations, and those of a former project with the same name, need that entitlement in all projects.
  bool may_view(schema::Operation::Reader op);
  /// Of the operations that it views, a caller cancels its own, and those of the projects that it operates. Only an
  /// administrator cancels the server's operations of others, or any part of them.
  bool may_cancel(schema::Operation::Reader op) const;

private:
  bool is_of_former_project(schema::Operation::Reader op);

  const principal& who_;
  const snapshot& records_;
  std::map<std::string, int64_t> vacated_at_; // by the name of a project
};

} // namespace troupe
