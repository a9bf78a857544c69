#include "actors/events/sink_writes.hpp"

#include "actors/events/sink.hpp"

namespace troupe {

namespace {

sink_progress failed_write(const std::exception& why) {
  return {0, error{fault::internal, std::string{"Events could not be written: "} + why.what()}};
}

} // namespace

sink_progress write_records(sink_writer& writer, std::span<const sink_record> records) try {
  return writer.write(records);
} catch (const std::exception& broken) {
  return failed_write(broken);
}

sink_progress write_all(sink_writer& writer, const std::vector<delivery>& batch) try {
  std::vector<sink_record> records;
  records.reserve(batch.size());
  for (const auto& one : batch) records.push_back(to_record(one));
  return writer.write(records);
} catch (const std::exception& broken) {
  return failed_write(broken);
}

sink_progress write_and_compare(sink_writer& writer, const std::vector<delivery>& two) {
  auto first = write_all(writer, {two[0]});
  if (first.accepted > 0 || first.refused || !first.doubtful) return first;
  if (write_all(writer, {two[1]}).accepted == 0) return first;
  auto again = write_all(writer, {two[0]});
  again.refused = again.doubtful;
  return again;
}

} // namespace troupe
