#include "gateway/http/http_file_job.hpp"

#include "gateway/http/http_context.hpp"

#include <fcntl.h>
#include <uv.h>

namespace troupe {
namespace {

struct job {
  uv_fs_t request{};
  file_job_done done;
  std::shared_ptr<void> open;
};

template <class Start>
void run(http_context& context, file_job_done done, Start start) {
  auto* made = new job{{}, std::move(done), context.open};
  made->request.data = made;
  auto ended = [](uv_fs_t* request) {
    std::unique_ptr<job> mine{static_cast<job*>(request->data)};
    auto result = static_cast<ssize_t>(request->result);
    uv_fs_req_cleanup(request);
    mine->done(result);
  };
  start(context.uv, &made->request, +ended); // fails only for a missing callback or memory
}

} // namespace

void read_file(http_context& context, int fd, char* into, size_t size, uint64_t offset, file_job_done done) {
  run(context, std::move(done), [&](uv_loop_t* on, uv_fs_t* request, uv_fs_cb ended) {
    uv_buf_t buffer{into, size};
    uv_fs_read(on, request, fd, &buffer, 1, static_cast<int64_t>(offset), ended);
  });
}

void write_file(http_context& context, int fd, const char* from, size_t size, uint64_t offset, file_job_done done) {
  run(context, std::move(done), [&](uv_loop_t* on, uv_fs_t* request, uv_fs_cb ended) {
    uv_buf_t buffer{const_cast<char*>(from), size};
    uv_fs_write(on, request, fd, &buffer, 1, static_cast<int64_t>(offset), ended);
  });
}

void open_unnamed_file(http_context& context, file_job_done done) {
  run(context, std::move(done), [&](uv_loop_t* on, uv_fs_t* request, uv_fs_cb ended) {
    uv_fs_open(on, request, context.spool_dir.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600, ended);
  });
}

void run_blocking(http_context& context, std::function<void()> work, std::function<void()> done) {
  struct work_job {
    uv_work_t request{};
    std::function<void()> work, done;
    std::shared_ptr<void> open;
  };
  auto* made = new work_job{{}, std::move(work), std::move(done), context.open};
  made->request.data = made;
  uv_queue_work(
      context.uv, &made->request, [](uv_work_t* request) { static_cast<work_job*>(request->data)->work(); },
      [](uv_work_t* request, int) {
        std::unique_ptr<work_job> { static_cast<work_job*>(request->data) } -> done();
      });
}

} // namespace troupe
