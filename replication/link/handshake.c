/* The steps of hello.h on a connection. */
#include <stdio.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log_format.h"
#include "replication/link/link_internal.h"

static void make_hello(struct links *l, struct buf *out)
{
    struct link_hello h = {
        .node = l->params.node,
        .shard = l->params.shard,
        .shard_count = l->params.shard_count,
        .epoch = l->params.epoch,
        .generation = l->params.generation,
        .cluster = l->known.cluster,
        .group_count = l->params.group_count,
        .level = l->params.level,
        .tls = l->params.tls_dialler != NULL,
        .wants_encryption = link_encryption_is_wanted(l->params.encryption),
        .joins = l->params.joins,
        .witness = l->params.witness,
        .name = slice_str(l->node_name),
        .address = slice_str(l->listen_address),
    };
    memcpy(h.data_id, l->data_id, sizeof h.data_id);
    memcpy(h.nonce, l->life, sizeof l->life);
    CHECK(getrandom(h.nonce + LINK_LIFE_SIZE, LINK_NONCE_SIZE - LINK_LIFE_SIZE, 0) == LINK_NONCE_SIZE - LINK_LIFE_SIZE);
    link_hello_encode(out, &h);
}

static void send_hello(struct link_conn *c)
{
    make_hello(c->links, &c->hello);
    link_conn_put(c, 0, LINK_HELLO, buf_slice(&c->hello), NULL, 0);
    link_conn_flush(c);
}

static struct link_handshake handshake_of(const struct link_conn *c)
{
    return (struct link_handshake){.secret = buf_slice(&c->links->secret),
                                   .old_secret = buf_slice(&c->links->old_secret),
                                   .hello = buf_slice(&c->hello),
                                   .peer_hello = buf_slice(&c->peer_hello),
                                   .is_dialler = c->dialled};
}

static void put_offer(struct link_conn *c)
{
    struct buf offer = {0};
    tokens_offer(c->links->params.tokens, c->peer->node, buf_slice(&c->peer_offer), &offer);
    link_conn_put(c, 0, LINK_OFFER, buf_slice(&offer), NULL, 0);
    buf_close(&offer);
}

static void put_proof(struct link_conn *c)
{
    struct link_handshake h = handshake_of(c);
    struct buf proof = {0};
    if (c->peer_offer.size) put_offer(c);
    link_secrets_prove(&proof, &h, c->secret);
    link_conn_put(c, 0, LINK_PROOF, buf_slice(&proof), NULL, 0);
    buf_close(&proof);
}

static bool has_other_data(const struct links *l, const struct link_peer *p, const struct link_hello *h)
{
    static const uint8_t unknown[LINK_DATA_ID_SIZE];
    bool is_known = h->node < LINK_NODES_MAX && l->known.generation[h->node] == h->generation;
    const uint8_t *expected = p->expects ? p->data_id : is_known ? l->known.of[h->node] : unknown;
    return memcmp(expected, unknown, sizeof unknown) != 0 && memcmp(expected, h->data_id, sizeof unknown) != 0;
}

static bool reuses_epoch(const struct link_peer *p, const struct link_hello *h, char words[ERR_TEXT_SIZE])
{
    if (h->generation > p->generation || !link_past_is_older_copy(&p->past, h->epoch, h->nonce)) return false;
    snprintf(words, ERR_TEXT_SIZE,
             "node %u uses epoch %u, which an earlier process already used: its data is an older copy and may lack "
             "confirmed writes. Reset the node so that it joins as a new member; see docs/operate/recovery.md",
             h->node, h->epoch);
    return true;
}

/* Why a peer that says this cannot be linked with; false: it can. `p` is whom we dialled, or who dialled us (NULL: a
 * stranger). */
