#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

class tls_listeners;

/// Whether its Origin is the very host and port that it is sent to.
bool is_from_own_page(const http_request& request);

/// What a web page may do that runs in the browser of somebody whom the server trusts. A request with an Origin is
/// refused unless it comes from the server's own pages, by a name that is the server's (else any site could point its
/// name here, and use the browser's certificate), or from core.https_allowed_origin. Clients that are no browsers send
/// no Origin. Only over TLS. `any_name`: a site gains nothing by its own name, as with cookies, which belong to a name.
outcome<void> judge_origin(const http_request& request, const snapshot& records, const tls_listeners& listeners,
                           bool any_name);

/// Keeps a browser from running the answer as a page or a script of our origin: it may be a guest's file or log.
void keep_from_running(const http_request& request, const responder& answer);

/// The headers with which the browser lets such a page see the answer (CORS).
void allow_origin(const http_request& request, const snapshot& records, const responder& answer);

} // namespace troupe
