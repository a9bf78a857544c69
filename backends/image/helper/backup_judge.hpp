#pragma once

#include "backends/image/backup_layout.hpp"
#include "backends/image/helper/sources.hpp"

#include <deque>

namespace troupe::unpack {

/// Of a backup in LXD 5's layout (backup_layout.hpp): backup/index.yaml, then the trees, each of which is judged like
/// an image, or like an image's root if it is a custom volume's, and the disks. One text file is kept: the index, or
/// the description beside the instance, if there is one.
class backup_judge final : public entry_judge {
public:
  /// Only for the index: everything behind it stays unread.
  backup_judge();
  /// For the trees that the index has named (see `backup_tree`), snapshots last; each goes to a sink of its own.
  backup_judge(const backup_layout& layout, std::vector<std::string> names, const std::vector<tree_sink*>& sinks,
               unpack_limits of_each);

  outcome<std::optional<verdict>> judge(const archive_entry_facts& entry) override;
  bool satisfied() const override { return !layout_ && text_seen_; }
  outcome<void> finish() const;
  const std::string& text() const noexcept { return text_.text(); }

private:
  struct tree {
    std::string path; // "backup/container"
    tree_sink* sink;
    unpack_rules rules;
    bool seen = false, has_disk = false, has_variables = false, has_state = false;
  };
  outcome<std::optional<verdict>> take_text(std::string path, const archive_entry_facts& entry);
  outcome<std::optional<verdict>> into(tree& to, std::string_view rest, const archive_entry_facts& entry);
  outcome<std::optional<verdict>> into_volume(tree& to, std::string_view rest, const archive_entry_facts& entry);
  outcome<std::optional<placement>> place(tree& to, archive_form form, std::string_view rest,
                                          archive_entry_facts entry) const;
  outcome<std::optional<verdict>> take_disk(tree& to, archive_entry_facts entry);
  tree* tree_of(std::string_view path);
  tree* tree_with_disk(std::string_view path);

  const backup_layout* layout_ = nullptr; // none: only the index is wanted
  unpack_rules whole_;                    // counts what all trees take together
  std::deque<tree> trees_;
  check_sink text_;
  std::string wanted_; // its path; empty: a volume has none
  bool text_seen_ = false, index_seen_ = false;
};

} // namespace troupe::unpack
