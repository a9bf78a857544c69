#pragma once

#include "cli/compose/interpolation.hpp"

namespace troupe::compose {

/// What the files of a stack say together.
struct model {
  std::string name;
  json root; // in the long forms, with only the services of the active profiles
  variables known;
};

outcome<model> load_model(const std::vector<input_file>& files, const options& given);

} // namespace troupe::compose
