#pragma once

#include "backends/cancel_token.hpp"
#include "gateway/migration/message_channel.hpp"
#include "gateway/migration/websocket_dial.hpp"
#include "gateway/streams/live_streams.hpp"

#include <condition_variable>
#include <optional>

namespace troupe {

/// The names of a migration's streams: two, and for a virtual machine that runs on the way two more.
inline std::vector<std::string> transfer_streams(bool live) {
  std::vector<std::string> names{"control", "fs"};
  if (live) names.insert(names.end(), {"disk", "memory"});
  return names;
}

/// The streams of one migration, however they come about: the other server connects to us, or we to it. Thread-safe.
class transfer_link final : public stream_set, public std::enable_shared_from_this<transfer_link> {
public:
  struct remote {
    remote_operation where;
    std::map<std::string, std::string> secrets; // by the streams' names
  };
  /// `is_upload`: it has only the stream "fs".
  transfer_link(std::optional<remote> to, bool live, bool is_upload = false)
      : to_{std::move(to)}, live_{live}, is_upload_{is_upload} {}
  std::vector<std::string> streams() const {
    return is_upload_ ? std::vector<std::string>{"fs"} : transfer_streams(live_);
  }
  ~transfer_link() override {
    if (disk_thread_) disk_thread_->cancel();
  }

  /// Blocks until all are there: 10 seconds at most.
  outcome<void> connect(websocket_dialer& dialer);
  /// Only after `connect`.
  message_channel& control() { return *control_; }
  message_channel& data() { return *data_; }
  /// Joins QEMU's ends with the streams "disk" and "memory", until one of them ends.
  void join(loop& on, unique_fd disk, unique_fd memory, bool sends);
  using report_sink = std::function<void(const std::string& key, const std::string& text)>;
  /// Joins those of the other disks with the stream "fs", which has nothing else from then on (disk_streams.hpp). A
  /// thread does that until the link ends. `on_report` is called on it; empty: this is the sender.
  void join_disks(std::vector<unique_fd> disks, report_sink on_report);
  /// Passes progress on to the receiver, once the sender has joined the disks.
  void report(const std::string& key, const std::string& text);

  /// Our last word on the control stream, if that is there.
  bool accept(const std::vector<std::string>& disks = {}); // false: nobody is there any more to hear it
  void refuse(const error& why);
  /// Ends it; the first reason given stays.
  void end(error why);
  /// Ends it because this server stops.
  void interrupt();
  /// Whether a transfer has failed that way because its connection broke, hung, or was interrupted. A transfer that was
  /// cancelled or refused is not cut.
  bool is_cut(const error& failure);
  /// Lets go of the streams once what was sent has gone.
  void close();
  /// Once, when it ends; now, if it has.
  void on_end(std::function<void()> call);
  /// Why a failed transfer failed: what ended it, what the other side has said of it, or `what`.
  error explain(error what);

  void connected(const std::string& name, std::shared_ptr<websocket> socket) override;
  void abandoned() override;
  void cut() override;

private:
  bool is_complete() const { return (control_ || is_upload_) && data_ && (!live_ || machine_.size() == 2); }

  const std::optional<remote> to_;
  const bool live_, is_upload_;
  std::mutex lock_; // guards all below
  std::condition_variable changed_;
  std::shared_ptr<message_channel> control_, data_;
  std::map<std::string, std::shared_ptr<websocket>> machine_; // "disk" and "memory"
  std::optional<error> why_;
  std::function<void()> on_end_;
  std::shared_ptr<cancel_token> disk_thread_;
  bool reports_ = false, is_interrupted_ = false;
  bool has_refused_ = false; // a second refusal would hide the cause
};

} // namespace troupe
