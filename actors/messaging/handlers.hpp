#pragma once

#include "actors/messaging/promise.hpp"

#include <caf/fwd.hpp>
#include <concepts>
#include <functional>
#include <type_traits>
#include <utility>
#include <vector>

namespace troupe {

/// Whether a handler that returns `Result` answers with a `Reply`.
template <class Result, class Reply>
concept answers_with = std::same_as<Result, Reply> || std::same_as<Result, outcome<Reply>> ||
    std::same_as<Result, answers<Reply>> || std::same_as<Result, reply_promise<Reply>>;

/// An actor's behaviour: functions, each for the letters that say what it takes. A function gives back the answer, an
/// `outcome` or `answers<T>`, or nothing, which means that it is done.
class handlers {
public:
  template <class... Function>
  explicit handlers(Function... functions) {
    rows_.reserve(sizeof...(Function));
    (add(&Function::operator(), std::move(functions)), ...);
  }

  /// Those of `more` as well.
  handlers with(handlers more) &&;
  operator caf::behavior() const;

private:
  using handler = std::function<reply(const void* letter_body)>;
  struct row {
    const std::type_info* takes;
    handler handle;
  };

  template <class Function, class Result, class Letter>
  void add(Result (Function::*)(Letter) const, Function function) {
    using type = std::remove_cvref_t<Letter>;
    if constexpr (requires { typename type::reply_type; })
      static_assert(answers_with<Result, typename type::reply_type>, "This request has another reply type");
    rows_.push_back({&typeid(type), [function = std::move(function)](const void* body) -> reply {
                       auto& what = *static_cast<const type*>(body);
                       if constexpr (std::is_void_v<Result>) {
                         function(what);
                         return {};
                       } else {
                         return as_reply(function(what));
                       }
                     }});
  }

  static reply as_reply(const sure_promise& given) { return given; }
  template <class T>
  static reply as_reply(const reply_promise<T>& given) {
    return given.untyped();
  }
  template <class T>
  static reply as_reply(outcome<T> given) {
    if (!given) return std::move(given.error());
    if constexpr (std::is_void_v<T>)
      return {};
    else
      return letter{std::move(*given)};
  }
  template <class T>
  static reply as_reply(T given) {
    if constexpr (std::derived_from<T, reply>)
      return given;
    else
      return letter{std::move(given)};
  }

  std::vector<row> rows_;
  friend class mailbox_reader;
};

/// The behaviour of an instance, network, pool or operation: it takes only envelopes, and the actor's `own` timers and
/// continuations.
template <class... Function>
handlers envelope_handlers(Function... functions) {
  auto check = []<class F, class Result, class Letter>(Result (F::*)(Letter) const) {
    using type = std::remove_cvref_t<Letter>;
    static_assert(
        is_envelope<type> || requires { type::own; }, "Define this message in messages/mailbox.capnp");
  };
  (check(&Function::operator()), ...);
  return handlers{std::move(functions)...};
}

} // namespace troupe
