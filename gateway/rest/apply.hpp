#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

void post_apply(const rest_request& from);
void get_apply_export(const rest_request& from);
void post_revert(const rest_request& from);
void get_documents(const rest_request& from);
void get_document(const rest_request& from);
void post_document_release(const rest_request& from);
void post_document_revert(const rest_request& from);
void post_history_erase(const rest_request& from);

} // namespace troupe
