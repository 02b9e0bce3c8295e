"""Signs or verifies a JSON array of requests with Standard Webhooks. The arguments are sign or verify, and the secret."""

import json
import sys
from base64 import b64decode
from datetime import UTC, datetime
from typing import Any

from standardwebhooks import Webhook, WebhookVerificationError

webhook = Webhook(sys.argv[2])


def sign(request: dict[str, Any]) -> dict[str, Any]:
    headers, now = request["headers"], datetime.now(UTC)
    headers["webhook-timestamp"] = str(int(now.timestamp()))
    headers["webhook-signature"] = webhook.sign(headers["webhook-id"], now, b64decode(request["body"]))
    return request


def verify(request: dict[str, Any]) -> str:
    try:
        webhook.verify(b64decode(request["body"]), request["headers"], json_parse=False)
    except WebhookVerificationError as error:
        return str(error)
    return "verified"


act = {"sign": sign, "verify": verify}[sys.argv[1]]
json.dump([act(request) for request in json.load(sys.stdin)], sys.stdout)
