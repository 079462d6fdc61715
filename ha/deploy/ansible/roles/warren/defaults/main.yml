---
# docs/operate/deploy.md describes these variables. ha/deploy/servers also reads this file, so keep one plain value per line.
warren_package: warren
warren_user: admin
warren_cluster_name: ""
warren_witness: false
warren_zone: ""
warren_mode: balance
warren_settings: ""
warren_tls_certificate: ""
warren_tls_key: ""
warren_stomp_port: ""
warren_web_stomp_port: ""
warren_web_amqp_port: ""
warren_mqtt_port: ""
warren_web_mqtt_port: ""
warren_kafka_port: ""
warren_kafka_address: ""
warren_service_command: systemctl
warren_haproxy_listen: "*:5672"
warren_haproxy_listen_http: ""
warren_haproxy_listen_stomp: ""
warren_haproxy_listen_web_stomp: ""
warren_haproxy_listen_web_amqp: ""
warren_haproxy_listen_mqtt: ""
warren_haproxy_listen_web_mqtt: ""
warren_haproxy_listen_kafka: ""
warren_haproxy_zone: ""
warren_floating_address: ""
warren_floating_router_id: 72
warren_password: "{{ lookup('env', 'WARREN_PASSWORD') }}"