static bool find_fault(struct links *l, const struct link_peer *p, const struct link_hello *h,
                       char words[ERR_TEXT_SIZE])
{
    bool is_successor =
        p && p->node && h->generation > p->generation; /* Nothing that we know of the ID applies to it. */
    if (h->cluster && l->known.cluster && h->cluster != l->known.cluster)
        snprintf(words, ERR_TEXT_SIZE, "node %u and node %u belong to different clusters; check the peer addresses",
                 h->node, l->params.node);
    else if (h->node == l->params.node)
        snprintf(words, ERR_TEXT_SIZE,
                 "node ID %u is already in use: two nodes have the same node.id or copies of one data directory, or a "
                 "peer address points back to this node",
                 h->node);
    else if (!p)
        snprintf(words, ERR_TEXT_SIZE, "node %u is not a member of the cluster according to node %u", h->node,
                 l->params.node);
    else if (p->removed && !is_successor) snprintf(words, ERR_TEXT_SIZE, "%s", p->why_removed);
    else if (p->node && h->node != p->node)
        snprintf(words, ERR_TEXT_SIZE,
                 "expected node %u at this address, but node %u replied; check the peer addresses", p->node, h->node);
    else if (h->generation < p->generation)
        snprintf(words, ERR_TEXT_SIZE, "node %u was removed from the cluster, and its ID now belongs to another node",
                 h->node);
    else if (h->group_count != l->params.group_count)
        snprintf(words, ERR_TEXT_SIZE,
                 "cluster.groups differs: node %u has %u Raft groups including the meta group, but node %u has %u",
                 l->params.node, l->params.group_count, h->node, h->group_count);
    else if (!h->shard_count || h->shard_count > LINK_SHARDS_MAX)
        snprintf(words, ERR_TEXT_SIZE, "node %u has an invalid number of shards: %u", h->node, h->shard_count);
    else if (h->level < l->params.oldest_level)
        snprintf(words, ERR_TEXT_SIZE,
                 "node %u runs an older release (feature level %u) that cannot work with node %u (level %u); upgrade "
                 "all nodes to version 1.2.0 first, or upgrade with all nodes stopped; see docs/operate/upgrade.md",
                 h->node, h->level, l->params.node, l->params.level);
    else if (h->level < l->level || link_encryption_choose(l->params.encryption, h) == LINK_PEER_TOO_OLD)
        snprintf(words, ERR_TEXT_SIZE,
                 "the cluster is at feature level %u, but node %u supports only level %u; upgrade that node",
                 h->level < l->level ? l->level : (unsigned)LINK_LEVEL_OF_ENCRYPTION, h->node, h->level);
    else if (h->tls != (l->params.tls_dialler != NULL))
        snprintf(words, ERR_TEXT_SIZE, "cluster.ssl differs: TLS is enabled on node %u but not on node %u",
                 h->tls ? h->node : l->params.node, h->tls ? l->params.node : h->node);
    else if (!is_successor && has_other_data(l, p, h))
        snprintf(words, ERR_TEXT_SIZE,
                 "node ID %u is already in use by a member with a different data directory. Reset the node so that "
                 "it joins as a new member; see docs/operate/recovery.md",
                 h->node);
    else if (h->shard != l->params.shard)
        snprintf(words, ERR_TEXT_SIZE, "expected shard %u, but shard %u replied", h->shard, l->params.shard);
    else return !l->params.tokens && reuses_epoch(p, h, words); /* Otherwise take_proof() checks that. */
    return true;
}

static void refuse(struct link_conn *c, uint8_t kind, const char *words)
{
    struct buf payload = {0};
    link_refusal_encode(&payload, kind, words);
    link_conn_put(c, 0, LINK_REFUSE, buf_slice(&payload), NULL, 0);
    buf_close(&payload);
    link_conn_flush(c);
    if (kind == LINK_REFUSED_WRONG)
        link_peer_note(c->peer, LINK_WARN, "link refused node=%u why=\"%s\"", c->peer->node, words);
    link_conn_cut(c, NULL);
}

