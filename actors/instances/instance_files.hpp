#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

// Who is at an instance's files.

/// The holder of the reply counts as using the files until its last copy is destroyed.
reply_promise<root_reply> locate_files(const instance_ptr& me, bool write);

/// The step "instance.close": what is written now would stay in the volume that a move leaves behind. New clients are
/// refused, uploads are waited for, and SFTP sessions are ended.
void close_files(const instance_ptr& me, const step_promise& promise);
void open_files(const instance_ptr& me, const undo_promise& promise);

} // namespace troupe
