/* What TLS agreed on and what the client's certificate says, for its session. */
#include "node/runtime/shard/shard_internal.h"
#include "replication/sys/tls.h"

enum { PARTS = 5 };

static void read_certificate(const struct shard *s, const struct x509_st *certificate, struct session_tls *facts,
                             struct buf parts[static PARTS])
{
    certificate_subject(certificate, &parts[0]);
    certificate_issuer(certificate, &parts[1]);
    certificate_validity(certificate, &parts[2]);
    if (!certificate_user(certificate, &s->settings->certificate_login, &parts[3]))
        facts->no_user = "the client certificate does not contain the name that ssl_cert_login_from selects";
    if (s->settings->mqtt_client_id) certificate_user(certificate, s->settings->mqtt_client_id, &parts[4]);
    facts->subject = buf_slice(&parts[0]);
    facts->issuer = buf_slice(&parts[1]);
    facts->validity = buf_slice(&parts[2]);
    facts->user = buf_slice(&parts[3]);
    facts->client_id = buf_slice(&parts[4]);
}

void connection_secure(struct shard *s, struct session *session, const struct tls *tls)
{
    struct tls_facts agreed;
    struct buf parts[PARTS] = {0};
    const struct x509_st *certificate = tls_peer_certificate(tls); /* verified, or there is none */
    tls_facts(tls, &agreed);
    struct session_tls facts = {.protocol = agreed.protocol,
                                .key_exchange = agreed.key_exchange,
                                .cipher = agreed.cipher,
                                .hash = agreed.hash,
                                .no_user = "the client presented no certificate"};
    const char *name = tls_requested_name(tls);
    if (name && tls_certificate_covers(tls, name)) facts.server_name = slice_str(name);
    if (certificate) {
        facts.no_user = NULL;
        read_certificate(s, certificate, &facts, parts);
    }
    session_set_tls(session, &facts);
    for (size_t i = 0; i < PARTS; i++) buf_close(&parts[i]);
}
