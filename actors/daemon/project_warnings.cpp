#include "actors/daemon/project_warnings.hpp"

#include "actors/messaging/warnings.hpp"
#include "actors/projects/lifted_limits.hpp"
#include "actors/projects/mac_owners.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "runtime/base/text.hpp"

#include <utility>
#include <vector>

namespace troupe {
namespace {

constexpr warning_kind project_escaped{"Project has settings that escape its rules", schema::Warning::Severity::HIGH};
constexpr std::string_view project_urls = "/1.0/projects/";
constexpr size_t named_findings_max = 10;

class project_review {
public:
  project_review(const snapshot& records, const std::string& project)
      : records_{records}, project_{find_project(records, project)} {}

  /// Empty if nothing is wrong.
  std::string findings() && {
    if (!is_limited(project_.config) && !is_restricted()) return {};
    expander expand{records_};
    each_own_instance(records_, project_.name + '/',
                      [&](const std::string& id, auto spec) { add_instance(id, spec.getType(), expand(spec)); });
    each_own_volume(records_, project_.name + '/', [&](const auto&, const auto& volume) { add_volume(volume); });
    add("The sum of its resources", check_limits(project_, sum_));
    if (auto all = found_.size(); all > named_findings_max) {
      found_.resize(named_findings_max);
      found_.push_back("and " + std::to_string(all - named_findings_max) + " more");
    }
    return joined(found_, "; ");
  }

private:
  bool is_restricted() const { return is_true(get(project_.config, "restricted")); }

  void add(const std::string& subject, const outcome<void>& checked) {
    if (!checked) found_.push_back(subject + ": " + checked.error().message);
  }

  void add_instance(const std::string& id, schema::InstanceType type, const expansion& effective) {
    sum_ += countable_use(type, effective);
    add("Root disk of instance " + id, check_root_is_bounded(project_, effective));
    add("Instance " + id, check_memory_is_bounded(project_, type, effective));
    if (!is_restricted()) return;
    for (const auto& conflict : mac_conflicts(records_, id, effective))
      found_.push_back("Instance " + id + ": " + conflict.refusal.message +
                       (conflict.holder.empty() ? "" : " (" + conflict.holder + ')') +
                       ", so set another hwaddr or volatile." + conflict.device + ".hwaddr");
  }

  void add_volume(const volume_record& volume) {
    auto place = place_of(volume);
    auto config = config_in(volume);
    sum_ += use_of_volume(project_, place.pool, config).value_or(project_use{});
    add("Storage volume " + place.key(), check_size_is_bounded(project_, place.pool, get(config, "size")));
  }

  const snapshot& records_;
  project_facts project_;
  project_use sum_;
  std::vector<std::string> found_;
};

} // namespace

// The warning belongs to no project, because it names the instances of others.
void project_warnings::check(const std::string& project) {
  auto records = with_.db.read();
  auto message = project_review{records, project}.findings();
  auto url = std::string{project_urls} + project;
  if (message.empty()) {
    if (reported_.erase(project) > 0) resolve_warning(with_, project_escaped, "", url);
  } else if (std::exchange(reported_[project], message) != message) {
    raise_warning(with_, project_escaped, "", url, message);
  }
}

void project_warnings::check_all() {
  auto earlier = open_warnings(with_.db.read(), project_escaped); // an earlier daemon may have raised them
  for (const auto& url : earlier) reported_.try_emplace(url.substr(project_urls.size()));
  check_reported();
  auto projects = keys_of(with_.db.read(), table::projects);
  for (const auto& project : projects)
    if (!reported_.contains(project)) check(project);
}

void project_warnings::check_reported() {
  const auto reported = reported_; // a check can remove its entry
  for (const auto& [project, message] : reported) check(project);
}

} // namespace troupe
