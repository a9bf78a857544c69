// Stands before CAF's header of this name in the include path. For an actor that is spawned without arguments, CAF
// dereferences a null pointer to their empty tuple, and the assertions of the C++ library then end the program.
#pragma once

#include_next <caf/detail/init_fun_factory.hpp>

#include <memory>
#include <optional>
#include <tuple>
#include <utility>

namespace caf::detail {

template <class Base, class Function, bool ReturnsBehavior, bool TakesSelf>
class init_fun_factory_helper<Base, Function, std::shared_ptr<std::tuple<>>, ReturnsBehavior, TakesSelf> final
    : public init_fun_factory_helper_base {
public:
  init_fun_factory_helper(Function function, const std::shared_ptr<std::tuple<>>&)
      : with_empty_tuple_{std::move(function), std::tuple<>{}} {}

  behavior operator()(local_actor* self) final {
    if (hook_ != nullptr) hook_(self);
    return with_empty_tuple_(self);
  }

private:
  init_fun_factory_helper<Base, Function, std::optional<std::tuple<>>, ReturnsBehavior, TakesSelf> with_empty_tuple_;
};

} // namespace caf::detail
