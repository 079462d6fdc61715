---
# Validates the inventory and reads the state of each server. ha/deploy/servers performs the same checks.
- name: Store the settings that tasks on other servers read
  ansible.builtin.set_fact:
    warren_dry: "{{ ansible_check_mode }}"
    warren_address: "{{ warren_address | default(ansible_host) | default(inventory_hostname) }}"
    warren_is_witness: "{{ warren_witness | bool }}"
    warren_own_mode: "{{ warren_mode | lower }}"

- name: Check the number of servers and their node IDs
  ansible.builtin.assert:
    that:
      - ansible_play_hosts_all | length == warren_all | length or warren_one_by_one | default(false)
      - warren_site | length <= 9
      - warren_all | unique | length == warren_all | length
      - warren_id | int >= 1 and warren_id | int <= 63
      - warren_site | map('extract', hostvars, 'warren_id') | map('int') | unique | length == warren_site | length
    fail_msg: >-
      The group [warren] must have 1 to 9 servers, and [warren_standby] at most 9 others. The play must include all of them (do not
      use --limit). Each server needs a warren_id from 1 to 63 that is unique in its group. This is its node ID, which must never change.
    quiet: true

- name: Read the state of the server
  ansible.builtin.command:
    argv: "{{ warren_run + ['facts'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: false
  check_mode: false

- name: Store the state of the server
  ansible.builtin.set_fact:
    warren_there: "{{ dict(warren_told.stdout_lines | map('split', '=', 1)) }}"
