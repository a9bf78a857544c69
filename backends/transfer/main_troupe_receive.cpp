// troupe-receive: makes a directory what a stream of `btrfs send` says, confined. The stream is read by us rather than
// by `btrfs receive`, which needs CAP_SYS_ADMIN and looks for what a stream builds on in the whole file system.
// Started by the daemon only (stream/receive_stream.cpp):
//   troupe-receive PARENT_PID BYTES_MAX BASE_ID|-
// Descriptors: 1 report, 2 errors, 3 the stream, 5 the directory, 6 what the stream builds on (with a BASE_ID). The
// report's text is the id of the subvolume that the stream is of.
#include "backends/image/helper/confine.hpp"
#include "backends/image/helper/report.hpp"
#include "backends/transfer/stream/helper/stream_tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <unistd.h>

namespace troupe::transfer {
namespace {

enum { stream_at = 3, tree_at = 5, base_at = 6 };

outcome<void> receive(stream_tree& tree) {
  send_stream stream{stream_at};
  unpack::report to{0};
  for (uint64_t told = 0;;) {
    auto command = TRY(stream.next());
    to.read_more(stream.bytes() - std::exchange(told, stream.bytes()));
    if (command.verb == send_verb::end) break;
    TRY(tree.apply(command));
  }
  if (char more; ::read(stream_at, &more, 1) != 0)
    return fail(fault::invalid, "Unexpected data after the end of the stream");
  TRY(tree.finish());
  to.text(text_of(tree.id()));
  to.done();
  return {};
}

outcome<void> run(int count, char** words) {
  pid_t parent = 0;
  unpack_limits limits;
  if (count != 4 || !parse_into(words[1], parent) || !parse_into(words[2], limits.bytes_max))
    return fail(fault::invalid, "troupe-receive is started by the daemon only");
  limits.entries_max = std::max(limits.entries_max, limits.bytes_max >> 15);
  auto base = parse_subvolume_id(words[3]);
  TRY(confinement::die_with(parent));
  std::vector<unpack::visible_tree> trees;
  trees.push_back({unique_fd{tree_at}});
  if (base) trees.push_back({unique_fd{base_at}, {}, true});
  auto roots = TRY(unpack::confine(std::move(trees), unpack::tree_access::receive, limits.bytes_max));
  std::optional<stream_tree::base> on;
  if (base) on = stream_tree::base{std::move(roots.at(1)), *base};
  stream_tree tree{std::move(roots.at(0)), std::move(on), limits};
  return receive(tree);
}

} // namespace
} // namespace troupe::transfer

int main(int count, char** words) {
  troupe::unpack::run_and_exit(troupe::transfer::run, count, words, "Receiving the stream exceeds the memory limit");
}