/* The same for a descriptor that never becomes a connection. */
static void refuse_fd(int fd, uint8_t kind, const char *words)
{
    struct buf payload = {0}, frame = {0};
    char unread[4096];
    link_refusal_encode(&payload, kind, words);
    link_frame_put(&frame, LINK_REFUSE, buf_slice(&payload));
    ssize_t sent = send(fd, frame.data, frame.size, MSG_NOSIGNAL | MSG_DONTWAIT);
    (void)sent; /* who does not read it will see the close */
    /* A dialler with TLS has sent more; a close with unread bytes would take the words back. */
    ssize_t got = recv(fd, unread, sizeof unread, MSG_DONTWAIT);
    (void)got;
    buf_close(&frame);
    buf_close(&payload);
    close(fd);
}

/* Sends what is queued in plain text, and begins TLS. Returns false if the connection is gone. */
static bool begin_tls(struct link_conn *c)
{
    link_conn_flush(c);
    if (c->blocked) link_conn_cut(c, NULL); /* some hundred bytes did not fit: nothing to build on */
    if (c->state == LINK_GONE) return false;
    link_conn_secure(c);
    link_conn_flush(c);
    return c->state != LINK_GONE;
}

void link_accept(struct links *l, int fd, struct slice hello)
{
    struct link_hello h;
    char words[ERR_TEXT_SIZE], line[ERR_TEXT_SIZE + 64];
    if (l->closing || l->pending >= LINK_PENDING_MAX || link_hello_decode(hello, &h)) {
        close(fd);
        return;
    }
    struct link_peer *p = link_peer_of_hello(l, &h);
    if (find_fault(l, p, &h, words)) {
        refuse_fd(fd, LINK_REFUSED_WRONG, words);
        log_format(line, sizeof line, "link refused node=%u why=\"%s\"", h.node, words);
        if (p) link_peer_note(p, LINK_WARN, "%s", line);
        else l->params.note(l->params.self, LINK_WARN, line);
        return;
    }
    struct link_conn *c = link_conn_open(l, p, fd, false, LINK_HELLO_SENT);
    if (!c) return;
    c->epoch = h.epoch;
    c->generation = h.generation;
    buf_put_slice(&c->peer_hello, hello);
    /* A second process must get as far as its verdict. */
    bool is_rival = l->params.tokens && p->up && memcmp(p->past.life, h.nonce, LINK_LIFE_SIZE) != 0;
    if (!is_rival && !link_peer_wants(p, c)) {
        refuse(c, LINK_REFUSED_CROSSING, "another connection is being established");
        return;
    }
    bool encrypts = link_encryption_choose(l->params.encryption, &h) == LINK_ENCRYPTED;
    if (encrypts) link_conn_put(c, 0, LINK_ENCRYPT, (struct slice){0}, NULL, 0);
    if ((encrypts || l->params.tls_listener) && !begin_tls(c)) return;
    if (l->params.tokens) put_offer(c);
    send_hello(c);
}

void link_handshake_start(struct link_conn *c)
{
    link_conn_move(c, LINK_HELLO_SENT);
    c->ticks = 0;
    send_hello(c);
    if (c->state != LINK_GONE && c->links->params.tls_dialler) begin_tls(c);
}

void link_handshake_lacks_key(struct link_conn *c)
{
    link_peer_note(c->peer, LINK_WARN, "link %s node=%u why=\"%s\"", c->dialled ? "refused_by" : "refused",
                   c->peer->node, LINK_SECRET_DIFFERS);
    if (c->dialled) {
        mem_free(c->peer->refusal);
        c->peer->refusal = mem_strdup(LINK_SECRET_DIFFERS);
    }
    link_conn_cut(c, NULL);
}

bool link_handshake_is_too_old(const struct link_conn *c)
{
    struct link_hello h;
    CHECK(link_hello_decode(buf_slice(&c->peer_hello), &h) == 0);
    return link_encryption_choose(c->links->params.encryption, &h) == LINK_PEER_TOO_OLD;
}

