"""Tests which requests are recognized as going to a model, and to which model."""

import gzip
import json
import tracemalloc

import pytest
from scripted_calls import ScriptedCall

pytestmark = pytest.mark.quick

ARN = "arn:aws:bedrock:eu-west-1:123456789012:inference-profile/eu.nova:0"
TOOL = {"parameters": {"model": "nested"}}


def call(path, body=b"", method="POST", headers=()):
    body = json.dumps(body).encode() if isinstance(body, (dict, list)) else body
    return ScriptedCall("https://api.example" + path, method, headers, body)


@pytest.mark.parametrize(
    ("path", "model"),
    [
        ("/openai/deployments/big/chat/completions?api-version=1", "big"),
        ("/openai/deployments/big/audio/transcriptions", "big"),
        ("/v1beta/models/gemini-2.5:streamGenerateContent?alt=sse", "gemini-2.5"),
        ("/v1/projects/p/locations/l/publishers/anthropic/models/claude@1:rawPredict", "claude@1"),
        ("/model/amazon.nova-v1%3A0/converse-stream", "amazon.nova-v1:0"),
        (f"/model/{ARN.replace('/', '%2F')}/invoke-with-response-stream", ARN),
        ("/v1/chat/completions", "in body"),
        ("/v1/embeddings/", "in body"),
        ("/v1/messages?beta=true", "in body"),
        ("/openai/responses", "in body"),
        ("/api/chat", "in body"),
        ("/cars", None),
        ("/cars/generations", None),
        ("/v1/dealers/7/messages", None),
        ("/v1/fine_tuning/jobs", None),
        ("/v1/models/7:setIamPolicy", None),
        ("/apis/apps/v1/deployments/web/scale", None),
    ],
)
def test_the_model_is_in_the_path_or_in_the_body_of_an_inference(path, model):
    assert call(path, {"model": "in body"}).model == model
    assert call(path, {"model": "in body"}, "PUT").model is None


@pytest.mark.parametrize(
    ("body", "model"),
    [
        ({"messages": [TOOL], "model": "big", "stream": True}, "big"),
        ({"messages": [], "model": "big", "tools": [TOOL]}, "big"),
        ({"input": '"model": "quoted"', "model": "é/big", 'a "model': "b"}, "é/big"),
        ({"input": "a", "model": "big", "user": "model"}, "big"),
        ({"car": {"model": "Golf"}}, None),
        ([{"model": "big"}], None),
        ({"model": 7}, None),
        ({"model": ""}, None),
        (b'{"model": "\xff"}', None),
        pytest.param(b"[" * 100_000 + b'"model"', None, id="deep"),
        (None, None),
    ],
)
def test_only_the_bodys_own_field_counts(body, model):
    assert call("/v1/responses", body).model == model


def test_a_compressed_body_and_a_form_name_their_model():
    packed = gzip.compress(b'{"model": "big"}')
    assert call("/v1/embeddings", packed, headers=[(b"content-encoding", b"gzip")]).model == "big"
    form = b'--a\r\nContent-Disposition: form-data; name="model"\r\n\r\nwhisper-1\r\n--a--\r\n'
    kind = b"content-type", b"multipart/form-data; boundary=a"
    assert call("/v1/audio/transcriptions", form, headers=[kind]).model == "whisper-1"


def test_a_streamed_upload_has_the_name_of_its_endpoint():
    paths = "/v1/audio/transcriptions", "/v1/images/edits", "/v1/files"
    assert [call(path, None).model for path in paths] == ["audio/transcriptions", "images/edits", None]


@pytest.mark.parametrize("fields", [("model", "input"), ("input", "model")])
def test_a_large_prompt_is_neither_parsed_nor_copied(fields):
    values = {"model": "big", "input": "x" * 5_000_000}
    large = call("/v1/responses", {field: values[field] for field in fields})
    tracemalloc.start()
    try:
        assert large.model == "big"
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()
