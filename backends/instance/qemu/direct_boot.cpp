#include "backends/instance/qemu/direct_boot.hpp"

#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/storage/boot_files.hpp"

#include <algorithm>
#include <sys/stat.h>

namespace troupe::qemu {
namespace {

constexpr off_t words_max = 2047;          // what the kernel takes
constexpr off_t file_max = off_t{1} << 29; // bytes, which QEMU keeps in memory
constexpr const char* usual_words = "console=ttyS0";

/// Its size; 0: there is none.
outcome<off_t> size_of(const std::string& volume, std::string_view file) {
  struct stat found {};
  if (::lstat((volume + '/' + std::string{file}).c_str(), &found) != 0) return 0;
  if (!S_ISREG(found.st_mode) || found.st_size > file_max)
    return fail(fault::unsupported, "The image's " + std::string{file} + " is not a bootable file");
  return found.st_size;
}

} // namespace

outcome<direct_boot> find_kernel(const std::string& volume) {
  // A volume from another server may have a link here, and QEMU would see the directory that it leads to.
  if (struct stat found{}; ::lstat((volume + '/' + boot_folder).c_str(), &found) == 0 && !S_ISDIR(found.st_mode))
    return fail(fault::invalid, "The VM's \"boot\" is not a directory");
  auto kernel = size_of(volume, boot_kernel), initrd = size_of(volume, boot_initrd), text = size_of(volume, boot_words);
  for (auto* each : {&kernel, &initrd, &text})
    if (!*each) return tl::unexpected{each->error()};
  if (*kernel == 0)
    return fail(fault::unsupported,
                "The image has no kernel (" + std::string{boot_kernel} + ") for boot.profile=micro");
  if (*text > words_max + 1)
    return fail(fault::invalid, "The image's " + std::string{boot_words} + " is too long for a kernel command line");
  auto words = *text > 0 ? lxc::read_small(volume + '/' + std::string{boot_words}) : std::string{usual_words};
  while (!words.empty() && words.back() == '\n') words.pop_back();
  if (std::any_of(words.begin(), words.end(), [](unsigned char c) { return c < ' '; }))
    return fail(fault::invalid, "The image's " + std::string{boot_words} + " is not one line");
  auto inside = [](std::string_view file) { return "/" + std::string{file}; };
  direct_boot out{volume + '/' + boot_folder, {"-kernel", inside(boot_kernel), "-append", words}};
  if (*initrd > 0) out.words.insert(out.words.end(), {"-initrd", inside(boot_initrd)});
  return out;
}

} // namespace troupe::qemu
