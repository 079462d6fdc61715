"""What the tests of OAuth 2 share: a key that signs tokens, and a real provider."""

import base64
import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request

import kit
import amqp
from http_api import Api
from places import ROOT
from ports import free_base_port

MODULES = ROOT / "build" / "clients" / "node_modules"
EVERYTHING = "warren.configure:*/* warren.write:*/* warren.read:*/*"
BACKENDS = {"auth_backends.1": "oauth2", "auth_backends.2": "internal", "auth_oauth2.resource_server_id": "warren"}


def encoded(value):
    """Returns bytes, or a value as JSON, in base64url."""
    return base64.urlsafe_b64encode(value if isinstance(value, bytes) else json.dumps(value).encode()).decode().rstrip("=")


def openssl(*arguments, data=None):
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


class Signer:
    """A key pair whose public half is in the PEM file `path`."""

    def __init__(self, directory, name="main", algorithm="RS256"):
        self.name, self.algorithm, self.path = name, algorithm, pathlib.Path(directory) / f"{name}.pem"
        self.key = self.path.with_suffix(".key")
        kind = ["EC", "-pkeyopt", "ec_paramgen_curve:P-256"] if algorithm == "ES256" else ["RSA"]
        openssl("genpkey", "-out", self.key, "-algorithm", *kind)
        openssl("pkey", "-in", self.key, "-pubout", "-out", self.path)
        self.settings = {f"auth_oauth2.signing_keys.{name}": str(self.path)}

    def jwk(self):
        """Of an RSA key."""
        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().partition("=")[2]
        return {"kty": "RSA", "kid": self.name, "n": encoded(bytes.fromhex(modulus)), "e": "AQAB"}

    def __call__(self, scope=EVERYTHING, lifetime=600, header=None, algorithm=None, **claims):
        """Returns a token. A claim of None is left out."""
        algorithm = algorithm or self.algorithm
        claims = {"sub": "ann", "aud": "warren", "exp": int(time.time()) + lifetime, "scope": scope, **claims}
        signed = (encoded({"alg": algorithm, **({"kid": self.name} if header is None else header)}) + "." +
                  encoded({name: value for name, value in claims.items() if value is not None}))
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:-1"] if algorithm.startswith("PS") else []
        signature = openssl("dgst", f"-sha{algorithm[2:]}", "-sign", self.key, *padding, data=signed.encode())
        if algorithm == "ES256":    # OpenSSL writes the two numbers in DER.
            end = 4 + signature[3]
            signature = b"".join(number[-32:].rjust(32, b"\0") for number in (signature[4:end], signature[end + 2:]))
        return f"{signed}.{encoded(signature)}"


@contextlib.contextmanager
def signer():
    with tempfile.TemporaryDirectory() as directory:
        yield Signer(directory)


def bearer(node, token):
    api = Api(node)
    api.login = f"Bearer {token}"
    return api


def logs_in(node, token, **options):
    try:
        kit.connect(node, user="ignored", password=token, **options).close()
    except amqp.Closed:
        return False
    return True


class Provider:
    """The npm package oidc-provider. With an Authority it speaks HTTPS."""

    def __init__(self, authority=None):
        if not (MODULES / "oidc-provider").is_dir():
            raise kit.Skip("oidc-provider is not installed; ha/setup test does it")
        self.port, self.authority, self.process = free_base_port(), authority, None
        self.issuer = f"{'https' if authority else 'http'}://127.0.0.1:{self.port}"

    def start(self, page=""):
        files = self.authority.issue("provider") if self.authority else []
        self.process = subprocess.Popen(["node", kit.HERE / "clients" / "oidc_provider.js", str(self.port), page, *files], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, "NODE_PATH": str(MODULES)})
        assert self.process.stdout.readline() == "ready\n", "the provider's first line"

    def tell(self, command):
        """Returns how often the key set has been fetched."""
        print(command, file=self.process.stdin, flush=True)
        return int(self.process.stdout.readline())

    def token(self):
        form = {"grant_type": "client_credentials", "client_id": "orders", "client_secret": "secret", "scope": EVERYTHING}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=self.authority and self.authority.context()))
        with opener.open(f"{self.issuer}/token", urllib.parse.urlencode(form).encode(), kit.PATIENCE) as reply:
            return json.load(reply)["access_token"]

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
