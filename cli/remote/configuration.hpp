#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace troupe {

/// A remote as config.yml has it.
struct remote_entry {
  bool has_only_images() const { return protocol == "simplestreams" || protocol == "oci"; }

  std::string name;
  std::string address;             // "https://10.0.0.5:8443", "unix://", "unix:///run/lxd.socket"
  std::string protocol = "lxd";    // "simplestreams" or "oci"
  std::string project = "default"; // where nothing else is said
  std::string auth_type = {};      // "tls", "oidc", …
  bool is_public = false;          // asked without a certificate of ours
  bool is_built_in = false;        // there also without config.yml
};

/// The configuration that `lxc` and `troupe` share. What is not understood is kept.
class client_configuration {
public:
  /// Of LXD_CONF, or else the user's. No file is like an empty one; one that cannot be read is an error.
  static outcome<client_configuration> load();
  /// Loads it, changes it and writes it, while no other process does.
  static outcome<void> update(const std::function<outcome<void>(client_configuration&)>& change);
  /// Of the text of a config.yml.
  static outcome<client_configuration> read(const std::string& text, std::string folder);

  std::string default_remote() const;
  /// Sorted by name.
  std::vector<remote_entry> remotes() const;
  /// not_found names those that there are.
  outcome<remote_entry> find(const std::string& name) const;

  void put(const remote_entry& entry);
  void set_default(const std::string& name) { content_["default-remote"] = name; }
  void remove(const std::string& name);
  void rename(const std::string& from, const std::string& to);

  /// Command aliases: name and expansion.
  std::map<std::string, std::string> aliases() const;
  /// An empty `target` removes the alias.
  void set_alias(const std::string& name, const std::string& target);

  const std::string& folder() const noexcept { return folder_; }
  std::string server_certificate(const std::string& remote) const {
    return folder_ + "/servercerts/" + remote + ".crt";
  }
  std::string oidc_tokens(const std::string& remote) const { return folder_ + "/oidctokens/" + remote + ".json"; }
  std::string client_certificate() const { return folder_ + "/client.crt"; }
  std::string client_key() const { return folder_ + "/client.key"; }
  std::string text() const;

private:
  outcome<void> save() const;
  client_configuration(std::string folder, nlohmann::json content)
      : folder_{std::move(folder)}, content_(std::move(content)) {} // braces would make a list

  std::string folder_;
  nlohmann::json content_;
};

/// Nobody else changes the clients' configuration in `folder` as long as it is held. Makes the folder.
outcome<unique_fd> lock_configuration(const std::string& folder);

/// "office:web" in its parts; a colon after a slash belongs to the name. Without a colon, `remote` is empty.
struct typed_name {
  std::string remote, name;
  bool has_remote = false;
};
typed_name split_name(std::string_view typed);

} // namespace troupe
