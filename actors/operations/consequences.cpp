#include "actors/operations/consequences.hpp"

#include "actors/records/record_changes.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

consequence consequence_for(const snapshot& records, std::string action, const record_key& of) {
  return {std::move(action), address_of_record(of, records.get(of.first, of.second).value_or("")),
          id_of_record(records, of).id};
}

// Many snapshots have the same name, so it is "web/snap0".
std::string name_with_parent(const resource_address& of) {
  if (!of.type.ends_with("_snapshot") && !of.type.ends_with("_backup")) return of.name();
  auto parent = of.path.substr(0, of.path.rfind('/', of.path.rfind('/') - 1));
  return parent.substr(parent.rfind('/') + 1) + '/' + of.name();
}

class consequence_finder {
public:
  consequence_finder(const snapshot& records, const saga& plan) : records_{records}, plan_{plan} {}

  consequences find() && {
    for (const auto& one : plan_.commit.writes)
      if (one.where == table::trash) add_trash_write(one);
    if (plan_.kind == "pool.delete") add_trash_of_other_members();
    for (const auto* steps : {&plan_.before, &plan_.after})
      for (const auto& step : *steps) add_step(step);
    for (const auto& one : record_changes(records_, plan_.commit)) add_record(one);
    return std::move(out_);
  }

private:
  void add_trash_write(const write& one) {
    auto entry =
        one.value ? trash_record::from_bytes(*one.value) : load<schema::TrashEntry>(records_, one.where, one.key);
    if (!entry) return;
    entry->read([&](schema::TrashEntry::Reader e) {
      trashes_ |= one.value && e.getReason() == schema::TrashEntry::Reason::DELETED;
      if (!one.value && plan_.kind.ends_with(".delete"))
        out_.push_back({"delete",
                        {"trash_entry", project_of_entry(records_, e), trash_path(view(e.getId()))},
                        text(e.getId()),
                        true});
    });
  }

  // Each member deletes its own entries when it learns that the pool is gone.
  void add_trash_of_other_members() {
    auto pool = plan_.entity.substr(plan_.entity.rfind('/') + 1);
    for (const auto& entry : all_trash(records_))
      entry.read([&](schema::TrashEntry::Reader e) {
        auto id = text(e.getId());
        if (view(e.getPool()) == pool && std::ranges::count(out_, id, &consequence::id) == 0)
          add_trash_write(erase(table::trash, id));
      });
  }

  void add_record(const record_change& one) {
    if (one.from.empty()) return out_.push_back({"create", one.address()});
    auto it = consequence_for(records_,
                              one.to.empty()       ? "delete"
                              : one.to == one.from ? "update"
                                                   : "rename",
                              {one.where, one.from});
    it.loses_data = one.to.empty() && holds_data(it.of.type);
    it.to_trash = it.loses_data && trashes_;
    out_.push_back(std::move(it));
  }

  void add_step(const saga_step& step) {
    if (step.kind == "volume.replace") return add_overwrite(step);
    if (step.kind == "instance.settle") return add_replaced_snapshots(step);
    static const config_map actions{{"instance.halt", "stop"},     {"instance.boot", "start"},
                                    {"instance.freeze", "freeze"}, {"instance.thaw", "unfreeze"},
                                    {"instance.depart", "move"},   {"instance.take", "move"}};
    record_key of{table::instances, in_project(get(step.args, "project"), get(step.args, "name"))};
    auto spec = actions.contains(step.kind) && !plan_.kind.starts_with("volume.")
                    ? load<schema::InstanceSpec>(records_, of.first, of.second)
                    : std::nullopt;
    if (!spec) return;
    if (auto stop = stops_.find(of.second); step.kind == "instance.boot" && stop != stops_.end()) {
      out_[stop->second].action = "restart";
      return;
    }
    if (step.kind == "instance.halt") stops_[of.second] = out_.size();
    out_.push_back(consequence_for(records_, actions.at(step.kind), of));
    if (step.kind == "instance.halt" && plan_.kind == "instance.stop" &&
        spec->read([](auto s) { return s.getEphemeral(); }))
      std::ranges::move(consequences_of_deletion(records_, of, false), std::back_inserter(out_));
  }

  void add_overwrite(const saga_step& step) {
    auto of = record_of_volume(records_, get(step.args, "pool"), get(step.args, "volume"));
    if (!of) return;
    auto& it = out_.emplace_back(consequence_for(records_, "overwrite", *of));
    it.loses_data = true;
    it.to_trash = step.args.contains("keep");
    it.details = trash_id_in(get(step.args, "by"));
    for (const auto& maker : plan_.before) // of the new content
      if (get(maker.args, "volume") == get(step.args, "by"))
        it.details.append(get(maker.args, "from")).append(get(maker.args, "image"));
  }

  // Which snapshots the other server lacks is known only during the transfer.
  void add_replaced_snapshots(const saga_step& step) {
    if (!plan_.kind.ends_with(".refresh") || get(step.args, "volumes").empty()) return;
    auto where = plan_.kind == "instance.refresh" ? table::snapshots : table::volume_snapshots;
    for (const auto& key : keys_of(records_, where, plan_.entity.substr(plan_.entity.find('/') + 1) + '/'))
      out_.emplace_back(consequence_for(records_, "overwrite", {where, key})).loses_data = true;
  }

  const snapshot& records_;
  const saga& plan_;
  bool trashes_ = false;
  std::map<std::string, size_t> stops_; // by instance: the place in `out_`
  consequences out_;
};

} // namespace

consequences consequences_of(const snapshot& records, const saga& plan) {
  return consequence_finder{records, plan}.find();
}

consequences consequences_of_deletion(const snapshot& records, const record_key& of, bool to_trash) {
  consequences out;
  for (const auto& one : with_parts(records, of)) {
    auto& it = out.emplace_back(consequence_for(records, "delete", one));
    it.loses_data = holds_data(it.of.type);
    it.to_trash = it.loses_data && to_trash;
  }
  return out;
}

std::string digest_of(const consequences& all) {
  std::multiset<std::string> lines;
  for (const auto& one : all)
    lines.insert(one.action + ' ' + one.of.type + ' ' + (one.action == "create" ? "" : one.of.url()) + ' ' + one.id +
                 (one.to_trash ? " trash " : " - ") + sha256_hex(one.details));
  return sha256_hex(joined(lines, "\n"));
}

outcome<void> check_confirmed(const header& head, const consequences& all) {
  if (head.demands.plan.empty() || head.demands.plan == digest_of(all)) return {};
  return fail(fault::precondition,
              "The consequences have changed since the plan was shown, so nothing was changed; plan it again");
}

void fill(capnp::List<schema::Consequence>::Builder into, const consequences& from) {
  for (unsigned i = 0; i < into.size(); ++i) {
    const auto& one = from[i];
    bool has_url = one.of.path.starts_with("/1.0");
    into[i].setAction(one.action);
    into[i].setType(one.of.type);
    into[i].setProject(one.of.project);
    into[i].setName(has_url ? name_with_parent(one.of) : one.of.path);
    into[i].setUrl(has_url ? one.of.url() : "");
    into[i].setId(one.id);
    into[i].setLosesData(one.loses_data);
    into[i].setToTrash(one.to_trash);
  }
}

message<schema::Operation> with_consequences(const message<schema::Operation>& forecast, const consequences& all) {
  return changed(forecast, [&](schema::Operation::Builder op) {
    fill(op.getPlan().initConsequences(count(all)), all);
    op.getPlan().setDigest(digest_of(all));
  });
}

} // namespace troupe
