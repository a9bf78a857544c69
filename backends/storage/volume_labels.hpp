#pragma once

#include "backends/storage/storage_driver.hpp"

#include <optional>

namespace troupe {

/// Where labels are kept. The calls are those of `volume_labels`.
class label_store {
public:
  virtual ~label_store() = default;
  virtual outcome<void> write(const volume_id& volume, const std::string& text) const = 0;
  virtual std::optional<std::string> read(const volume_id& volume) const = 0;
  virtual void remove(const volume_id& volume) const = 0;
  virtual void rename(const volume_id& from, const volume_id& to) const = 0;
  virtual std::vector<volume_id> list() const = 0;
};

/// What is known of a pool's volumes, beside them in the pool: a small text for each, by which they are found again
/// when the daemon's records are lost. Guests do not reach it. It is written without a sync, since whoever writes it
/// brings it up to date at his next start. Stateless; calls block for a moment. One thread at a time writes.
class volume_labels {
public:
  static constexpr size_t bytes_max = 16 << 20;

  /// Files in that directory. Empty: there are none, and none is written.
  explicit volume_labels(std::string directory);
  explicit volume_labels(std::shared_ptr<const label_store> store) : store_{std::move(store)} {}

  /// `volume`: also the pool itself, {"pool", "pool"}. One that says so already stays. `too_large`: it could not be
  /// read.
  outcome<void> write(const volume_id& volume, const std::string& text) const;
  /// nullopt: there is none, or something else than a small file.
  std::optional<std::string> read(const volume_id& volume) const { return store_->read(volume); }
  void remove(const volume_id& volume) const { store_->remove(volume); }
  void rename(const volume_id& from, const volume_id& to) const { store_->rename(from, to); }
  std::vector<volume_id> list() const { return store_->list(); }

private:
  std::shared_ptr<const label_store> store_;
};

inline const volume_id pool_itself{"pool", "pool"};

} // namespace troupe
