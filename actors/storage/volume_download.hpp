#pragma once

#include "actors/records/volume_records.hpp"
#include "actors/storage/volumes.hpp"
#include "backends/image/remote/file_fetch.hpp"

namespace troupe {

// An ISO image from a URL is an upload whose file the step "volume.download" brings. Its size is not known before, so
// it is planned twice: as the smallest upload there is, for the refusals and the steps; and as the upload of what has
// come, for the claim and the commit.

/// The input of such a saga.
struct volume_download {
  /// What the first step leaves for the second and for the commit.
  struct arrival {
    std::shared_ptr<const volume_upload> upload;
    decltype(saga::admit) admit;
    std::shared_ptr<void> claim; // given back with its last copy, which ends with the operation
  };
  create_volume request;
  volume_place where;
  remote_file from;
  std::shared_ptr<arrival> came = std::make_shared<arrival>();
};

/// fault::invalid: it names no ISO image that could be fetched. Whether that server may be asked is not judged here.
outcome<volume_download> read_download(const snapshot& records, const create_volume& request);

outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const volume_download& download);

/// The saga that the upload of this file would be, unless that were refused now or at its commit.
outcome<std::shared_ptr<saga>> plan_as_upload(const snapshot& records, const volume_download& download,
                                              volume_upload file);

} // namespace troupe
