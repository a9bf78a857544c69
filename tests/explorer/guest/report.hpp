#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

namespace guest {

/// The explorer opens these two pipes through /proc, so that no report passes through the product.
constexpr int report_descriptor = 10;
constexpr int release_descriptor = 11;

/// Sends one message: the number of fields on a line, and then each field as its length on a line and its bytes.
void report(std::initializer_list<std::string_view> fields);

/// The content of a file, or nothing if it cannot be read.
std::string read_file(const std::string& path);

} // namespace guest