/* An address of link_join() turned out to be this node's. */
static bool adopt(struct link_conn *c, const struct link_hello *h)
{
    if (c->peer->node) return true;
    struct link_peer *p = link_peer_of_hello(c->links, h);
    c->peer->found = h->node;
    if (!p || (h->generation <= p->generation && (p->up || p->removed))) return false;
    if (p->dialling && p->dialling->state != LINK_CONNECTING) return false;
    if (p->dialling) link_conn_cut(p->dialling, NULL); /* Its address may be outdated. */
    if (p->lookup) loop_lookup_cancel(p->lookup);
    p->lookup = NULL;
    p->dialled_address = strcmp(p->address[0], c->peer->address[0]) != 0;
    memcpy(p->address[p->dialled_address], c->peer->address[0], sizeof p->address[0]);
    c->peer->dialling = NULL;
    link_peer_dial_later(c->peer);
    c->peer = p;
    p->dialling = c;
    return true;
}

/* A node without an ID is at a member's address. Our proof tells it that it has a cluster to ask (inquiry.h). */
static void greet_empty_node(struct link_conn *c, struct slice hello)
{
    if (c->peer->node) {
        buf_put_slice(&c->peer_hello, hello);
        put_proof(c);
        link_conn_flush(c);
    }
    if (c->state != LINK_GONE) link_conn_cut(c, NULL);
}

/* Whom we dialled answers. */
static void take_hello(struct link_conn *c, struct slice payload)
{
    struct link_hello h;
    char words[ERR_TEXT_SIZE];
    bool was_unknown = !c->peer->node;
    int code = link_hello_decode(payload, &h);
    if (code == ERR_VERSION) {
        snprintf(words, sizeof words, "the peer protocol version differs: node %u has %u, node %u has %u",
                 c->links->params.node, LINK_VERSION, c->peer->node, h.version);
        refuse(c, LINK_REFUSED_WRONG, words);
    } else if (code) {
        link_conn_cut(c, NULL);
    } else if (!c->tls && link_encryption_choose(c->links->params.encryption, &h) == LINK_ENCRYPTED) {
        refuse(c, LINK_REFUSED_WRONG, LINK_ENCRYPTION_MISSING);
    } else if (!h.node) {
        greet_empty_node(c, payload);
    } else if (find_fault(c->links, c->peer, &h, words)) {
        refuse(c, LINK_REFUSED_WRONG, words);
    } else if (!adopt(c, &h)) {
        refuse(c, LINK_REFUSED_CROSSING, "another connection is being established");
    } else if (was_unknown && find_fault(c->links, c->peer, &h, words)) { /* Only now is there a member to compare. */
        refuse(c, LINK_REFUSED_WRONG, words);
    } else {
        c->epoch = h.epoch;
        c->generation = h.generation;
        buf_put_slice(&c->peer_hello, payload);
        link_conn_move(c, LINK_PROOF_SENT);
        put_proof(c);
        link_conn_flush(c);
    }
}

static void describe_verdict(const struct link_conn *c, enum token_verdict verdict, char words[ERR_TEXT_SIZE])
{
    unsigned self = c->links->params.node;
    unsigned peer = c->peer->node;
    if (verdict == TOKEN_PEER_OUTDATED || verdict == TOKEN_SELF_OUTDATED)
        snprintf(words, ERR_TEXT_SIZE,
                 "node %u lacks writes that it has reported: its data is an older copy or a clone; see "
                 "docs/reference/nodes.md",
                 verdict == TOKEN_PEER_OUTDATED ? peer : self);
    else if (verdict == TOKEN_DIVERGED)
        snprintf(words, ERR_TEXT_SIZE,
                 "node %u and node %u belong to two copies of a cluster that have run separately; see "
                 "docs/reference/nodes.md",
                 self, peer);
    else if (verdict == TOKEN_MALFORMED) snprintf(words, ERR_TEXT_SIZE, "node %u sent no valid tokens", peer);
    else
        snprintf(words, ERR_TEXT_SIZE, "another process with the data of node %u is still connected",
                 verdict == TOKEN_PEER_DUPLICATE ? peer : self);
}

