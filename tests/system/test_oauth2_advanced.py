"""OAuth 2 settings that are Erlang maps in advanced.config."""

import hmac
import json
import textwrap

import kit
from oauth2_kit import BACKENDS, encoded, logs_in, openssl, signer

SECRET = "a $(shared) secret"


def erlang_map(**members):
    return "{map, #{%s}}" % ", ".join(f'<<"{name}">> => <<"{value}">>' for name, value in members.items())


def test_maps(tmp_path, monkeypatch):
    """Scope aliases and every form of signing key work, and replace the keys of the configuration file"""
    with signer() as sign:
        pem = sign.path.read_text()
        keys = {"pem=": '{pem, <<"%s">>}' % textwrap.indent(pem, "    "), "file": '{pem_file, "%s"}' % sign.path,
                "json": "{json, ~S|%s|}" % json.dumps(sign.jwk()), "jwk": erlang_map(**sign.jwk(), value=pem),
                "uaa": erlang_map(kty="RSA", value=pem), "mac": erlang_map(kty="MAC", alg="HS256", value=SECRET)}
        certificate = openssl("req", "-x509", "-key", sign.key, "-subj", "/OU=department" * 20).decode()
        keys["certificate"] = '{pem, <<"%s">>}' % certificate
        scopes = '<<"other">>, ' * 500
        (tmp_path / "advanced.config").write_text("""[{rabbitmq_management, [{enable_uaa, true}]}, {rabbitmq_auth_backend_oauth2, [
            {scope_aliases, #{<<"cn=a.scope">> => [%s<<"warren.read:*/*">>]}},
            {key_config, [{signing_keys, #{%s}}]}]}].""" % (scopes, ", ".join(f'<<"{name}">> => {key}' for name, key in keys.items())))
        monkeypatch.setenv("RABBITMQ_ADVANCED_CONFIG_FILE", str(tmp_path / "advanced.config"))
        with kit.cluster(nodes=1, settings={**BACKENDS, "auth_oauth2.scope_aliases.old": "warren.read:*/*"}) as cluster:
            node = cluster.nodes[0]
            for name in keys.keys() - {"mac"}:
                assert logs_in(node, sign("cn=a.scope", header={"kid": name})), name
            signed = encoded({"alg": "HS256", "kid": "mac"}) + "." + sign().split(".")[1]
            assert logs_in(node, f"{signed}.{encoded(hmac.digest(SECRET.encode(), signed.encode(), 'sha256'))}")
            assert not logs_in(node, sign("old", header={"kid": "file"}))
