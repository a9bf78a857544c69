// troupe-zfs: makes calls of libzfs_core for the daemon (zfs_calls.cpp), one at a time, until its socket is closed.
// The library is loaded at run time, so that Troupe builds without it and its licence meets no other in one process.
// Descriptors: 3 the socket. Each frame is a JSON request. Its first descriptor is a lock that is kept for the call,
// and its second one a stream. The answer is {"errno": N, "value": …}.
#include "backends/instance/frame.hpp"
#include "messages/json_text.hpp"

#include <cerrno>
#include <dlfcn.h>
#include <nlohmann/json.hpp>

namespace {

using json = nlohmann::json;
struct nvlist;
struct nvpair;

constexpr int socket_fd = 3;
constexpr int filesystem_type = 2, volume_type = 3;
constexpr uint64_t instructions_max = 100'000'000, memory_max = 100 << 20; // the kernel's limits of a program

void* library = nullptr;

/// Calls a function of libzfs_core, or of the libnvpair that it loads.
template <class Result = int, class... Arguments>
Result call(const char* name, Arguments... arguments) {
  auto* function = reinterpret_cast<Result (*)(Arguments...)>(dlsym(library, name));
  if (!function) throw std::runtime_error{std::string{"libzfs_core lacks "} + name};
  return function(arguments...);
}

struct free_list {
  void operator()(nvlist* list) const { call<void>("nvlist_free", list); }
};
using list_ptr = std::unique_ptr<nvlist, free_list>;

// Strings and numbers become values, and anything else a flag.
list_ptr list_of(const json& object) {
  list_ptr out{call<nvlist*>("fnvlist_alloc")};
  for (auto& [name, value] : object.items())
    if (value.is_string())
      call<void>("fnvlist_add_string", out.get(), name.c_str(), value.get_ref<const std::string&>().c_str());
    else if (value.is_number())
      call<void>("fnvlist_add_uint64", out.get(), name.c_str(), value.get<uint64_t>());
    else
      call<void>("fnvlist_add_boolean", out.get(), name.c_str());
  return out;
}

// Our channel programs return strings and tables only.
json json_of(nvlist* list) {
  auto out = json::object();
  for (nvpair* pair = nullptr; list && (pair = call<nvpair*>("nvlist_next_nvpair", list, pair));) {
    const char* text = nullptr;
    nvlist* inner = nullptr;
    if (call("nvpair_value_string", pair, &text) == 0)
      out[call<const char*>("nvpair_name", pair)] = text;
    else if (call("nvpair_value_nvlist", pair, &inner) == 0)
      out[call<const char*>("nvpair_name", pair)] = json_of(inner);
  }
  return out;
}

int perform(const json& request, int stream, nvlist** result) {
  auto what = request.value("call", ""), name = request.value("name", ""), other = request.value("other", "");
  auto properties = list_of(request.value("properties", json::object()));
  auto names = list_of(request.value("names", json::object()));
  const char* base = other.empty() ? nullptr : other.c_str();
  uint64_t bytes = 0;
  if (what == "create")
    return call("lzc_create", name.c_str(), request.value("volume", false) ? volume_type : filesystem_type,
                properties.get(), nullptr, 0u);
  if (what == "clone") return call("lzc_clone", name.c_str(), base, properties.get());
  if (what == "snapshot") return call("lzc_snapshot", names.get(), properties.get(), result);
  if (what == "destroy_snapshots")
    return call("lzc_destroy_snaps", names.get(), request.value("defer", false) ? 1 : 0, result);
  if (what == "destroy") return call("lzc_destroy", name.c_str());
  if (what == "rename") return call("lzc_rename", name.c_str(), base);
  if (what == "promote") return call("lzc_promote", name.c_str(), nullptr, 0);
  if (what == "rollback") return call("lzc_rollback_to", name.c_str(), base);
  if (what == "send_space") return call("lzc_send_space", name.c_str(), base, 0, &bytes);
  if (what == "send") return call("lzc_send", name.c_str(), base, stream, request.value("flags", 0));
  if (what == "receive") return call("lzc_receive", name.c_str(), nullptr, base, 0, 0, stream);
  if (what != "read" && what != "write") return ENOSYS;
  return call(what == "read" ? "lzc_channel_program_nosync" : "lzc_channel_program", name.c_str(), base,
              instructions_max, memory_max, properties.get(), result);
}

json answer_to(const troupe::frame& request) try {
  if (!library) {
    library = dlopen("libzfs_core.so.3", RTLD_NOW);
    if (!library) return {{"errno", ELIBACC}};
    if (int number = call("libzfs_core_init"); number != 0) {
      library = nullptr;
      return {{"errno", number}};
    }
  }
  nvlist* result = nullptr;
  int number = perform(troupe::parse_json(request.bytes), request.fds.size() > 1 ? request.fds[1].get() : -1, &result);
  list_ptr owned{result};
  return {{"errno", number}, {"value", json_of(result)}};
} catch (const std::exception& failure) {
  return {{"errno", ENOSYS}, {"value", {{"error", failure.what()}}}};
}

} // namespace

int main() {
  for (;;) {
    auto request = troupe::receive_frame(socket_fd);
    if (!request) return 0;
    auto answer = troupe::dump_json(answer_to(*request), {.on_bad_utf8 = troupe::bad_utf8::replace});
    request->fds.clear(); // the reader of a stream sees its end before the answer
    if (!troupe::send_frame(socket_fd, answer)) return 0;
  }
}
