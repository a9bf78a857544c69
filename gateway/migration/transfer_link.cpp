#include "gateway/migration/transfer_link.hpp"

#include "gateway/migration/disk_streams.hpp"
#include "gateway/migration/wire.hpp"

#include <cerrno>
#include <cstring>
#include <thread>
#include <utility>

namespace troupe {
namespace {

constexpr std::chrono::seconds patience{11}; // live_streams gives up after 10
constexpr std::chrono::seconds last_words{2};

} // namespace

outcome<void> transfer_link::connect(websocket_dialer& dialer) {
  bool has_dialed = [this] { // for an earlier volume
    std::lock_guard guard{lock_};
    return is_complete();
  }();
  if (to_ && !has_dialed) {
    for (auto& [name, secret] : to_->secrets) {
      auto socket = dialer.dial(to_->where, secret);
      if (!socket) return tl::unexpected{socket.error()};
      connected(name, std::move(*socket));
    }
  }
  std::unique_lock held{lock_};
  changed_.wait_for(held, patience, [this] { return why_ || is_complete(); });
  if (why_) return tl::unexpected{*why_};
  if (!is_complete()) return fail(fault::timed_out, "Timed out waiting for the streams of the migration");
  return {};
}

void transfer_link::connected(const std::string& name, std::shared_ptr<websocket> socket) {
  bool of_machine = name != "control" && name != "fs";
  auto channel = of_machine ? nullptr : message_channel::over(socket);
  if (of_machine) socket->be_patient();
  {
    std::lock_guard guard{lock_};
    if (why_ && of_machine) socket->close(); // a channel closes with its last reference
    if (!why_ && of_machine) machine_[name] = std::move(socket);
    if (!why_ && !of_machine) (name == "control" ? control_ : data_) = channel;
  }
  changed_.notify_all();
}

void transfer_link::join(loop& on, unique_fd disk, unique_fd memory, bool sends) {
  using way = fd_pump::direction;
  std::lock_guard guard{lock_};
  if (why_) return; // who has the other ends sees these go
  if (disk) fd_pump::start(on, std::move(disk), machine_["disk"], way::both, {});
  fd_pump::start(on, std::move(memory), machine_["memory"], sends ? way::to_socket : way::from_socket, {});
}

void transfer_link::join_disks(std::vector<unique_fd> disks, report_sink on_report) {
  std::lock_guard guard{lock_};
  if (why_) return;
  reports_ = !on_report;
  if (reports_ && disks.empty()) return;
  if (reports_) on_report = [](auto&, auto&) {};
  disk_thread_ = std::make_shared<cancel_token>();
  std::thread{[over = data_, disks = std::move(disks), stop = disk_thread_,
               on_report = std::move(on_report)]() mutable {
    pump_disk_streams(*over, std::move(disks), *stop, on_report);
  }}.detach();
}

void transfer_link::report(const std::string& key, const std::string& text) {
  std::lock_guard guard{lock_};
  if (reports_ && !why_) send_disk_report(*data_, key, text);
}

void transfer_link::on_end(std::function<void()> call) {
  {
    std::lock_guard guard{lock_};
    if (!why_) {
      on_end_ = std::move(call);
      return;
    }
  }
  call();
}

void transfer_link::end(error why) {
  std::function<void()> told;
  std::shared_ptr<message_channel> control, data;
  std::map<std::string, std::shared_ptr<websocket>> machine;
  {
    std::lock_guard guard{lock_};
    machine.swap(machine_);
    if (!why_) why_ = std::move(why);
    if (disk_thread_) disk_thread_->cancel();
    control = control_;
    data = data_;
    told = std::exchange(on_end_, nullptr);
  }
  changed_.notify_all();
  if (told) told();
  if (control) control->close();
  if (data) data->close();
  for (auto& [name, socket] : machine) socket->close();
}

bool transfer_link::accept(const std::vector<std::string>& disks) {
  std::lock_guard guard{lock_};
  return control_ && control_->is_open() && control_->send(encode_verdict(std::nullopt, disks));
}

void transfer_link::refuse(const error& why) {
  std::lock_guard guard{lock_};
  if (control_ && !std::exchange(has_refused_, true)) control_->send(encode_verdict(why_ ? *why_ : why));
}

void transfer_link::interrupt() {
  {
    std::lock_guard guard{lock_};
    is_interrupted_ = !why_;
  }
  end({fault::cancelled, "The server is stopping"});
}

bool transfer_link::is_cut(const error& failure) {
  std::lock_guard guard{lock_};
  if (why_ && !is_interrupted_) return false;
  if (failure.code == fault::timed_out) return true;
  return failure.code != fault::internal && (data_->has_broken() || control_->has_broken());
}

void transfer_link::close() { end({fault::cancelled, "The migration has ended"}); }

void transfer_link::abandoned() { end({fault::timed_out, "Timed out waiting for the streams of the migration"}); }

void transfer_link::cut() { end({fault::cancelled, "The client that started the operation is not trusted any more"}); }

error transfer_link::explain(error what) {
  std::shared_ptr<message_channel> control;
  {
    std::lock_guard guard{lock_};
    if (why_) return *why_;
    control = control_;
  }
  // If this server is out of space, the other one can report only a broken connection.
  auto says = [&](int number) { return what.message.find(std::strerror(number)) != std::string::npos; };
  if (!control || says(ENOSPC) || says(EDQUOT)) return what;
  auto said = control->receive(last_words);
  if (!said || said->ends_part()) return what;
  auto verdict = decode_verdict(said->data);
  return verdict ? what : verdict.error();
}

} // namespace troupe
