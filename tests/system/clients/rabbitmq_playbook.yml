# Uses every module of community.rabbitmq with its default node, host, port and user. A second run must change nothing.
- name: Set up a broker
  hosts: localhost
  gather_facts: false
  collections: [community.rabbitmq]
  tasks:
    - name: Enable plugins, which opens the management port for the tasks below; Warren lacks the last one
      rabbitmq_plugin: {names: "rabbitmq_management,rabbitmq_federation,rabbitmq_top"}
    - name: Require a feature flag
      rabbitmq_feature_flag: {name: stream_single_active_consumer}
    - name: Add a vhost
      rabbitmq_vhost: {name: shop, tracing: true}
    - name: Limit its queues, and leave connections at -1
      rabbitmq_vhost_limits: {vhost: shop, max_queues: 100}
    - name: Add a user
      rabbitmq_user:
        user: app
        password: a secret
        update_password: always
        tags: monitoring,policymaker
        permissions: [{vhost: shop, configure_priv: '^orders\.', read_priv: .*, write_priv: ""}]
        topic_permissions: [{vhost: shop, read_priv: .*, write_priv: '^orders\.'}]
    - name: Limit the user
      rabbitmq_user_limits: {user: app, max_connections: 10, max_channels: 100}
    - name: Set a policy
      rabbitmq_policy: {name: mirrored, pattern: '^orders\.', tags: {ha-mode: all, max-length: 1000}}
    - name: Set a parameter with a password
      rabbitmq_parameter:
        component: federation-upstream
        name: east
        value: '{"uri": "amqp://link:a-password@127.0.0.1:5999", "reconnect-delay": 5}'
    - name: Set a global parameter
      rabbitmq_global_parameter: {name: cluster_name, value: "{{ 'shop' | to_json }}"}
    - name: Declare an exchange
      rabbitmq_exchange: {name: orders, type: topic}
    - name: Declare a queue
      rabbitmq_queue: {name: orders.new, message_ttl: 600000, max_priority: 5}
    - name: Bind it
      rabbitmq_binding: {name: orders, destination: orders.new, type: queue, routing_key: "orders.#"}
    - name: Drain the node, which the next task undoes
      rabbitmq_upgrade: {action: drain}
      tags: [first_run]
    - name: Put the node into service
      rabbitmq_upgrade: {action: revive}
    - name: Publish, which always counts as a change
      rabbitmq_publish: {url: "amqp://guest:guest@localhost:5672/%2F", exchange: orders, routing_key: orders.1, body: hello}
      tags: [first_run]
