#pragma once

#include "actors/images/remote_place.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/operations/cancellable_work.hpp"
#include "actors/operations/operations.hpp"

#include <set>

namespace troupe {

/// Has the IMAGES actor ask a server which image that is; answered with unit when the answer is in the database, where
/// `answer_at` finds it. Not asked is who has answered lately, if the image is here.
struct find_remote_image {
  std::shared_ptr<const header> head; // its project is the one that wants the image
  image_place place;
  bool anew = false;    // asks in any case
  bool trusted = false; // as of route_to, also if this one may not choose it
};

/// The step that brings an image here that a server has; nothing: it is here.
std::optional<saga_step> fetch_step(const snapshot& records, const std::string& home, const std::string& answer);

/// Looks images up on other servers, and downloads them. Requests for the same image share one lookup and one download.
/// Part of the IMAGES actor.
class remote_images {
public:
  remote_images(caf::event_based_actor* self, services& with, blocking_pool& threads, cancellable_work& work,
                std::shared_ptr<list_cache> lists)
      : with_{with}, threads_{threads}, work_{work}, lists_{std::move(lists)}, fibers_{self} {}

  /// For a fiber.
  outcome<void> find(const find_remote_image& request);
  /// For a fiber: the step "image.fetch". The download is an operation of its own, so the image stays in the cache even
  /// if the step's operation fails.
  outcome<step_done> fetch(const step_act& act);
  /// Ends that operation's wait for a download. The download is cancelled when no operation waits for it.
  void interrupt(const std::string& operation);

private:
  struct shared_lookup {
    std::optional<outcome<void>> result;
    change_signal ended;
  };
  struct shared_download {
    explicit shared_download(step_act act) : first_step{std::move(act)} {}

    const step_act first_step;     // its caller owns the download
    std::set<std::string> waiting; // operations
    std::string operation;         // of the download; empty until it has begun
    bool is_cancelled = false;
    std::optional<outcome<void>> result;
    change_signal changed;
  };

  void keep_credentials(const image_place& place);
  outcome<void> ask_server(const find_remote_image& request, const web_route& route, bool is_trusted);
  outcome<void> download_while_wanted(const std::string& image, const std::shared_ptr<shared_download>& download);
  outcome<operation_record> run_download(const std::shared_ptr<shared_download>& download);
  void cancel(shared_download& download);

  services& with_;
  blocking_pool& threads_;
  cancellable_work& work_;
  const std::shared_ptr<list_cache> lists_;
  std::map<std::string, std::shared_ptr<shared_lookup>> lookups_;                // by the answer's key, and by trust
  std::map<std::string, std::shared_ptr<std::string>, std::less<>> credentials_; // by the answer's key
  std::map<std::string, std::shared_ptr<shared_download>> downloads_;            // by PROJECT/FINGERPRINT
  actor_fibers fibers_;
};

} // namespace troupe
