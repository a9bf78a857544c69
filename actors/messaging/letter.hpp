#pragma once

#include "messages/envelope.hpp"

#include <caf/allowed_unsafe_message_type.hpp>
#include <capnp/schema.h>
#include <chrono>
#include <concepts>
#include <memory>
#include <optional>
#include <typeinfo>
#include <utility>

namespace troupe {

template <class T>
concept is_envelope = std::derived_from<T, envelope<typename T::body_type, typename T::reply_type>>;

/// The Cap'n Proto message in a letter.
struct typed_bytes {
  capnp::StructSchema schema;
  std::string_view bytes;
};
template <class Schema>
std::optional<typed_bytes> content_of(const message<Schema>* value) {
  return typed_bytes{capnp::Schema::from<Schema>(), value->bytes()};
}
template <class Schema, class Reply>
std::optional<typed_bytes> content_of(const envelope<Schema, Reply>* value) {
  return content_of(&value->body);
}
inline std::optional<typed_bytes> content_of(const void*) { return std::nullopt; }

/// How long a request may stay unanswered before a warning is raised. A type can declare its own `patience`.
template <class T>
inline constexpr std::chrono::seconds patience_of = std::chrono::minutes{5};
template <class T>
requires requires { T::patience; }
inline constexpr std::chrono::seconds patience_of<T> = T::patience;

/// What actors send each other: one immutable value of any type. CAF knows no other message here, because it makes
/// dozens of functions for every type of message in every file that names one. Copies share the value.
class letter {
public:
  struct type_facts {
    const std::type_info& id;
    std::optional<typed_bytes> (*content)(const void* value);
    std::chrono::seconds patience;
  };

  letter() = default; // says only that it came
  template <class T, class Value = std::remove_cvref_t<T>>
  requires(!std::derived_from<Value, letter>) letter(T&& value) {
    if constexpr (requires { typename Value::sent_as; })
      *this = static_cast<const typename Value::sent_as&>(value);
    else
      *this = letter{&facts_of<Value>, std::make_shared<const Value>(std::forward<T>(value))};
  }

  /// nullptr: the letter says something else.
  template <class T>
  const T* get() const {
    return says(typeid(T)) ? static_cast<const T*>(body_.get()) : nullptr;
  }
  bool says(const std::type_info& type) const { return type_ && type_->id == type; }
  bool is_empty() const { return !body_; }
  const void* body() const { return body_.get(); }
  /// nullptr if it is empty.
  const type_facts* type() const { return type_; }
  std::optional<typed_bytes> content() const { return type_ ? type_->content(body()) : std::nullopt; }

private:
  letter(const type_facts* type, std::shared_ptr<const void> body) : type_{type}, body_{std::move(body)} {}

  template <class T>
  static constexpr type_facts facts_of{
      typeid(T), [](const void* value) { return content_of(static_cast<const T*>(value)); }, patience_of<T>};

  const type_facts* type_ = nullptr;
  std::shared_ptr<const void> body_;
};

/// A request to which the sender expects a `Reply`, or with void any reply. It does not compile if the request declares
/// another `reply_type`.
template <class Reply>
struct question : letter {
  template <class T>
  question(T&& request) : letter{std::forward<T>(request)} {
    using type = std::remove_cvref_t<T>;
    if constexpr (requires { typename type::reply_type; } && !std::is_void_v<Reply>)
      static_assert(std::is_same_v<typename type::reply_type, Reply>, "This request has another reply type");
  }
};

} // namespace troupe

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(troupe::letter)
