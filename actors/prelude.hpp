#pragma once

// Precompiled: what nearly every actor includes.
#include <algorithm>
#include <caf/actor.hpp>
#include <caf/event_based_actor.hpp>
#include <charconv>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "actors/messaging/ask.hpp"
#include "actors/operations/operations.hpp"
#include "actors/records/records.hpp"
