#include "actors/operations/saga_owners.hpp"

#include "actors/messaging/services.hpp"

namespace troupe {

std::shared_ptr<saga_owners> make_saga_owners() { return std::make_shared<saga_owners>(); }

void saga_owners::add(const std::string& operation, caf::actor owner) {
  std::lock_guard lock{mutex_};
  owners_.emplace(operation, std::move(owner));
}

caf::actor saga_owners::take(const std::string& operation) {
  std::lock_guard lock{mutex_};
  auto entry = owners_.extract(operation);
  return entry ? std::move(entry.mapped()) : nullptr;
}

std::vector<std::string> saga_owners::operations() const {
  std::lock_guard lock{mutex_};
  std::vector<std::string> out;
  out.reserve(owners_.size());
  for (auto& [operation, owner] : owners_) out.push_back(operation);
  return out;
}

} // namespace troupe