/* Judges an authenticated peer. Returns false if it has refused the connection. */
static bool check_tokens(struct link_conn *c)
{
    struct links *l = c->links;
    struct link_hello h;
    char words[ERR_TEXT_SIZE];
    CHECK(link_hello_decode(buf_slice(&c->peer_hello), &h) == 0);
    if (!l->params.tokens) return true;
    /* Anybody with a copy of the cluster's data can dial this node, but this node dials only its own cluster. */
    bool trusts = c->dialled || (!link_has_peers(l) && !l->seed_count);
    enum token_verdict verdict =
        tokens_judge(l->params.tokens, c->peer->node, buf_slice(&c->peer_offer), trusts, &c->process);
    if (verdict == TOKEN_ACCEPTED && !reuses_epoch(c->peer, &h, words)) return true;
    if (verdict != TOKEN_ACCEPTED) describe_verdict(c, verdict, words);
    if (verdict != TOKEN_ACCEPTED && !c->dialled) put_proof(c); /* The dialler believes only a proven listener. */
    if (verdict == TOKEN_SELF_OUTDATED && !trusts) loop_timer_start(c->peer->timer, 0, 0); /* Dial it at once. */
    if (verdict == TOKEN_SELF_OUTDATED || verdict == TOKEN_SELF_DUPLICATE || verdict == TOKEN_DIVERGED) {
        mem_free(c->peer->refusal);
        c->peer->refusal = mem_strdup(words);
    }
    refuse(c, LINK_REFUSED_WRONG, words);
    return false;
}

static void take_proof(struct link_conn *c, struct slice payload)
{
    struct link_handshake h = handshake_of(c);
    c->secret = link_secrets_check(&h, payload);
    if (c->secret == LINK_SECRET_NONE) {
        refuse(c, LINK_REFUSED_WRONG, LINK_SECRET_DIFFERS);
    } else if (!check_tokens(c)) {
        return;
    } else if (!link_peer_wants(c->peer, c)) {
        refuse(c, LINK_REFUSED_CROSSING, "another connection is already established");
    } else {
        if (!c->dialled) put_proof(c); /* in front of whatever `up` sends */
        link_peer_up(c);
        if (c->state == LINK_UP) link_conn_flush(c);
    }
}

static void take_refusal(struct link_conn *c, struct slice payload)
{
    uint8_t kind;
    char words[LINK_REFUSAL_MAX + 1];
    if (link_refusal_decode(payload, &kind, words) && kind != LINK_REFUSED_CROSSING) {
        link_peer_note(c->peer, LINK_WARN, "link refused_by node=%u why=\"%s\"", c->peer->node, words);
        mem_free(c->peer->refusal);
        c->peer->refusal = mem_strdup(words);
    }
    link_conn_cut(c, NULL);
}

static void take_offer(struct link_conn *c, struct slice payload)
{
    c->peer_offer.size = 0;
    buf_put_slice(&c->peer_offer, payload);
}

/* Only the listener's first frame may begin TLS, so that nothing that it has sent in plain text counts. */
static bool may_begin_tls(const struct link_conn *c)
{
    return c->dialled && c->state == LINK_HELLO_SENT && !c->tls && !c->peer_offer.size && c->links->params.encryption;
}

void link_handshake_frame(struct link_conn *c, uint8_t type, struct slice payload)
{
    if (payload.size > LINK_HANDSHAKE_MAX) link_conn_cut(c, NULL);
    else if (type == LINK_REFUSE) take_refusal(c, payload);
    else if (type == LINK_ENCRYPT && may_begin_tls(c)) begin_tls(c);
    else if (type == LINK_OFFER && c->links->params.tokens) take_offer(c, payload);
    else if (type == LINK_HELLO && c->dialled && c->state == LINK_HELLO_SENT) take_hello(c, payload);
    else if (type == LINK_PROOF && c->state == (c->dialled ? LINK_PROOF_SENT : LINK_HELLO_SENT)) take_proof(c, payload);
    else link_conn_cut(c, NULL);
}
