---
# Sets up the servers of the group, or updates them to match the inventory. The steps run in the same order as in ha/deploy/servers.
- name: Inspect the servers
  ansible.builtin.import_tasks: look.yml

- name: Check the preconditions
  ansible.builtin.assert:
    that: item.good | bool
    fail_msg: "{{ inventory_hostname }}: {{ item.otherwise }}"
    quiet: true
  loop:
    - good: "{{ warren_all | map('extract', hostvars, 'warren_address') | unique | length == warren_all | length }}"
      otherwise: two servers have the same address
    - good: "{{ warren_founded | length > 0 or warren_password | length > 0 }}"
      otherwise: a new cluster needs a password for its first user; set WARREN_PASSWORD or warren_password
    - good: "{{ warren_founded | length > 0 or not warren_other_has_data or warren_other_role in ['alone', 'primary'] }}"
      otherwise: this site has no data, and the other site is not a running primary; start that site or fail over to it first
    - good: "{{ warren_password is not search(warren_unfit) }}"
      otherwise: the password of the first user must not contain ' or $(
    - good: "{{ warren_cluster_name | string is not search(warren_unfit) }}"
      otherwise: warren_cluster_name must not contain ' or $(
    - good: "{{ warren_zone | string is not search(warren_unfit) }}"
      otherwise: warren_zone must not contain ' or $(
    - good: "{{ warren_own_mode in ['balance', 'warren'] }}"
      otherwise: warren_mode must be balance or warren
    - good: >-
        {{ not warren_proxies_kafka or warren_kafka_address is search('.:[0-9]+$')
        or (warren_settings | length > 0 and lookup('file', warren_settings) is search('(?m)^ *kafka[.]advertised_')) }}
      otherwise: set warren_kafka_address to the HOST:PORT at which Kafka clients reach HAProxy
    - good: "{{ warren_is_witness or warren_witness | lower in ['false', 'no', 'off', '0'] }}"
      otherwise: warren_witness must be true or false
    - good: "{{ warren_servers | length > 0 and warren_site | length - warren_servers | length <= 1 }}"
      otherwise: a cluster needs servers, and has at most one witness
    - good: "{{ not warren_there.data_of or (warren_there.data_kind == 'witness') == warren_is_witness }}"
      otherwise: "it has the data of a {{ warren_there.data_kind }}; correct warren_witness, or replace it with a new warren_id"
    - good: "{{ warren_there.data_of in ['', warren_id | string] }}"
      otherwise: "the data belongs to node {{ warren_there.data_of }}, but warren_id is {{ warren_id }}; correct it or run replace.yml"
    - good: "{{ warren_there.runs != 'yes' or not warren_is_file or warren_there.version == warren_wanted }}"
      otherwise: "warren {{ warren_there.version }} is running, but the package has a different version; run upgrade.yml"
  loop_control:
    label: "{{ item.otherwise }}"

- name: Warn about a cluster of two nodes
  ansible.builtin.debug:
    msg: "warning: two nodes without a witness survive no failure; add a machine with warren_witness=true"
  when: inventory_hostname == warren_site[0] and not warren_has_witness and warren_site | length == 2

- name: Warn about a witness with an unsuitable number of servers
  ansible.builtin.debug:
    msg: "warning: a witness is meant for two or four servers, but this cluster has {{ warren_servers | length }}"
  when: warren_is_witness and warren_servers | length not in [2, 4]

- name: Install the package
  ansible.builtin.import_tasks: install.yml
  when: warren_there.runs != 'yes'

- name: Read the existing cluster secret
  ansible.builtin.command:
    argv: "{{ warren_run + ['secret'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_secrets
  changed_when: false
  check_mode: false
  no_log: true

- name: Select or generate the cluster secret
  ansible.builtin.set_fact:
    warren_secret: >-
      {{ (warren_founded + warren_site) | map('extract', hostvars) | map(attribute='warren_secrets.stdout') | select | first
      | default(lookup('password', '/dev/null', length=43, chars=['ascii_letters', 'digits'])) }}
  when: inventory_hostname == warren_site[0]
  no_log: true

- name: Write the cluster secret
  ansible.builtin.command:
    argv: "{{ warren_run + ['put', '0640', '/etc/warren/secret'] }}"
    stdin: "{{ warren_code ~ hostvars[warren_site[0]].warren_secret ~ '\n' }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  no_log: true

- name: Write the TLS certificate and key
  ansible.builtin.command:
    argv: "{{ warren_run + ['put', '0640', item.file] }}"
    stdin: "{{ warren_code ~ lookup('file', item.source, rstrip=false) }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  no_log: true
  loop:
    - {file: /etc/warren/server.pem, source: "{{ warren_tls_certificate }}"}
    - {file: /etc/warren/server.key, source: "{{ warren_tls_key }}"}
  when: warren_tls_certificate | length > 0

- name: Write the additional settings from warren_settings
  ansible.builtin.command:
    argv: "{{ warren_run + ['put', '0640', '/etc/warren/conf.d/settings.conf'] }}"
    stdin: "{{ warren_code ~ lookup('file', warren_settings, rstrip=false) }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  when: warren_settings | length > 0

- name: Write the membership configuration
  ansible.builtin.command:
    argv: "{{ warren_run + ['put', '0640', '/etc/warren/conf.d/membership.conf'] }}"
    stdin: "{{ warren_code ~ lookup('template', 'membership.conf.j2') }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  no_log: true
  when: not warren_founded or warren_there.configured != warren_id | string

- name: Write the configuration
  ansible.builtin.command:
    argv: "{{ warren_run + ['put', '0640', '/etc/warren/warren.conf'] }}"
    stdin: "{{ warren_code ~ lookup('template', 'warren.conf.j2') }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false

- name: Check the configuration
  ansible.builtin.command:
    argv: "{{ warren_run + ['check_settings'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: false
  check_mode: false
  when: not warren_dry

- name: Start the service
  ansible.builtin.command:
    argv: "{{ warren_run + ['start'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false

- name: Wait until the node is ready
  ansible.builtin.command:
    argv: "{{ warren_run + ['wait_until_ready'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: false
  check_mode: false

- name: Restart nodes that have changes, one at a time
  ansible.builtin.command:
    argv: "{{ warren_run + ['restart'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  throttle: 1

- name: Wait until all replica moves have finished
  ansible.builtin.command:
    argv: "{{ warren_run + ['settle'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: false
  check_mode: false
  when: inventory_hostname == warren_site[0]

- name: Set up the standby
  ansible.builtin.include_tasks: pair.yml
  when: warren_is_pair
