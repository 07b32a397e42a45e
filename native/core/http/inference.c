/* See inference.h. */
#include "core/http/inference.h"

#include "core/http/text.h"

#define NAME_BYTES_MAX 1024u
#define ARN_BYTES_MAX 2048u
#define VERB_MARGIN_MAX 20u     /* the letters before and after the known word in a verb such as streamGenerateContent */
#define VERSION_BYTES_MAX 14u
#define FORM_HEADERS_MAX 4u
#define FORM_HEADER_BYTES_MAX 200u

/* Paths. */

/* Remove the last segment and its slash, and return that segment. A path without a slash has none, and becomes empty. */
static struct span take_last(struct span *path)
{
    size_t slash = text_find_last(*path, '/');
    struct span segment = slash == TEXT_NOWHERE ? SPAN_NONE : text_from(*path, slash + 1);

    path->bytes = slash == TEXT_NOWHERE ? 0 : slash;
    return segment;
}

/* Remove the first of these suffixes that the path has. `ends` lists them, separated by spaces. */
static bool cut_any(struct span *path, struct span ends)
{
    while (ends.bytes) {
        if (text_cut_end(path, text_take(&ends, ' ')))
            return true;
    }
    return false;
}

static bool is_word(struct span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        if (!text_is_word(text.at[i]))
            return false;
    }
    return text.bytes > 0;
}

static struct span deployment_before(struct span path)
{
    struct span name = take_last(&path);

    return text_ends(path, TEXT("/deployments")) ? name : SPAN_NONE;
}

static struct span model_of_azure(struct span path)
{
    struct span of_chat = path, of_text = path, name = SPAN_NONE;

    if (text_cut_end(&of_chat, TEXT("/chat/completions")))
        name = deployment_before(of_chat);
    if (!name.bytes && is_word(take_last(&path)) && cut_any(&path, TEXT("/images /audio")))
        name = deployment_before(path);
    if (!name.bytes && cut_any(&of_text, TEXT("/completions /embeddings")))
        name = deployment_before(of_text);
    return name;
}

static bool is_verb_of_gemini(struct span verb)
{
    for (struct span words = TEXT("generate embed predict tokens"); words.bytes;) {
        struct span word = text_take(&words, ' ');
        for (size_t at = 0; at <= VERB_MARGIN_MAX && at + word.bytes <= verb.bytes; at++) {
            if (verb.bytes - at - word.bytes <= VERB_MARGIN_MAX && text_is(span_of(verb.at + at, word.bytes), word))
                return is_word(verb);
        }
    }
    return false;
}

static struct span model_of_gemini(struct span path)
{
    struct span verb = take_last(&path), name = text_take(&verb, ':');

    return cut_any(&path, TEXT("/models /tunedModels")) && is_verb_of_gemini(verb) ? name : SPAN_NONE;
}

static bool is_verb_of_bedrock(struct span verb)
{
    if (!text_cut_start(&verb, TEXT("invoke")))
        return span_equal(verb, TEXT("converse")) || span_equal(verb, TEXT("converse-stream")) || span_equal(verb, TEXT("count-tokens"));
    for (size_t i = 0; i < verb.bytes; i++) {
        if (verb.at[i] != '-' && (verb.at[i] < 'a' || verb.at[i] > 'z'))
            return false;
    }
    return true;
}

/* Return the model in a Bedrock path. Its name may be an ARN, which has slashes. */
static struct span model_of_bedrock(struct span path)
{
    struct span start = TEXT("/model/");

    if (!is_verb_of_bedrock(take_last(&path)))
        return SPAN_NONE;
    path = text_from(path, path.bytes - min_size(path.bytes, start.bytes + ARN_BYTES_MAX));
    size_t at = text_find(path, start);
    return at == TEXT_NOWHERE ? SPAN_NONE : text_from(path, at + start.bytes);
}

#define ENDS_OF_UPLOADS TEXT("/images/edits /images/variations /audio/transcriptions /audio/translations")

struct span http_model_in_path(struct span path, bool is_streamed)
{
    text_cut_end(&path, TEXT("/"));
    struct span name = model_of_azure(path), before = path;
    if (!name.bytes)
        name = model_of_gemini(path);
    if (!name.bytes)
        name = model_of_bedrock(path);
    if (!name.bytes && is_streamed && cut_any(&before, ENDS_OF_UPLOADS))
        name = text_from(path, before.bytes + 1);
    return name;
}

