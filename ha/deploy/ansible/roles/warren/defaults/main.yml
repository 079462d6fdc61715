---
# ha/deploy/servers reads these, too: one plain value a line. docs/operate/deploy.md says what they mean.
warren_package: warren
warren_user: admin
warren_cluster_name: ""
warren_settings: ""
warren_tls_certificate: ""
warren_tls_key: ""
warren_service_command: systemctl
warren_haproxy_listen: "*:5672"
warren_haproxy_listen_http: ""
warren_password: "{{ lookup('env', 'WARREN_PASSWORD') }}"
