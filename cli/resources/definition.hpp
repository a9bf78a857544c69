#pragma once

#include "cli/base/command.hpp"
#include "cli/yaml/typed_yaml.hpp"

#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>

// The YAML on the standard input of a command that creates a resource. That input may instead belong to a script's
// loop, or stay open for ever, so it is consumed only after a look at its beginning.
namespace troupe {

class interrupt;

/// Returns the request `typed`, completed by the definition on the standard input. The command line overrides the
/// definition, except with an empty text. The wait for input is short, and a warning reports input that is left unread
/// and may be a definition.
outcome<nlohmann::json> with_definition(const std::string& noun, std::span<const yaml_field> fields,
                                        const invocation& call, nlohmann::json typed);

/// Returns the definition of an instance, or an empty object. Scripts rely on `launch` waiting for a slow pipe, so only
/// `stop` ends that wait.
outcome<nlohmann::json> read_instance_definition(const interrupt* stop);

} // namespace troupe
