#pragma once

#include "backends/image/helper/sources.hpp"

#include <map>

namespace troupe::unpack {

/// Places the entries of an OCI image's layers in rootfs/, and applies their whiteouts. It follows symbolic links in
/// its own list of entries, as a process in the container would, so the sink only gets paths without links.
class layer_rules final : public entry_judge {
public:
  layer_rules(unpack_rules& names, tree_sink& sink) : names_{names}, sink_{sink} {}
  void begin_layer() { ++layer_; }
  outcome<std::optional<verdict>> judge(const archive_entry_facts& entry) override;
  const omissions& skipped_devices() const noexcept { return skipped_devices_; }

private:
  struct node {
    entry_kind kind;
    unsigned layer;        // the last that has it, or an entry below it
    std::string link = {}; // of a symbolic link
  };

  outcome<std::string> resolve(std::string_view archived) const;
  outcome<void> add_parents(const std::string& path);
  /// These two keep what the layers from `kept_from` on have.
  outcome<void> remove_below(const std::string& directory, unsigned kept_from);
  outcome<void> remove(const std::string& path, unsigned kept_from);
  outcome<void> apply_whiteout(const std::string& directory, const std::string& name);
  outcome<std::optional<verdict>> place(std::string path, const archive_entry_facts& entry);

  unpack_rules& names_;
  tree_sink& sink_;
  std::map<std::string, node, std::less<>> tree_{{"rootfs", {entry_kind::directory, 0}}};
  unsigned layer_ = 0;
  omissions skipped_devices_;
};

} // namespace troupe::unpack
