---
# on_server.sh runs each step on the server. As in ha/deploy/servers, it is sent on standard input, followed by the step's data.
warren_code: "{{ lookup('file', 'on_server.sh', rstrip=false) }}"
warren_run: >-
  {{ ['bash', '-c', 'eval "$(head -c ' ~ (warren_code | length) ~ ')"', 'on_server.sh']
  + (['--dry-run'] if warren_dry | default(false) else []) + ['--service', warren_service_command] }}

# The group [warren_standby] is the second site of a pair. `warren_site` has the servers of this server's own site.
warren_second_site: "{{ groups['warren_standby'] | default([]) }}"
warren_all: "{{ groups['warren'] + warren_second_site }}"
warren_is_pair: "{{ warren_second_site | length > 0 }}"
warren_site: "{{ warren_second_site if inventory_hostname in warren_second_site else groups['warren'] }}"
warren_other_site: "{{ warren_all | reject('in', warren_site) }}"
warren_other_role: "{{ warren_other_site | map('extract', hostvars, ['warren_there', 'role']) | select | first | default('') }}"
warren_other_has_data: "{{ warren_other_site | map('extract', hostvars, ['warren_there', 'data_of']) | select | length > 0 }}"
warren_other_addresses: >-
  {{ warren_other_site | reject('in', warren_witnesses) | map('extract', hostvars, 'warren_address')
  | map('regex_replace', '$', ':25673') | join(',') }}
# The site that is the primary, or will be that of a new pair.
warren_leading_site: >-
  {{ warren_second_site if 'primary' in warren_second_site | map('extract', hostvars, ['warren_there', 'role']) else groups['warren'] }}

warren_witnesses: >-
  {{ warren_all | map('extract', hostvars) | selectattr('warren_is_witness', 'defined') | selectattr('warren_is_witness')
  | map(attribute='inventory_hostname') }}
# The servers of this site that store messages.
warren_servers: "{{ warren_site | reject('in', warren_witnesses) }}"
warren_has_witness: "{{ warren_servers != warren_site }}"
warren_needs_five_replicas: "{{ warren_has_witness and warren_servers | length >= 4 }}"
warren_transport: "{{ 'ssl' if warren_tls_certificate else 'tcp' }}"
warren_has_stomp: "{{ true if warren_stomp_port or warren_web_stomp_port else false }}"
warren_web_stomp_has_tls: "{{ true if warren_web_stomp_port and warren_tls_certificate else false }}"
warren_web_amqp_has_tls: "{{ true if warren_web_amqp_port and warren_tls_certificate else false }}"
warren_advertises_kafka: "{{ true if warren_kafka_port and warren_kafka_address else false }}"
warren_proxies_kafka: >-
  {{ groups['haproxy'] | default([]) | map('extract', hostvars) | map(attribute='warren_haproxy_listen_kafka', default='')
  | select | list | length > 0 }}
warren_has_mqtt: "{{ true if warren_mqtt_port or warren_web_mqtt_port else false }}"
warren_web_mqtt_has_tls: "{{ true if warren_web_mqtt_port and warren_tls_certificate else false }}"
warren_zone_name: "{{ warren_zone | string }}"
warren_leaders: >-
  {{ warren_servers | map('regex_replace', '^', 'warren@') | join(',') if hostvars[warren_servers[0]].warren_own_mode == 'warren' else '' }}

# This server generates the configuration of the proxies.
warren_first_server: "{{ groups['warren'] | reject('in', warren_witnesses) | first }}"
warren_second_servers: "{{ warren_second_site | reject('in', warren_witnesses) }}"
# The permanent addresses of the proxies that share this proxy's floating address.
warren_proxy_addresses: >-
  {{ groups['haproxy'] | map('extract', hostvars) | selectattr('warren_own_floating_address', 'equalto', warren_floating_address)
  | map(attribute='warren_address') }}

warren_founded: "{{ warren_site | map('extract', hostvars) | selectattr('warren_there.data_of') | map(attribute='inventory_hostname') }}"
warren_peers: "{{ warren_peer_lines | trim }}"
warren_peer_lines: |-
  {% for name in warren_site %}
  cluster.peers.{{ hostvars[name].warren_id }} = {{ hostvars[name].warren_address }}:25672
  {% endfor %}
# Up to two existing members that a new server contacts to join the cluster.
warren_join: >-
  {{ (warren_founded | difference([inventory_hostname]))[:2] | map('extract', hostvars, 'warren_address')
  | map('regex_replace', '$', ':25672') | join(',') }}
warren_is_file: "{{ warren_package is search('[.]deb$') }}"
warren_wanted: "{{ (warren_package | basename | split('_'))[1] if warren_is_file else 'apt' }}"
warren_place: "{{ '/var/cache/apt/archives/' ~ warren_package | basename if warren_is_file else warren_package }}"
warren_unfit: "'|[$][(]|\n"
