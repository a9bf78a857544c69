#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

// Who is at an instance's files.

/// -> file_root_ptr. Its holder counts as being at the files until the last copy of the answer has gone.
sure_promise locate_files(const instance_ptr& me);

/// As locate_root, for a client that writes. The answer's `visit` holds a write pin, so a transfer of the stopped
/// instance sees all of the write or none of it. fault::busy: a transfer is reading the instance.
struct locate_root_to_write {};
sure_promise locate_files_to_write(const instance_ptr& me);

enum class file_access : uint8_t { read, write };
/// The one of these two requests that allows this access.
letter root_request(std::shared_ptr<const header> head, file_access access);

/// The step "instance.close": what is written now would stay in the volume that a move leaves behind. New clients are
/// refused, uploads are waited for, and SFTP sessions are ended.
void close_files(const instance_ptr& me, const sure_promise& promise);
void open_files(const instance_ptr& me, const sure_promise& promise);

} // namespace troupe
