"""docs/reference/openapi.json is a valid OpenAPI document, and describes the routes that a running node serves."""

import json
import pathlib
import re

import jsonschema

import kit
from http_api import Api

DOCUMENT = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/openapi.json"
SCHEMA = pathlib.Path("/usr/share/openapi-specification/schemas/v3.0/schema.json")  # from Debian's openapi-specification
REFUSALS = {"management": "Not management user", "policymaker": "Not policymaker user", "monitoring": "Not monitor user",
            "administrator": "Not administrator user"}


def operations_of(item):
    return {method.upper(): operation for method, operation in item.items() if method != "parameters"}


def test_document_is_valid():
    """The document matches the official schema, and the rules of the specification that the schema cannot express"""
    text = DOCUMENT.read_text()
    document = json.loads(text)
    jsonschema.Draft4Validator(json.loads(SCHEMA.read_text())).validate(document)
    for kind, name in re.findall(r'"\$ref": "#/components/(\w+)/(\w+)"', text):
        assert name in document["components"][kind]
    identifiers = [operation["operationId"] for item in document["paths"].values() for operation in operations_of(item).values()]
    assert len(set(identifiers)) == len(identifiers), "two operations have the same ID"
    assert len({re.sub(r"\{\w+\}", "{}", path) for path in document["paths"]}) == len(document["paths"]), "two paths are equivalent"
    for path, item in document["paths"].items():
        assert [parameter["name"] for parameter in item.get("parameters", [])] == re.findall(r"\{(\w+)\}", path)


def test_routes_are_the_brokers(node):
    """Each path has exactly the documented methods, and each operation asks for the documented tag"""
    Api(node).put("/users/untagged", {"password": "secret", "tags": ""})
    api = Api(node, "untagged", "secret")
    api.prefix = ""
    api("OPTIONS", "/api/no-such-route", expect=404)
    for template, item in json.loads(DOCUMENT.read_text())["paths"].items():
        path, operations = re.sub(r"\{\w+\}", "x", template), operations_of(item)
        allowed = set(api("OPTIONS", path, expect=200).headers["Allow"].split(", "))
        assert allowed - {"HEAD", "OPTIONS"} == operations.keys(), template
        for method, operation in operations.items():
            reply = api(method, path)
            if operation.get("security") == []:
                assert not any(refusal.encode() in reply.body for refusal in REFUSALS.values()), f"{method} {template}"
            else:
                assert (reply.status, reply.json["reason"]) == (401, REFUSALS[operation["x-user-tags"][0]]), f"{method} {template}"


def test_no_route_is_missing():
    """Every API path that is compiled into warrend is a documented path, or the beginning of one"""
    compiled = {path.decode() for path in re.findall(rb"\0(/api/[\w/{}-]+)(?=\0)", pathlib.Path(kit.binary()).read_bytes())}
    document = json.loads(DOCUMENT.read_text())
    prefixes = re.findall(r"/api/[\w-]+/", document["info"]["description"])
    documented = [re.sub(r"\{\w+\}", "{}", path) for path in document["paths"]] + prefixes
    assert len(compiled) > 100, "the route table was not found in the binary"
    assert not {path for path in compiled if not any(other.startswith(path) for other in documented)}
