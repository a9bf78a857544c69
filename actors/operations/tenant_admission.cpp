#include "actors/operations/tenant_admission.hpp"

#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

bool frees_resources(std::string_view kind) {
  return kind.ends_with(".delete") || has_word("instance.stop apply.force", kind);
}

} // namespace

// The host's kernel mounts the volume. These options affect only that file system.
outcome<void> check_mount_options(const project_facts& in, std::string_view options) {
  constexpr std::string_view allowed = "acl noacl atime noatime diratime nodiratime relatime norelatime strictatime "
                                       "lazytime nolazytime async sync dirsync defaults rw "
                                       "nodev noexec nosuid discard nodiscard user_xattr barrier nobarrier commit data "
                                       "delalloc nodelalloc auto_da_alloc noauto_da_alloc "
                                       "errors grpid nogrpid stripe quota noquota usrquota grpquota prjquota uquota "
                                       "gquota pquota allocsize inode32 inode64 largeio "
                                       "nolargeio logbufs logbsize nouuid autodefrag noautodefrag compress "
                                       "compress-force datacow nodatacow datasum nodatasum "
                                       "space_cache ssd nossd user_subvol_rm_allowed";
  if (!is_true(get(in.config, "restricted")) || get(in.config, "restricted.containers.lowlevel") == "allow") return {};
  for (auto word : split_nonempty(options, ','))
    if (!has_word(allowed, word.substr(0, word.find('='))))
      return fail(fault::forbidden, "The mount option \"" + std::string{word} + "\" is not allowed in project \"" +
                                        in.name + "\" (restricted.containers.lowlevel=block)");
  return {};
}

// The parts of an operation are covered by its claim.
outcome<share_claim> admit_operation(const services& with, const header& head, std::string_view kind,
                                     const project_share& of) {
  if (!is_tenant(head.who) || !head.parent.empty()) return nullptr;
  auto records = with.db.read();
  TRY(check_not_suspended(records, head.project));
  if (frees_resources(kind)) return nullptr;
  if (kind != "instance.all") TRY(with.shares->check_events(records, head)); // its handler knows the action
  if (kind.ends_with(".copy")) // the parts of a job have all permissions, and are not counted
    TRY(with.shares->claim_records(records, {{table::instances, head.project + '/', "new"}}));
  if (has_word("instance.start instance.restart instance.freeze instance.unfreeze instance.all", kind))
    return nullptr; // one per instance
  return with.shares->claim(records, head, of);
}

outcome<share_claim> admit_saga(const services& with, const saga& plan) {
  const auto& head = *plan.head;
  if (can_be_cancelled(plan) && head.parent.empty() && head.is_revoked && head.is_revoked())
    return fail(fault::forbidden, "not authorized");
  for (const auto& step : plan.before) // it could not start again
    if (step.kind == "instance.halt" && (plan.kind == "instance.restart" || get(step.args, "action") == "restore"))
      TRY(check_not_suspended(with.db.read(), head.project));
  if (!is_tenant(head.who)) return nullptr;
  auto in = find_project(with.db.read(), head.project);
  bool keeps_options =
      has_word("instance.move instance.rebuild instance.restore volume.move volume.restore", plan.kind) ||
      plan.kind.find("snapshot") != std::string::npos;
  for (const auto& step : plan.before)
    if (auto options = get(step.args, "option.block.mount_options");
        !keeps_options && options != get(step.args, "was_option.block.mount_options"))
      TRY(check_mount_options(in, options));
  if ((head.plan || !plan.before.empty()) && counts_records(head.who, plan.kind)) // before any data is copied
    TRY(with.shares->claim_records(with.db.read(), plan.commit.writes));
  return admit_operation(with, head, plan.kind, shares::operations);
}

// A tenant sets the schedule of its snapshots. A start can add volatile keys.
bool counts_records(const principal& who, std::string_view kind) {
  if (frees_resources(kind) || has_word("instance.start instance.restart", kind)) return false;
  return is_tenant(who) || (who.protocol == "internal" && kind.find("snapshot") != std::string_view::npos);
}

} // namespace troupe