static bool is_root_of_api(struct span path)
{
    if (!path.bytes || cut_any(&path, TEXT("/api /openai /anthropic")))
        return true;
    struct span version = take_last(&path);
    return is_word(version) && version.bytes >= 2 && version.bytes <= VERSION_BYTES_MAX && version.at[0] == 'v' &&
           text_is_digit(version.at[1]);
}

bool http_is_inference(struct span path)
{
    text_cut_end(&path, TEXT("/"));
    if (cut_any(&path, TEXT("/completions /embeddings /moderations /rerank /count_tokens /images/generations /audio/speech")) ||
        cut_any(&path, ENDS_OF_UPLOADS))
        return true;
    /* Other APIs have these words too, as in /surveys/7/responses. So they count only at an API's root. */
    return cut_any(&path, TEXT("/messages /responses /responses/compact /responses/input_tokens /chat /generate /embed /interactions")) &&
           is_root_of_api(path);
}

struct span http_searched_path(struct span path)
{
    struct span search = path;

    if (cut_any(&search, TEXT("/batch /groups")) && cut_any(&search, TEXT("/search /query /recommend /discover"))) {
        path = search;          /* as Qdrant has them */
    } else {
        text_cut_end(&path, TEXT("/"));
        take_last(&path);
    }
    return path.bytes ? path : TEXT("/");
}

/* Forms. */

/* Take a line of at most this size and its CRLF. Returns false if there is none. */
static bool take_line(struct span *rest, size_t bytes_max, struct span *line)
{
    size_t end = 0;

    while (end < rest->bytes && end < bytes_max && rest->at[end] != '\r' && rest->at[end] != '\n')
        end++;
    *line = text_until(*rest, end);
    *rest = text_from(*rest, end);
    return text_cut_start(rest, TEXT("\r\n"));
}

/* Return the value of a form's part. `rest` starts with the part's remaining headers. */
static struct span value_of_part(struct span rest)
{
    struct span line;

    for (unsigned headers = 0; headers <= FORM_HEADERS_MAX && take_line(&rest, FORM_HEADER_BYTES_MAX, &line); headers++) {
        if (!line.bytes)
            return take_line(&rest, NAME_BYTES_MAX, &line) && text_starts(rest, TEXT("--")) ? line : SPAN_NONE;
    }
    return SPAN_NONE;
}

struct span http_model_in_form(struct span body)
{
    struct span field = TEXT("; name=\"model\"\r\n"), name = SPAN_NONE;

    for (size_t at; !name.bytes && (at = text_find(body, field)) != TEXT_NOWHERE;) {
        body = text_from(body, at + field.bytes);
        name = value_of_part(body);
    }
    return name;
}

/* JSON. */

/* Skip white space, and then take a token if it is this one. */
static bool take_token(struct span *rest, struct span token)
{
    while (rest->bytes && text_is_space(rest->at[0]))
        *rest = text_from(*rest, 1);
    return text_cut_start(rest, token);
}

/* Take a string after its opening quote, and return its content. An unterminated string uses up `rest`. */
static struct span take_string(struct span *rest)
{
    struct span whole = *rest;

    while (rest->bytes) {
        size_t left = rest->bytes, backslashes = 0;
        struct span piece = text_take(rest, '"');
        while (backslashes < piece.bytes && piece.at[piece.bytes - 1 - backslashes] == '\\')
            backslashes++;
        if (piece.bytes < left && backslashes % 2 == 0)
            return text_until(whole, whole.bytes - left + piece.bytes);
    }
    return SPAN_NONE;
}

/* SDKs put the field "model" first, or after the prompt. If it is first, the prompt is not read. */
struct span http_model_in_json(struct span body)
{
    struct span name = SPAN_NONE;
    bool is_first = true;

    if (!take_token(&body, TEXT("{")))
        return SPAN_NONE;
    for (size_t depth = 1; body.bytes;) {
        uint8_t c = body.at[0];
        body = text_from(body, 1);
        if (c == '{' || c == '[') {
            depth++;
        } else if ((c == '}' || c == ']') && --depth == 0) {
            return text_trim(body).bytes ? SPAN_NONE : name;
        } else if (c == '"') {
            if (span_equal(take_string(&body), TEXT("model")) && depth == 1 && take_token(&body, TEXT(":")))
                name = take_token(&body, TEXT("\"")) ? take_string(&body) : SPAN_NONE;
            if (is_first && name.bytes)
                return name;
            is_first = false;
        }
    }
    return SPAN_NONE;
}
