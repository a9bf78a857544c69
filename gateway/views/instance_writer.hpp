#pragma once

#include "actors/instances/instance.hpp"
#include "actors/records/expander.hpp"

namespace troupe {

/// Renders instances as REST shows them. What instances with the same profiles have in common is rendered once.
class instance_writer {
public:
  explicit instance_writer(expander& expand) : expand_{expand} {}
  /// Appends the fields of the Instance object (recursion 1), without its braces.
  void write_fields(std::string& out, schema::InstanceSpec::Reader spec, const status_record& status);

private:
  struct inherited {
    config_map config;
    std::string devices; // as a JSON field
  };
  const inherited& profiles_of(schema::InstanceSpec::Reader spec);
  void write_expanded_config(std::string& out);

  void keep_derived(config_map keys);

  expander& expand_;
  config_map derived_, derived_fields_; // the volatile keys of the last instance, and each as a JSON field
  std::map<std::string, inherited> profiles_;
  std::vector<std::pair<std::string_view, std::string_view>> entries_; // of several with one key, the last counts
};

/// Appends the fields of the status.
void write_status(std::string& out, schema::InstanceStatus::Reader status);
/// Appends the field "expanded_devices".
void write_devices(std::string& out, const device_map& devices);

} // namespace troupe
