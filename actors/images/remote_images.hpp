#pragma once

#include "actors/images/remote_place.hpp"
#include "actors/operations/operations.hpp"
#include "runtime/blocking_pool.hpp"

#include <deque>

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

/// What the IMAGES actor has going on with other servers: each question and each download once, for all who wait.
class remote_images {
public:
  remote_images(services& with, caf::event_based_actor* self, blocking_pool& threads, std::shared_ptr<list_cache> lists)
      : with_{with}, self_{self}, threads_{threads}, lists_{std::move(lists)} {}

  using on_answer = std::function<void(const outcome<void>&)>;

  answers<void> find(const find_remote_image& request);
  void find(const find_remote_image& request, on_answer then);
  /// The step "image.fetch". An operation of its own brings the image, which stays whatever becomes of who wanted it.
  void fetch(const step_act& act, const step_promise& promise);
  /// Who waits for an image is let go at once; with the last of them the download ends.
  void interrupt(const std::string& operation);
  void stop(); // the actor ends: so do the calls

private:
  struct question {
    std::vector<on_answer> waiters;
    std::shared_ptr<cancel_token> stop = std::make_shared<cancel_token>();
  };
  struct download {
    struct waiter {
      std::string operation;
      step_promise promise;
    };
    std::deque<waiter> waiters;
    std::optional<step_act> first; // whose it is for others to see
    std::string operation;         // that brings it; empty: not begun yet
    bool cancelled = false;
  };

  void keep_credentials(const image_place& place);
  bool is_known(const snapshot& records, const find_remote_image& request, bool trusted) const;
  void take_answer(const find_remote_image& request, const std::string& key, const outcome<found_image>& answer);
  void answer_all(const std::string& key, const outcome<void>& result);
  void begin(const std::string& image);
  void follow(const std::string& image, const std::string& operation);
  void ended(const std::string& image, const operation_record& last);
  void answer_waiters(const std::string& image, const std::optional<error>& why);
  void tell_waiters(const std::string& image, operation_progress progress);
  void cancel(const std::string& image);

  services& with_;
  caf::event_based_actor* self_;
  blocking_pool& threads_;
  std::shared_ptr<list_cache> lists_;
  std::map<std::string, question> questions_; // by the answer's key, and by who may ask
  std::map<std::string, std::shared_ptr<std::string>, std::less<>> credentials_; // by the answer's key
  std::map<std::string, download> downloads_;                                    // by PROJECT/FINGERPRINT
};

} // namespace troupe
