#include "cli/base/scratch_dir.hpp"
#include "cli/migrate/source.hpp"
#include "cli/migrate/xml.hpp"
#include "messages/config_key.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sync_protocol.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/truncation.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <filesystem>
#include <openssl/evp.h>
#include <zlib.h>

namespace troupe {
namespace {

constexpr uint64_t descriptor_bytes_max = 16 << 20;

/// A file of the appliance: a range of the archive, or a whole file beside the descriptor.
struct appliance_file {
  std::string path;
  uint64_t offset, size;
};
using appliance_files = std::map<std::string, appliance_file>;

// A file is also known by its last name, unless another has that.
appliance_files relative_to_descriptor(const appliance_files& files) {
  std::filesystem::path base = "/";
  for (const auto& [name, file] : files)
    if (lower(name).ends_with(".ovf") && name.find("._") == std::string::npos)
      base = (base.root_path() / name).parent_path();
  appliance_files out;
  for (const auto& [name, file] : files)
    if (auto path = base.root_path() / name; !path.filename().string().starts_with("._"))
      out[path.lexically_relative(base)] = file;
  for (const auto& [name, file] : files) out.try_emplace(std::filesystem::path{name}.filename(), file);
  return out;
}

outcome<appliance_files> files_in_archive(const std::string& path) {
  std::unique_ptr<archive, int (*)(archive*)> tar{archive_read_new(), archive_read_free};
  archive_read_support_format_tar(tar.get());
  appliance_files out;
  archive_entry* entry = nullptr;
  int status = archive_read_open_filename(tar.get(), path.c_str(), 64 << 10);
  while (status >= ARCHIVE_WARN && (status = archive_read_next_header(tar.get(), &entry)) != ARCHIVE_EOF &&
         status >= ARCHIVE_WARN) {
    if (archive_entry_filetype(entry) != AE_IFREG || !archive_entry_pathname(entry)) continue;
    if (archive_entry_sparse_count(entry) > 0)
      return fail(fault::unsupported, path + " holds a sparse file; unpack it, and give its .ovf file");
    out[std::filesystem::path{archive_entry_pathname(entry)}.lexically_normal()] = {
        path, static_cast<uint64_t>(archive_filter_bytes(tar.get(), 0)),
        static_cast<uint64_t>(archive_entry_size(entry))};
  }
  if (status == ARCHIVE_EOF) return relative_to_descriptor(out);
  auto* why = archive_error_string(tar.get());
  return fail(fault::invalid, path + " is not a complete, uncompressed tar archive: " + (why ? why : "it is damaged"));
}

appliance_files files_beside(const std::filesystem::path& descriptor) {
  appliance_files out;
  for (auto& each : std::filesystem::directory_iterator{descriptor.parent_path()}) {
    auto extension = lower(each.path().extension().string());
    bool is_of_another = (extension == ".ovf" || extension == ".mf") && each.path().stem() != descriptor.stem();
    if (each.is_regular_file() && !each.is_symlink() && !is_of_another)
      out[each.path().filename()] = {each.path(), 0, each.file_size()};
  }
  return out;
}

// No link is followed, and no name leads out of the directory.
void add_files_in_subdirectories(appliance_files& files, const std::filesystem::path& directory,
                                 const xml_element& envelope) {
  for (const auto* reference : envelope.all("File"))
    for (const auto& name :
         {reference->attribute("href"), percent_decoded(reference->attribute("href")).value_or("")}) {
      std::error_code missing;
      if (auto path = directory / name;
          !name.starts_with('/') && std::filesystem::canonical(path, missing) == path && is_regular_file(path))
        files.try_emplace(name, appliance_file{path, 0, file_size(path)});
    }
}

outcome<void> read_in_blocks(const appliance_file& file, const std::function<void(std::string_view)>& take) {
  auto opened = TRY(open_path(file.path, O_RDONLY));
  std::string block;
  for (uint64_t at = 0; at < file.size; at += block.size()) {
    block.resize(std::min<uint64_t>(1 << 20, file.size - at));
    if (int number = files::sync::read_padded(opened.get(), file.offset + at, block.data(), block.size()))
      return fail_errno(number, "Cannot read " + file.path);
    take(block);
  }
  return {};
}

// The file has no name afterwards: it lasts as long as it is open.
outcome<block_source_ptr> gzipped_image_blocks(const appliance_file& file, const std::string& name) {
  auto scratch = TRY(scratch_dir::make("disk"));
  auto path = scratch.path() + "/disk";
  auto packed = TRY(open_path(file.path, O_RDONLY)), plain = TRY(open_path(path, O_WRONLY | O_CREAT | O_EXCL));
  lseek(packed.get(), static_cast<off_t>(file.offset), SEEK_SET);
  std::unique_ptr<gzFile_s, int (*)(gzFile)> stream{gzdopen(packed.release(), "rb"), gzclose};
  std::string block(1 << 20, '\0');
  for (int size = 0; gzdirect(stream.get()) == 0 &&
                     (size = gzread(stream.get(), block.data(), static_cast<unsigned>(block.size()))) > 0;)
    TRY(write_all(plain.get(), {block.data(), static_cast<size_t>(size)},
                  path + " (TMPDIR selects another directory)"));
  int status = Z_OK;
  gzerror(stream.get(), &status);
  if (gzdirect(stream.get()) != 0) return image_blocks(file.path, file.offset, file.size); // it has been unpacked since
  if (status != Z_OK) return fail(fault::corrupt, "The compressed disk " + name + " is truncated or damaged");
  return image_blocks(path);
}

// Empty: there is none.
outcome<std::string> text_with_extension(const appliance_files& files, std::string_view extension) {
  auto at = std::ranges::find_if(
      files, [&](auto& each) { return lower(each.first).ends_with(extension) && !each.first.starts_with("._"); });
  std::string out;
  if (at == files.end()) return out;
  if (at->second.size > descriptor_bytes_max) return fail(fault::too_large, at->first + " is larger than 16 MiB");
  return read_in_blocks(at->second, [&](auto block) { out += block; }).map([&] { return out; });
}

// "SHA256(disk.vmdk)= 0a1b…", with or without spaces.
outcome<void> check_manifest(const appliance_files& files) {
  for (auto manifest = TRY(text_with_extension(files, ".mf")); auto line : split_nonempty(manifest, '\n')) {
    auto open = line.find('('), close = line.rfind(')');
    if (trimmed(line).empty()) continue;
    auto* method = open < close && close != line.npos
                       ? EVP_get_digestbyname(std::string{trimmed(line.substr(0, open), " \xef\xbb\xbf")}.c_str())
                       : nullptr;
    if (!method) return fail(fault::invalid, "The manifest has a line that is no checksum");
    std::string name{line.substr(open + 1, close - open - 1)}, digest(static_cast<size_t>(EVP_MD_get_size(method)), 0);
    if (!files.contains(name)) return fail(fault::invalid, "The file " + name + " of the manifest is missing");
    std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> sum{EVP_MD_CTX_new(), EVP_MD_CTX_free};
    EVP_DigestInit(sum.get(), method);
    TRY(read_in_blocks(files.at(name), [&](auto block) { EVP_DigestUpdate(sum.get(), block.data(), block.size()); }));
    EVP_DigestFinal(sum.get(), reinterpret_cast<unsigned char*>(digest.data()), nullptr);
    if (to_hex(digest) != lower(trimmed(line.substr(close + 1), " =\t\r")))
      return fail(fault::corrupt, "The checksum of " + name + " differs from the manifest");
  }
  return {};
}

// Units are "byte * 2^20", or words such as "MegaBytes".
outcome<uint64_t> bytes_of_quantity(const std::string& quantity, std::string units) {
  constexpr std::pair<std::string_view, unsigned> words[] = {{"", 0},           {"byte", 0},       {"kilobytes", 10},
                                                             {"kb", 10},        {"megabytes", 20}, {"mb", 20},
                                                             {"gigabytes", 30}, {"gb", 30}};
  std::erase(units = lower(units), ' ');
  auto* word = std::ranges::find(words, units, [](auto& row) { return row.first; });
  auto shift = word != std::end(words)        ? word->second
               : units.starts_with("byte*2^") ? parse_number<unsigned>(units.substr(7)).value_or(64)
                                              : 64;
  auto number = parse_number<uint64_t>(quantity);
  if (!number || shift > 50 || *number >> (60 - shift))
    return fail(fault::invalid, "The size \"" + quantity + ' ' + units + "\" is not understood");
  return *number << shift;
}

const xml_element* element_with(const xml_element& below, const char* name, const char* attribute,
                                const std::string& value) {
  for (auto* each : below.all(name))
    if (each->attribute(attribute) == value) return each;
  return nullptr;
}

outcome<block_source_ptr> appliance_disk(const xml_element& envelope, const appliance_files& files,
                                         const std::string& resource) {
  auto* disk = element_with(envelope, "Disk", "diskId", resource.substr(resource.rfind('/') + 1));
  if (!disk) return fail(fault::invalid, "The descriptor has no disk " + resource);
  if (disk->attribute("fileRef").empty()) {
    auto capacity = disk->attribute("capacity");
    if (const auto* property = element_with(envelope, "Property", "key", std::string{trimmed(capacity, "${}")}))
      capacity = property->attribute("value");
    auto size = TRY(bytes_of_quantity(capacity, disk->attribute("capacityAllocationUnits")));
    return file_blocks(TRY(open_path("/dev/zero", O_RDONLY)), "an empty disk", 0, size);
  }
  auto* reference = element_with(envelope, "File", "id", disk->attribute("fileRef"));
  auto name = reference ? reference->attribute("href") : resource;
  if (reference && (reference->attributes.contains("chunkSize") || disk->attributes.contains("parentRef")))
    return fail(fault::unsupported, "The disk " + name + " consists of several files, which is not supported");
  if (!files.contains(name)) name = percent_decoded(name).value_or(name); // it is a URL, which not all programs encode
  if (!files.contains(name)) return fail(fault::not_found, "The disk " + name + " is missing");
  auto& file = files.at(name);
  if (reference != nullptr && reference->attribute("compression") == "gzip") return gzipped_image_blocks(file, name);
  auto blocks = TRY(image_blocks(file.path, file.offset, file.size));
  // A raw image does not record its size. Other formats do, and may have been repacked.
  auto declared = parse_number<uint64_t>(reference ? reference->attribute("size") : "").value_or(0);
  if (blocks->size() == file.size && file.size < declared) return truncation_error(name, file.size, declared);
  return blocks;
}

outcome<void> take_hardware_item(migration_source& out, const xml_element& envelope, const appliance_files& files,
                                 const xml_element& item) {
  enum resource_type { cpu = 3, memory = 4, nic = 10, cd = 15, dvd = 16, disk = 17 };
  auto quantity = item.text_of("VirtualQuantity"), units = item.text_of("AllocationUnits");
  auto type = parse_number<int>(item.text_of("ResourceType"));
  if (type == cpu) out.config["limits.cpu"] = quantity;
  if (type == memory)
    out.config["limits.memory"] =
        std::to_string(TRY(bytes_of_quantity(quantity, units.empty() ? "MB" : units)) >> 20) + "MiB";
  if (type == nic) out.nics.push_back({"", lower(item.text_of("Address"))});
  if (int kind = type.value_or(0); (kind == cd || kind == dvd) && !item.text_of("HostResource").empty())
    out.notes.push_back("The CD " + item.text_of("HostResource") + " is not copied; import it as an ISO volume");
  if (item.text_of("ResourceSubType") == "vmware.vtpm") out.notes.emplace_back("The TPM and its keys are not copied");
  if (type == disk)
    out.disks.emplace_back().blocks = TRY(appliance_disk(envelope, files, item.text_of("HostResource")));
  return {};
}

// An appliance may come in several sizes. Without a default, OVF takes the first. Empty: it has one size.
std::string default_configuration(const xml_element& envelope) {
  for (auto* options : envelope.all("DeploymentOptionSection")) {
    auto offered = options->all("Configuration");
    for (auto* each : offered)
      if (has_word("true 1", each->attribute("default"))) return each->attribute("id");
    if (!offered.empty()) return offered[0]->attribute("id");
  }
  return {};
}

// An item with the bound "min" or "max" only states a range. Items with one InstanceID are one device, and the later
// ones replace fields of the earlier ones.
std::vector<xml_element> hardware_items(const xml_element& hardware, const std::string& configuration) {
  std::vector<xml_element> out;
  for (auto& item : hardware.children) {
    auto only_in = item.attribute("configuration"), id = item.text_of("InstanceID");
    if (!item.name.ends_with("Item") || has_word("min max", item.attribute("bound")) ||
        !(only_in.empty() || has_word(only_in, configuration)))
      continue;
    auto same = std::ranges::find_if(out, [&](auto& each) { return !id.empty() && each.text_of("InstanceID") == id; });
    if (same == out.end())
      out.push_back(item);
    else
      same->children.insert(same->children.begin(), item.children.begin(), item.children.end());
  }
  return out;
}

// VMware and VirtualBox have extensions of their own.
void take_firmware(migration_source& out, const xml_element& system) {
  if (auto* vmware = element_with(system, "Config", "key", "firmware"))
    out.config["boot.mode"] = vmware->attribute("value") == "efi" ? "uefi-nosecureboot" : "bios";
  for (auto* firmware : system.all("Firmware"))
    if (firmware->attribute("type").starts_with("EFI")) out.config["boot.mode"] = "uefi-nosecureboot";
  for (const char* element : {"Config", "ExtraConfig"})
    for (const auto* setting : system.all(element))
      if (has_word("bootOptions.efiSecureBootEnabled uefi.secureBoot.enabled", setting->attribute("key")) &&
          is_true(lower(setting->attribute("value"))) && get(out.config, "boot.mode") != "bios")
        out.config["boot.mode"] = "uefi-secureboot";
  if (get(out.config, "boot.mode").starts_with("uefi")) out.notes.emplace_back(uefi_variables_note);
  for (auto* os : system.all("OperatingSystemSection"))
    if (lower(os->attribute("osType") + os->text_of("OSType")).starts_with("win") ||
        lower(os->text_of("Description")).find("windows") != std::string::npos)
      out.config["image.vm_devices"] = "emulated";
}

// VirtualBox has them only in its own section, without colons.
void take_virtualbox_addresses(migration_source& out, const xml_element& system) {
  auto adapters = system.all("Adapter");
  std::erase_if(adapters, [](auto* one) { return one->attribute("enabled") != "true"; });
  for (size_t i = 0; i < std::min(adapters.size(), out.nics.size()); ++i)
    if (auto digits = lower(adapters[i]->attribute("MACAddress")); digits.size() == 12 && out.nics[i].hwaddr.empty())
      for (size_t at = 0; at < digits.size(); at += 2) out.nics[i].hwaddr += (at > 0 ? ":" : "") + digits.substr(at, 2);
}

} // namespace

outcome<migration_source> describe_appliance(const std::string& path) {
  auto files =
      TRY(lower(path).ends_with(".ovf") ? files_beside(std::filesystem::canonical(path)) : files_in_archive(path));
  auto descriptor = TRY(text_with_extension(files, ".ovf"));
  if (descriptor.empty()) return fail(fault::invalid, path + " has no OVF descriptor");
  auto envelope = parse_xml(descriptor);
  if (!envelope)
    return fail(fault::invalid, "The OVF descriptor of " + path + " is not valid XML: " + envelope.error().message);
  auto systems = envelope->all("VirtualSystem");
  for (const auto* content : envelope->all("Content")) // OVF 0.9
    if (content->attribute("type").ends_with("VirtualSystem_Type")) systems.push_back(content);
  if (lower(path).ends_with(".ovf"))
    add_files_in_subdirectories(files, std::filesystem::canonical(path).parent_path(), *envelope);
  if (systems.size() != 1)
    return fail(fault::unsupported, path + " describes " + std::to_string(systems.size()) + " VMs; export one");
  TRY(check_manifest(files));
  migration_source out{.is_live = false};
  auto hardware = systems[0]->all("VirtualHardwareSection");
  for (const auto* section : systems[0]->all("Section"))
    if (section->attribute("type").ends_with("VirtualHardwareSection_Type")) hardware.push_back(section);
  auto configuration = default_configuration(*envelope);
  if (!configuration.empty()) out.notes.push_back("The VM has the appliance's configuration \"" + configuration + '"');
  for (auto& item : hardware_items(hardware.empty() ? *systems[0] : *hardware[0], configuration))
    TRY(take_hardware_item(out, *envelope, files, item));
  if (out.disks.empty()) return fail(fault::invalid, path + " describes no disk");
  take_firmware(out, *systems[0]);
  take_virtualbox_addresses(out, *systems[0]);
  return out;
}

} // namespace troupe
