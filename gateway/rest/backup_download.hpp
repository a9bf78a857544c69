#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

/// Answers with the file of a backup, as its record names it; `shown` is how clients may call it.
void send_backup(const rest_request& from, const std::string& file, const std::string& shown);

/// Whether the client wants a new backup as the response's body, as Incus offers it too.
bool wants_backup_stream(const rest_request& from);
/// Runs the saga that would create the backup, and answers with the archive. Location names the operation. If that
/// fails, the connection is cut before the end of the body.
void send_backup_stream(const rest_request& from, const outcome<std::shared_ptr<saga>>& plan);

} // namespace troupe
