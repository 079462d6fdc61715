---
# Sets up HAProxy on the servers of the group [haproxy]. The node addresses are read from the running cluster.
- name: Generate the HAProxy configuration
  ansible.builtin.command:
    argv: "{{ ['warrenctl', '--quiet', 'haproxy-config', '--listen', warren_haproxy_listen]
      + (['--listen-http', warren_haproxy_listen_http] if warren_haproxy_listen_http else [])
      + (['--other-site', warren_second_site | zip(warren_second_site | map('extract', hostvars, 'warren_address'))
          | map('join', '=') | join(',')] if warren_is_pair else []) }}"
  register: warren_haproxy
  changed_when: false
  delegate_to: "{{ groups['warren'][0] }}"

- name: Install HAProxy and apply the configuration
  ansible.builtin.command:
    argv: "{{ warren_run + ['proxy'] }}"
    stdin: "{{ warren_code ~ warren_haproxy.stdout ~ '\n' }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  when: not ansible_check_mode
