#pragma once

#include "actors/records/expander.hpp"
#include "gateway/views/filter.hpp"

namespace troupe {

/// Whether the filter matches what `write_instance` shows. The usual fields are compared without rendering the others.
bool passes(const list_filter& filter, expander& expand, schema::InstanceSpec::Reader spec);

} // namespace troupe
