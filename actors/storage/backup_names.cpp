#include "actors/storage/backup_names.hpp"

#include "actors/messaging/ask.hpp"
#include "actors/operations/operation_record.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

std::set<std::string> backup_starter::names_in_use(const snapshot& records, const std::string& entity) const {
  std::set<std::string> out;
  auto add = [&](std::string_view url) { out.emplace(url.substr(url.rfind('/') + 1)); };
  for (auto& [of, url] : *unjournaled_)
    if (of == entity) add(url);
  for (auto& record : advancing_operations(records))
    record.read([&](schema::Operation::Reader running) {
      if (view(running.getEntity()) != entity) return;
      for (auto resource : running.getResources())
        if (view(resource.getName()) == "backups")
          for (auto url : resource.getItems()) add(view(url));
    });
  return out;
}

operation_promise backup_starter::start(caf::event_based_actor* self, const services& with,
                                        const outcome<std::shared_ptr<saga>>& plan) const {
  operation_promise promise = promise_of(self);
  if (!plan) {
    promise.deliver(plan.error());
    return promise;
  }
  auto entry = unjournaled_->emplace((*plan)->entity, (*plan)->resources.back().second.front());
  auto begun = [all = unjournaled_, entry, promise](const outcome<operation_record>& record) {
    all->erase(entry);
    answer(promise, record);
  };
  ask<operation_record>(self, with.find(role::operations), begin_saga{*plan}, begun);
  return promise;
}

std::string free_backup_name(const snapshot& records, table backups, const std::string& prefix,
                             const std::set<std::string>& in_use) {
  for (uint64_t number = 0;; ++number)
    if (auto name = "backup" + std::to_string(number); !in_use.contains(name) && !records.get(backups, prefix + name))
      return name;
}

} // namespace troupe
