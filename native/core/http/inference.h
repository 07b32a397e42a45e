/* Finds the machine-learning model that a POST goes to, if any, or the collection that another reading POST searches.
 *
 * Azure, Gemini and Bedrock name the model in the path. Other APIs name it in the body. The body counts only on an
 * inference endpoint, because cars have a "model" too. A visitor may have chosen the name. All results point into the
 * input.
 */
#ifndef PEERAGE_HTTP_INFERENCE_H
#define PEERAGE_HTTP_INFERENCE_H

#include "core/base/base.h"

/* Return the model in a path, or nothing. A streamed body is not read, so an upload of an image or a sound has the name
 * of its endpoint instead, such as "audio/transcriptions". httpx streams all uploads. */
struct span http_model_in_path(struct span path, bool is_streamed);

/* Return whether the body of a POST to this path may name a model. */
bool http_is_inference(struct span path);

/* Return the field "model" of a multipart form, or nothing. */
struct span http_model_in_form(struct span body);

/* Return the string "model" of a JSON object, still with its escapes, or nothing. The JSON is not validated. */
struct span http_model_in_json(struct span body);

/* Return the path to which a cached POST belongs, such as /books for /books/_search. */
struct span http_searched_path(struct span path);

#endif
