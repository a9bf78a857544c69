#pragma once

#include "actors/messaging/services.hpp"
#include "messages/config_map.hpp"
#include "messages/envelope.hpp"

namespace troupe {

/// Reading and writing an instance's files and looking at its logs change no record; that it was done is told all the
/// same. `action`: "instance-file-pushed", ...; `below`: of the instance's URL ("/metadata").
void tell_instance_event(const services& with, const header& head, const std::string& instance, std::string_view action,
                         const std::string& below, const config_map& context);
/// `names`: of an instance or a volume, see `names_a_volume`.
void tell_file_retrieved(const services& with, const header& head, const std::vector<std::string>& names,
                         const std::string& path);
/// `verb`: "pushed", "deleted", or "session" without a path. Blocks until the event is stored. Call it before the
/// reply, because the rollback of an apply keeps only what an event shows to be in use.
void record_file_change(const services& with, const header& head, const std::vector<std::string>& names,
                        std::string_view verb, const std::string& path = {});

/// The same for an image. `action`: image-retrieved or image-secret-created. Untrusted clients leave no event, so they
/// cannot fill the log.
void tell_image_event(const services& with, const header& head, const std::string& fingerprint,
                      std::string_view action);
void tell_volume_backup_retrieved(const services& with, const header& head, const std::string& pool,
                                  const std::string& volume, const std::string& backup);

} // namespace troupe
