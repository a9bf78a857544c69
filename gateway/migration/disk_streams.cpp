#include "gateway/migration/disk_streams.hpp"

#include <cerrno>
#include <poll.h>
#include <sys/socket.h>

namespace troupe {
namespace {

constexpr unsigned char report_number = 255;
constexpr size_t disk_read_bytes = 256 << 10, report_bytes_max = 300;

class disk_pump {
public:
  using report_sink = std::function<void(const std::string&, const std::string&)>;
  disk_pump(message_channel& over, std::vector<unique_fd> disks, const report_sink& on_report)
      : over_{over}, disks_{std::move(disks)}, on_report_{on_report} {}

  // While one socket takes nothing, all are still read: QEMU may take more only after it has sent its replies.
  void run(const cancel_token& stop) {
    while (!stop.cancelled()) {
      over_.clear();
      if (!deliver()) return;
      std::vector<pollfd> waits{{stop.fd(), POLLIN, 0}, {over_.changed_fd(), POLLIN, 0}};
      bool has_room = over_.has_room();
      for (size_t number = 0; number < disks_.size(); ++number) {
        auto events =
            static_cast<short>((has_room ? POLLIN : 0) | (is_pending() && pending_number() == number ? POLLOUT : 0));
        waits.push_back({events != 0 ? disks_[number].get() : -1, events, 0});
      }
      if (::poll(waits.data(), waits.size(), -1) < 0 && errno != EINTR) return;
      for (size_t number = 0; has_room && number < disks_.size(); ++number)
        if (waits[2 + number].revents & ~POLLOUT) forward(number);
    }
  }

private:
  bool is_pending() const { return written_ < pending_.data.size(); }
  size_t pending_number() const { return static_cast<unsigned char>(pending_.data[0]); }

  void end_disk(size_t number) {
    if (!disks_[number]) return;
    disks_[number].reset();
    over_.send(std::string(1, static_cast<char>(number)));
  }

  void forward(size_t number) {
    buffer_[0] = static_cast<char>(number);
    auto got = ::recv(disks_[number].get(), buffer_.data() + 1, disk_read_bytes, MSG_DONTWAIT);
    if (got > 0)
      over_.send(buffer_.substr(0, 1 + static_cast<size_t>(got)));
    else if (got == 0 || (errno != EAGAIN && errno != EINTR))
      end_disk(number);
  }

  /// False: the socket is full.
  bool write_pending() {
    while (is_pending()) {
      auto& disk = disks_[pending_number()];
      auto rest = std::string_view{pending_.data}.substr(written_);
      auto sent = disk ? ::send(disk.get(), rest.data(), rest.size(), MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
      if (sent < 0 && (errno == EAGAIN || errno == EINTR)) return false;
      if (sent <= 0) end_disk(pending_number());
      written_ += sent > 0 ? static_cast<size_t>(sent) : rest.size();
    }
    return true;
  }

  /// False: the channel has ended, or the peer does not keep to the format.
  bool deliver() {
    while (write_pending()) {
      message_channel::message next;
      auto state = over_.take(next);
      if (state != message_channel::state::message) return state == message_channel::state::nothing;
      if (next.ends_part()) return false;
      size_t number = static_cast<unsigned char>(next.data[0]), equals = next.data.find('=');
      if (number == report_number && equals != std::string::npos)
        on_report_(next.data.substr(1, equals - 1), next.data.substr(equals + 1, report_bytes_max));
      if (number == report_number) continue;
      if (number >= disks_.size()) return false;
      if (next.data.size() == 1) end_disk(number);
      pending_ = std::move(next);
      written_ = 1;
    }
    return true;
  }

  message_channel& over_;
  std::vector<unique_fd> disks_;
  const report_sink& on_report_;
  message_channel::message pending_; // for a socket that was full
  size_t written_ = 0;
  std::string buffer_ = std::string(1 + disk_read_bytes, '\0');
};

} // namespace

void pump_disk_streams(message_channel& over, std::vector<unique_fd> disks, const cancel_token& stop,
                       const std::function<void(const std::string& key, const std::string& text)>& on_report) {
  disk_pump{over, std::move(disks), on_report}.run(stop);
}

void send_disk_report(const message_channel& over, const std::string& key, const std::string& text) {
  over.send(static_cast<char>(report_number) + key + '=' + text);
}

} // namespace troupe
