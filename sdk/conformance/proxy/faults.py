"""The faults that rules/responses.json defines."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from scripted.http_api import JSON_HEADERS, HttpResponse

RULES = json.loads((Path(__file__).parents[1] / "rules/responses.json").read_text())
# The page omits the status, so an error message that names it proves that the SDK added it. Like many real pages, it is not UTF-8.
PAGE = "<html><body><h1>Requête échouée</h1></body></html>\r\n".encode("latin-1")


@dataclass(frozen=True)
class Fault:
    """One way in which a call fails. The name of an `api error` is its reason, unless it has an `unknown_field`."""

    name: str
    # A fault without a class is used only by stories.
    response_class: str
    effect: str = "page"
    # Whether the cluster receives and applies the request.
    forwards: bool = False
    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    # The default is an HTML page.
    body: Any = None
    # The name of an HTTP/2 error code or a gRPC status code.
    code: str = ""
    # For an `api error`: a field of the request that the JobTracker does not know.
    unknown_field: str = ""
    only: str = ""
    # The cases that must wait for seconds after each fault use only the samples.
    sample: bool = False

    def page(self) -> HttpResponse:
        if isinstance(self.body, dict | list):
            return HttpResponse(self.status, {**JSON_HEADERS, **self.headers}, json.dumps(self.body).encode())
        return HttpResponse(self.status, {"content-type": "text/html", **self.headers}, PAGE if self.body is None else self.body.encode())


FAULTS = {name: Fault(name, fields.pop("class", ""), **fields) for name, fields in RULES["faults"].items()}
