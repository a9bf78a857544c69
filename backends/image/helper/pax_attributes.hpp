#pragma once

#include "backends/image/helper/tree_sink.hpp"

struct archive_entry;

// Extended attributes and ACLs in a tar's pax headers, where libarchive and GNU tar differ.
namespace troupe::unpack {

/// Adds the entry's extended attributes, and those ACLs that it has only as text, as from `tar --acls`.
/// False: an ACL names a user or group without its ID, and lacks that grant.
bool read_pax_attributes(archive_entry* from, attributes& into);

/// Rewrites the header of one entry, as libarchive wrote it, so that GNU tar reads its attributes' names correctly.
/// A sparse file gets its whole path, which libarchive cuts if it is long and not UTF-8.
std::string corrected_pax_header(std::string_view header, std::string_view path);

} // namespace troupe::unpack
