#pragma once

// Precompiled for backends, net, persist and runtime: what most of their files include.
#include <algorithm>
#include <charconv>
#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "messages/config_map.hpp"
#include "messages/error.hpp"
#include "messages/message.hpp"
#include "messages/unique_fd.hpp"
