"""Converts with the CloudEvents SDK. It takes the arguments and the input of Events.java."""

import json
import sys
from base64 import b64decode, b64encode
from datetime import datetime
from typing import Any

from cloudevents.core.bindings import http, kafka
from cloudevents.core.v1.event import CloudEvent


def encode(binding: str, mode: str, given: dict[str, Any]) -> dict[str, Any]:
    attributes, data = given["attributes"], given["data"]
    attributes["time"] = datetime.fromisoformat(attributes["time"])
    if data is not None:  # an application passes an object for JSON, and a string for text
        data = b64decode(data)
        if attributes["datacontenttype"].split(";")[0].endswith(("/json", "+json")):
            data = json.loads(data)
        elif data.isascii() or attributes["datacontenttype"].startswith("text/"):
            data = data.decode()
    event = CloudEvent(attributes, data)
    if binding == "http":
        request = getattr(http, f"to_{mode}_event")(event)
        return {"headers": request.headers, "body": request.body}
    record = getattr(kafka, f"to_{mode}_event")(event)
    headers = {name: value.decode() for name, value in record.headers.items()}
    return {"key": record.key and record.key.encode(), "headers": headers, "body": record.value}


def decode(binding: str, wire: dict[str, Any]) -> dict[str, Any]:
    key, body = (wire[name] and b64decode(wire[name]) for name in ("key", "body"))
    if binding == "http":
        event = http.from_http_event(http.HTTPMessage(wire["headers"], body or b""))
    else:
        headers = {name: value.encode() for name, value in wire["headers"].items()}
        event = kafka.from_kafka_event(kafka.KafkaMessage(headers, key, body))
    attributes = {name: str(value) for name, value in event.get_attributes().items()}
    attributes["time"] = event.get_time().isoformat()
    data = event.get_data()
    if isinstance(data, str):
        data = data.encode()
    elif data is not None and not isinstance(data, bytes):
        data = json.dumps(data).encode()
    return {"attributes": attributes, "data": data}


convert = {"encode": encode, "decode": decode}[sys.argv[1]]
results = [convert(*sys.argv[2:], item) for item in json.load(sys.stdin)]
json.dump(results, sys.stdout, default=lambda data: b64encode(data).decode())
