#!/usr/bin/env python3
"""Usage: registry.py FOLDER SECRET

Stands in for the registries of Python, npm, Maven and Cargo on a free loopback port, which it prints. It speaks the part of each protocol
that the real clients use to upload and install, enforces the metadata that each registry documents, and never replaces a file.

If FOLDER/failure contains a status and a part of a name, the next matching upload fails with that status.
"""

import base64
import email.parser
import email.policy
import hashlib
import io
import json
import re
import sys
import zipfile
from functools import partial
from http import HTTPStatus
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit
from xml.etree import ElementTree

CRATE_BYTES_MAX = 10 * 1024 * 1024
PYTHON_FILE_BYTES_MAX = 100 * 1024 * 1024
# A module may inherit all of these but the first two from its parent.
POM_ELEMENTS = ["name", "description", "url", "licenses/license/name", "developers/developer/name", "scm/url", "scm/connection"]


class Rejection(Exception):
    """An upload that the real registry would reject."""

    def __init__(self, message: str, status: int = HTTPStatus.BAD_REQUEST) -> None:
        super().__init__(message)
        self.status = status


def require(condition: object, message: str) -> None:
    if not condition:
        raise Rejection(message)


class Handler(SimpleHTTPRequestHandler):
    """Downloads are the files of the folder, and each upload writes the files that its registry would then serve."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        if url.path == "/central/api/v1/publisher/published":
            query = dict(parse_qsl(url.query))
            folder = Path(self.directory, "maven", *query["namespace"].split("."), query["name"], query["version"])
            self.respond({"published": folder.exists()})
        elif url.path == "/cargo/index/config.json":
            base = f"http://{self.headers['Host']}/cargo"
            self.respond({"api": base, "dl": base + "/crates/{crate}-{version}.crate"})
        else:
            super().do_GET()

    def do_POST(self) -> None:
        routes = {
            "/pypi/": self.upload_python,
            **{f"/npm/raftsman{suffix}": self.upload_npm for suffix in ("", "-bin", "-bin-linux-x64", "-bin-linux-arm64")},
            "/cargo/api/v1/crates/new": self.upload_crate,
            "/central/api/v1/publisher/upload": self.upload_bundle,
            "/central/api/v1/publisher/status": self.deployment_status,
        }
        body = self.read_body()
        try:
            self.authenticate()
            self.respond(routes[urlsplit(self.path).path](body))
        except Rejection as rejection:
            self.respond({"error": str(rejection), "errors": [{"detail": str(rejection)}]}, rejection.status)

    do_PUT = do_POST

    def upload_python(self, body: bytes) -> object:
        fields = self.form(body)
        for name in ("name", "version", "summary", "description", "license_expression", "license_file", "project_urls"):
            require(fields.get(name), f"the metadata lacks {name}")
        content, name = fields["content"], fields["filename"].decode()
        require("-linux_" not in name and len(content) <= PYTHON_FILE_BYTES_MAX, "the file has a plain Linux tag, or is too large")
        require(not re.search(rb"\]\((?!https:|#)", fields["description"]), "the description has a relative link")
        self.store(f"pypi/{fields['name'].decode()}/{name}", content)
        return {}

    def upload_npm(self, body: bytes) -> object:
        package = json.loads(body)
        (manifest,) = package["versions"].values()
        require(all(manifest.get(name) for name in ("description", "license", "repository")), "the manifest is incomplete")
        ((name, attachment),) = package.pop("_attachments").items()
        self.store(f"npm/files/{name}", base64.b64decode(attachment["data"]))
        manifest["dist"]["tarball"] = f"http://{self.headers['Host']}/npm/files/{name}"
        self.store(f"npm/{package['name']}", json.dumps(package).encode())
        return {}

    def upload_crate(self, body: bytes) -> object:
        end = 4 + int.from_bytes(body[:4], "little")
        crate, content = json.loads(body[4:end]), body[end + 4 :]
        require(all(crate[name] for name in ("description", "license", "repository")), "the manifest is incomplete")
        require(len(content) <= CRATE_BYTES_MAX and len(crate["keywords"]) <= 5, "the crate is too large, or has too many keywords")
        for dependency in crate["deps"]:
            is_known = dependency.get("registry") or Path(self.directory, crate_index(dependency["name"])).exists()
            require(is_known and dependency["version_req"] != "*", f"the dependency {dependency['name']} is unpublished or unbounded")
            dependency["req"] = dependency.pop("version_req")
            if renamed := dependency.pop("explicit_name_in_toml", None):
                dependency |= {"package": dependency["name"], "name": renamed}
        self.store(f"cargo/crates/{crate['name']}-{crate['vers']}.crate", content)
        entry = {name: crate[name] for name in ("name", "vers", "deps", "features")}
        self.store(crate_index(crate["name"]), json.dumps(entry | {"cksum": hashlib.sha256(content).hexdigest()}).encode())
        return {}

    def upload_bundle(self, body: bytes) -> object:
        with zipfile.ZipFile(io.BytesIO(self.form(body)["bundle"])) as bundle:
            files = {name: bundle.read(name) for name in bundle.namelist() if not name.endswith("/")}
        check_bundle(files)
        for name, content in files.items():
            self.store(f"maven/{name}", content)
        return "deployment"

    def deployment_status(self, _: bytes) -> object:
        return {"deploymentId": "deployment", "deploymentName": "Raftsman", "deploymentState": "PUBLISHED", "purls": [], "errors": {}}

    def store(self, name: str, content: bytes) -> None:
        path, failure = Path(self.directory, name), Path(self.directory, "failure")
        require(not path.exists(), f"File already exists: {name}")
        if failure.exists():
            status, part = failure.read_text().split()
            if part in name:
                failure.unlink()
                raise Rejection("the rehearsal interrupts this upload", int(status))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)

    def authenticate(self) -> None:
        token = self.headers.get("Authorization", "").split(" ")[-1]
        secret = sys.argv[2]
        if token not in [secret, *(base64.b64encode(f"{user}:{secret}".encode()).decode() for user in ("__token__", "owner"))]:
            raise Rejection("the credentials are wrong", HTTPStatus.FORBIDDEN)

    def read_body(self) -> bytes:
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body

    def form(self, body: bytes) -> dict[str, bytes]:
        """Parses a multipart form. The name of its one file is the field `filename`."""
        header = f"Content-Type: {self.headers['Content-Type']}\r\n\r\n".encode()
        message: Any = email.parser.BytesParser(policy=email.policy.HTTP).parsebytes(header + body)
        fields = {}
        for part in message.iter_parts():
            fields[part.get_param("name", header="content-disposition")] = part.get_payload(decode=True)
            if part.get_filename():
                fields["filename"] = part.get_filename().encode()
        return fields

    def respond(self, value: object, status: int = HTTPStatus.OK) -> None:
        body = (value if isinstance(value, str) else json.dumps(value)).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def crate_index(name: str) -> str:
    return f"cargo/index/{name[:2]}/{name[2:4]}/{name}"


def check_bundle(files: dict[str, bytes]) -> None:
    """Applies Maven Central's requirements. maven.sh verifies the signatures."""
    poms = {name.removesuffix(".pom"): ElementTree.fromstring(content) for name, content in files.items() if name.endswith(".pom")}
    parents = [pom for pom in poms.values() if pom.findtext("{*}packaging") == "pom"]
    require(poms, "the bundle is empty")
    for base, pom in poms.items():
        require(base.startswith("io/github/rehearsal-owner/"), f"{base} is outside the account's namespace")
        for index, element in enumerate(POM_ELEMENTS):
            path = "/".join("{*}" + step for step in element.split("/"))
            sources = [pom] if index < 2 else [pom, *parents]
            require(any(source.findtext(path) for source in sources), f"{base}.pom lacks {element}")
        for suffix in [".pom"] if pom in parents else [".pom", ".jar", "-sources.jar", "-javadoc.jar"]:
            name = base + suffix
            require(name in files and f"{name}.asc" in files, f"{name} or its signature is missing")
            for algorithm in ("md5", "sha1"):
                expected = hashlib.new(algorithm, files[name]).hexdigest().encode()
                require(files.get(f"{name}.{algorithm}", b"").strip() == expected, f"{name}.{algorithm} is missing or wrong")
    for name, content in files.items():
        require(any(name.startswith(base) for base in poms), f"{name} belongs to no component")
        if name.endswith("-javadoc.jar"):
            entries = zipfile.ZipFile(io.BytesIO(content)).namelist()
            require("index.html" in entries, f"{name} has no documentation")
            require(not any("jquery" in entry and entry.endswith(".js") for entry in entries), f"{name} bundles jQuery")


if __name__ == "__main__":
    Path(sys.argv[1]).mkdir()
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=sys.argv[1]))
    print(f"127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
