#include "gateway/http/http_spool.hpp"

#include "gateway/http/body_consumer.hpp"
#include "gateway/http/http_context.hpp"
#include "gateway/http/http_file_job.hpp"

#include <sys/mman.h>
#include <unistd.h>

namespace troupe {

http_spool::http_spool(std::shared_ptr<http_context> context, std::function<void()> on_progress,
                       std::shared_ptr<body_observer> observer)
    : context_{std::move(context)}, on_progress_{std::move(on_progress)}, observer_{std::move(observer)} {}

void http_spool::append(std::string_view bytes) {
  if (failure_) return;
  waiting_ += bytes;
  if (file_ || waiting_.size() > small_bytes) run();
}

void http_spool::finish() {
  finishing_ = true;
  if (file_ || job_ || !stay_in_memory()) run();
}

/// False: the disk has to take it.
bool http_spool::stay_in_memory() {
  if (waiting_.size() > small_bytes || failure_) return false;
  unique_fd made{memfd_create("request", MFD_CLOEXEC)};
  auto size = static_cast<ssize_t>(waiting_.size());
  if (!made || pwrite(made.get(), waiting_.data(), waiting_.size(), 0) != size) return false;
  file_ = std::move(made);
  size_ = std::exchange(waiting_, {}).size();
  return true;
}

void http_spool::abandon() { on_progress_ = nullptr; }

/// One job at a time: the file is opened by the first, and what arrives meanwhile is written by the next in one piece.
void http_spool::run() {
  if (job_ || failure_) return;
  auto then = [self = shared_from_this()](ssize_t result) { self->ended(result); };
  if (!file_) {
    job_ = true;
    return open_unnamed_file(*context_, then);
  }
  if (written_ == writing_.size()) {
    writing_.clear();
    writing_.swap(waiting_);
    written_ = 0;
    if (observer_ && !writing_.empty()) return observe();
  }
  if (writing_.empty()) return;
  job_ = true;
  write_file(*context_, file_.get(), writing_.data() + written_, writing_.size() - written_, size_, then);
}

void http_spool::observe() {
  job_ = true;
  run_blocking(
      *context_, [this] { observer_->take(writing_); },
      [self = shared_from_this()] {
        if (auto* consumer = dynamic_cast<body_consumer*>(self->observer_.get()); consumer && consumer->stores_body())
          return self->ended(std::ssize(self->writing_));
        self->job_ = false;
        if (self->on_progress_) self->run();
      });
}

void http_spool::ended(ssize_t result) {
  job_ = false;
  if (!file_ && result >= 0) {
    file_.reset(static_cast<int>(result));
  } else if (result > 0) {
    written_ += static_cast<size_t>(result);
    size_ += static_cast<uint64_t>(result);
  } else {
    failure_ = result ? static_cast<int>(-result) : EIO;
    waiting_ = writing_ = {};
    file_.reset();
  }
  if (on_progress_) run();
  if (auto call = on_progress_) call();
}

unique_fd http_spool::take() {
  lseek(file_.get(), 0, SEEK_SET); // positioned writes never moved it; said for whoever changes that
  return std::move(file_);
}

} // namespace troupe
