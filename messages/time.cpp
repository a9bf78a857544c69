#include "messages/time.hpp"

#include "messages/far_time.hpp"

#include <array>
#include <charconv>
#include <chrono>
#include <cstdio>

namespace troupe {
namespace {

using namespace std::chrono;

constexpr std::string_view never = "0001-01-01T00:00:00Z";

/// Takes parts off the front of a text; `ok` stays false once one did not fit.
struct reader {
  std::string_view rest;
  bool ok = true;

  int number(size_t digits, int least, int most) {
    int value = 0;
    auto part = rest.substr(0, digits);
    auto all_digits = part.find_first_not_of("0123456789") == std::string_view::npos;
    if (!ok || part.size() != digits || !all_digits) return fails();
    std::from_chars(part.data(), part.data() + part.size(), value);
    rest.remove_prefix(digits);
    return value >= least && value <= most ? value : fails();
  }

  bool skip(char expected) {
    if (rest.empty() || rest.front() != expected) return false;
    rest.remove_prefix(1);
    return true;
  }

  void need(char expected) { ok = skip(expected) && ok; }

  int fails() {
    ok = false;
    return 0;
  }
};

nanoseconds read_fraction(reader& in) {
  if (!in.skip('.')) return nanoseconds{0};
  auto digits = in.rest.find_first_not_of("0123456789");
  if (digits == 0 || digits > 9) return nanoseconds{in.fails()}; // also npos: no zone follows
  int64_t value = in.number(digits, 0, 999'999'999);
  for (auto d = digits; d < 9; ++d) value *= 10;
  return nanoseconds{value};
}

minutes read_offset(reader& in) {
  if (in.skip('Z')) return minutes{0};
  bool west = in.skip('-');
  if (!west) in.need('+');
  auto ahead = hours{in.number(2, 0, 23)};
  in.need(':');
  auto offset = ahead + minutes{in.number(2, 0, 59)};
  return west ? -offset : offset;
}

/// The nanoseconds after `seconds_of_time`.
int64_t fraction_of_time(int64_t time) {
  if (time < far_start_seconds * second_ns) return (time % second_ns + second_ns) % second_ns;
  return std::min<int64_t>(time - time_of_seconds(seconds_of_time(time)), 999) * 1'000'000;
}

} // namespace

std::string to_rfc3339(int64_t ns) {
  if (ns == 0) return std::string{never};
  sys_seconds at{seconds{seconds_of_time(ns)}};
  auto day = floor<days>(at);
  year_month_day date{day};
  hh_mm_ss clock{at - day};
  std::string made = "0000-00-00T00:00:00.000000000Z";
  auto put = [&](size_t last, auto value) { // several times as fast as printf
    for (; value > 0; value /= 10) made[last--] = static_cast<char>('0' + value % 10);
  };
  put(3, int(date.year()) % 10'000);
  put(6, unsigned(date.month()));
  put(9, unsigned(date.day()));
  put(12, clock.hours().count());
  put(15, clock.minutes().count());
  put(18, clock.seconds().count());
  put(28, fraction_of_time(ns));
  made.erase(made.find_last_not_of("0Z") + 1);
  if (made.back() == '.') made.pop_back();
  return std::move(made += 'Z');
}

outcome<int64_t> from_rfc3339(std::string_view text) {
  if (text == never) return 0;
  auto refuse = [] {
    return fail(fault::invalid, "A time must look like 2006-01-02T15:04:05Z, in the years 1678 to 9999");
  };
  reader in{text};
  auto y = year{in.number(4, 1678, 9999)};
  in.need('-');
  auto m = month{static_cast<unsigned>(in.number(2, 1, 12))};
  in.need('-');
  auto d = day{static_cast<unsigned>(in.number(2, 1, 31))};
  in.need('T');
  seconds clock = hours{in.number(2, 0, 23)};
  in.need(':');
  clock += minutes{in.number(2, 0, 59)};
  in.need(':');
  clock += seconds{in.number(2, 0, 59)};
  auto fraction = read_fraction(in);
  auto offset = read_offset(in);
  year_month_day date{y, m, d};
  if (!in.ok || !in.rest.empty() || !date.ok()) return refuse();
  return time_of_seconds((sys_days{date} + clock - offset).time_since_epoch().count(), fraction.count());
}

} // namespace troupe
