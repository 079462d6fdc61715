---
# Lets the proxies that have the same warren_floating_address share that address.
- name: Check the floating address
  ansible.builtin.assert:
    that:
      - groups['haproxy'] | difference(ansible_play_hosts) | length == 0
      - warren_proxy_addresses | length >= 2
      - warren_floating_address.split('/')[0] not in warren_all | map('extract', hostvars) | map(attribute='warren_address', default='')
    fail_msg: >-
      warren_floating_address must be an unused address that at least two servers in [haproxy] share. All servers of that group
      must be reachable and in the play.
    quiet: true

- name: Find the network interface
  ansible.builtin.command:
    argv: "{{ warren_run + ['interface', warren_address] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_interface
  changed_when: false
  check_mode: false

- name: Generate the keepalived configuration
  ansible.builtin.command:
    argv: "{{ ['/usr/share/warren/ha/haproxy/keepalived', '--floating-address', warren_floating_address,
      '--router-id', warren_floating_router_id | string, '--address', warren_address, '--interface', warren_interface.stdout]
      + warren_proxy_addresses | map('regex_replace', '^', '--proxy=') | list }}"
  register: warren_keepalived
  changed_when: false
  delegate_to: "{{ warren_first_server }}"

- name: Install keepalived and apply the configuration
  ansible.builtin.command:
    argv: "{{ warren_run + ['floating_address'] }}"
    stdin: "{{ warren_code ~ warren_keepalived.stdout ~ '\n' }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  throttle: 1
  when: not ansible_check_mode
