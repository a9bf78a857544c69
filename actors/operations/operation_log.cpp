#include "actors/operations/operation_log.hpp"

#include "actors/records/caller.hpp"
#include "actors/records/records.hpp"
#include "messages/config_map.hpp"
#include "runtime/log.hpp"

namespace troupe {
namespace {

using state = schema::Operation::State;

struct ending {
  state how;
  spdlog::level::level_enum level;
  std::string_view words;
};
constexpr ending endings[] = {
    {state::SUCCEEDED, spdlog::level::debug, ": done"},
    {state::CANCELLED, spdlog::level::info, " was cancelled"},
    {state::FAILED, spdlog::level::warn, " failed"},
    {state::ROLLED_BACK, spdlog::level::warn, " failed"},
    {state::UNKNOWN, spdlog::level::err,
     " failed and was not fully rolled back; the next change of the resource cleans up"},
};

// What is neither done nor undone, and why.
std::string left_behind(schema::Operation::Reader op) {
  std::string out;
  for (auto step : op.getSteps())
    if (step.getState() == schema::Step::State::LEFT)
      out.append(out.empty() ? "" : "; ").append(view(step.getKind())).append(": ").append(view(step.getProblem()));
  return out;
}

} // namespace

void log_end(const operation_record& ended) {
  ended.read([](schema::Operation::Reader op) {
    for (auto& row : endings) {
      if (row.how != op.getState() || !log().should_log(row.level)) continue;
      auto message = text(op.getDescription()).append(row.words);
      bool has_reason = row.level >= spdlog::level::warn && op.getErr().size() > 0;
      if (has_reason) message.append(": ").append(view(op.getErr()));
      log_with(row.level, message,
               {{"entity", view(op.getEntity())},
                {"operation", view(op.getId())},
                {"by", caller_name(op.getOwner())},
                {"left", left_behind(op)}});
    }
  });
}

void count_end(figures& counted, const operation_record& ended, bool succeeded) {
  ended.read([&](schema::Operation::Reader op) {
    counted.operation_ended(text(op.getKind()), succeeded, static_cast<double>(now_ns() - op.getCreatedAt()) / 1e9);
  });
}

} // namespace troupe
