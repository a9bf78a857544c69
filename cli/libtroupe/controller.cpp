#include "cli/libtroupe/troupe/controller.hpp"
#include "messages/json_text.hpp"

namespace troupe {

const watched_resource* resource_cache::find(const std::string& url) const {
  auto at = all_.find(url);
  return at == all_.end() ? nullptr : &at->second;
}

resource_cache::changes resource_cache::end_snapshot() {
  auto former = std::exchange(all_, std::exchange(coming_, std::nullopt).value());
  changes out;
  for (auto [from, other] : {std::pair{&former, &all_}, {&all_, &former}})
    for (const auto& [url, one] : *from)
      if (auto at = other->find(url); at == other->end() || at->second != one) out.push_back(one);
  return out;
}

resource_cache::changes resource_cache::put(schema::Event::Reader row) {
  watched_resource now{row.getKind(),
                       row.getProject(),
                       row.getEntity(),
                       row.getSource(),
                       row.getResourceId(),
                       row.getResourceVersion(),
                       parse_json(row.getMetadata().cStr())};
  if (coming_) {
    coming_->insert_or_assign(row.getSource(), std::move(now));
    return {};
  }
  auto out = remove(row);
  all_.emplace(row.getSource(), out.emplace_back(std::move(now)));
  return out;
}

resource_cache::changes resource_cache::remove(schema::Event::Reader row) {
  auto former = all_.extract(row.getSource());
  return former ? changes{std::move(former.mapped())} : changes{};
}

void key_queue::add(const std::string& key, clock::duration delay) {
  auto time = clock::now() + delay;
  auto& due = by_key_.try_emplace(key, time).first->second;
  by_time_.erase({due, key});
  by_time_.emplace(due = std::min(due, time), key);
}

void key_queue::retry(const std::string& key) {
  add(key, std::chrono::milliseconds{std::min(100 << std::min(failures_[key]++, 10U), 60'000)});
}

std::optional<std::string> key_queue::take_due() {
  if (time_to_next() != clock::duration{}) return std::nullopt;
  auto key = by_time_.extract(by_time_.begin()).value().second;
  by_key_.erase(key);
  return key;
}

std::optional<key_queue::clock::duration> key_queue::time_to_next() const {
  if (by_time_.empty()) return std::nullopt;
  return std::max(by_time_.begin()->first - clock::now(), clock::duration{});
}

} // namespace troupe
