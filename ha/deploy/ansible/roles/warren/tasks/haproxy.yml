---
# Sets up HAProxy on the servers of the group [haproxy]. The node addresses are read from the running cluster.
- name: Store the addresses of the proxy
  ansible.builtin.set_fact:
    warren_address: "{{ warren_address | default(ansible_host) | default(inventory_hostname) }}"
    warren_own_floating_address: "{{ warren_floating_address }}"

- name: Generate the HAProxy configuration
  ansible.builtin.command:
    argv: "{{ ['warrenctl', '--quiet', 'haproxy-config', '--listen', warren_haproxy_listen]
      + (['--listen-http', warren_haproxy_listen_http] if warren_haproxy_listen_http else [])
      + (['--listen-stomp', warren_haproxy_listen_stomp] if warren_haproxy_listen_stomp else [])
      + (['--listen-web-stomp', warren_haproxy_listen_web_stomp] if warren_haproxy_listen_web_stomp else [])
      + (['--listen-web-amqp', warren_haproxy_listen_web_amqp] if warren_haproxy_listen_web_amqp else [])
      + (['--listen-kafka', warren_haproxy_listen_kafka] if warren_haproxy_listen_kafka else [])
      + (['--listen-mqtt', warren_haproxy_listen_mqtt] if warren_haproxy_listen_mqtt else [])
      + (['--listen-web-mqtt', warren_haproxy_listen_web_mqtt] if warren_haproxy_listen_web_mqtt else [])
      + ['--mode', hostvars[warren_first_server].warren_own_mode | default(hostvars[warren_first_server].warren_mode)
         | default(warren_mode) | lower]
      + (['--zone', warren_haproxy_zone | string] if warren_haproxy_zone | string else [])
      + (['--keepalived'] if warren_floating_address else [])
      + (['--other-site', warren_second_servers | zip(warren_second_servers | map('extract', hostvars, 'warren_address'))
          | map('join', '=') | join(',')] if warren_is_pair else []) }}"
  register: warren_haproxy
  changed_when: false
  delegate_to: "{{ warren_first_server }}"

- name: Install HAProxy and apply the configuration
  ansible.builtin.command:
    argv: "{{ warren_run + ['proxy'] }}"
    stdin: "{{ warren_code ~ warren_haproxy.stdout ~ '\n' }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  throttle: 1
  when: not ansible_check_mode

- name: Set up the floating address
  ansible.builtin.include_tasks: keepalived.yml
  when: warren_floating_address | length > 0
