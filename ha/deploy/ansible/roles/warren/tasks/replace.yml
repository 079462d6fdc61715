---
# Removes the failed server `warren_dead` from the cluster. The tasks of main.yml then join its replacement.
- name: Inspect the servers
  ansible.builtin.import_tasks: look.yml

- name: Select a running node
  ansible.builtin.set_fact:
    warren_survivor: >-
      {{ warren_site | difference([warren_dead]) | map('extract', hostvars) | selectattr('warren_there.runs', 'equalto', 'yes')
      | map(attribute='inventory_hostname') | first | default('') }}

- name: Check that another node is running and the failed node is not
  ansible.builtin.assert:
    that:
      - warren_survivor | length > 0 or warren_is_pair and warren_dead not in warren_site
      - inventory_hostname != warren_dead or warren_there.runs != 'yes' or warren_there.data_of == warren_id | string
    fail_msg: >-
      Cannot remove {{ warren_dead }}. Either it is still running (stop it first), or no other node is running
      (see docs/operate/recovery.md).
    quiet: true

- name: Remove the failed node from the cluster
  ansible.builtin.command:
    argv: "{{ warren_run + ['forget', warren_dead] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  when: inventory_hostname == warren_survivor

- name: Move the failed node's data aside
  ansible.builtin.command:
    argv: "{{ warren_run + ['put_aside', warren_id | string] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  when: inventory_hostname == warren_dead
