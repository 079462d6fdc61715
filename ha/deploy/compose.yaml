# Three nodes and HAProxy. Create the cluster secret, then start the containers:
#   head -c 32 /dev/urandom | base64 > ha/deploy/secret
#   WARREN_PASSWORD=... docker compose -f ha/deploy/compose.yaml up
# A new cluster creates the user `warren` with that password, because guest could log in only from inside a container.
x-node: &node
  image: warren
  build: {context: ../.., dockerfile: ha/deploy/Containerfile}
  restart: unless-stopped
  stop_grace_period: 60s
  secrets: [warren]
  environment:
    WARREN_STRICT_PERMISSIONS: "true"
    RABBITMQ_DEFAULT_USER: warren
    RABBITMQ_DEFAULT_PASS: ${WARREN_PASSWORD:?set WARREN_PASSWORD to the password of the first user}

services:
  warren1:
    <<: *node
    command: [
      "--set", "cluster.secret_file=/run/secrets/warren", "--set", "cluster.listen=25672", "--set", "cluster.peers.1=warren1:25672",
      "--set", "cluster.peers.2=warren2:25672", "--set", "cluster.peers.3=warren3:25672", "--set", "node.id=1", "--set", "node.name=warren@warren1",
      "--set", "cluster.founders_timeout_ms=0",
      "--set", "kafka.listeners.tcp.1=9092", "--set", "kafka.advertised_host=${WARREN_KAFKA_HOST:-127.0.0.1}"]
    volumes: ["warren1:/var/lib/warren"]
  warren2:
    <<: *node
    command: [
      "--set", "cluster.secret_file=/run/secrets/warren", "--set", "cluster.listen=25672", "--set", "cluster.peers.1=warren1:25672",
      "--set", "cluster.peers.2=warren2:25672", "--set", "cluster.peers.3=warren3:25672", "--set", "node.id=2", "--set", "node.name=warren@warren2",
      "--set", "cluster.founders_timeout_ms=0",
      "--set", "kafka.listeners.tcp.1=9092", "--set", "kafka.advertised_host=${WARREN_KAFKA_HOST:-127.0.0.1}"]
    volumes: ["warren2:/var/lib/warren"]
  warren3:
    <<: *node
    command: [
      "--set", "cluster.secret_file=/run/secrets/warren", "--set", "cluster.listen=25672", "--set", "cluster.peers.1=warren1:25672",
      "--set", "cluster.peers.2=warren2:25672", "--set", "cluster.peers.3=warren3:25672", "--set", "node.id=3", "--set", "node.name=warren@warren3",
      "--set", "cluster.founders_timeout_ms=0",
      "--set", "kafka.listeners.tcp.1=9092", "--set", "kafka.advertised_host=${WARREN_KAFKA_HOST:-127.0.0.1}"]
    volumes: ["warren3:/var/lib/warren"]
  haproxy:
    image: haproxy:lts
    depends_on: [warren1, warren2, warren3]
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672", "127.0.0.1:9092:9092"]
    # ha/haproxy/generate --listen '*:5672' --listen-http '*:15672' --listen-kafka '*:9092' --node a=warren1:5672:15672 --node b=warren2:5672:15672 --node c=warren3:5672:15672 > ha/deploy/haproxy.cfg
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

volumes: {warren1: {}, warren2: {}, warren3: {}}
secrets:
  warren: {file: ./secret}
