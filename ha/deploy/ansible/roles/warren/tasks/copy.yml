---
# `warren_verb` is save or restore. `warren_copy` is the backup directory on each server.
# The nodes are restarted after a failed save, but not after a failed restore, which leaves them with data of different ages.
- name: Inspect the servers
  ansible.builtin.import_tasks: look.yml

- name: Check the backup directory on all servers
  ansible.builtin.command:
    argv: "{{ warren_run + ['has_no_copy' if warren_verb == 'save' else 'has_copy', warren_copy] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: false
  check_mode: false

- name: Stop all nodes
  ansible.builtin.command:
    argv: "{{ warren_run + ['stop'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false

- name: Copy the data
  ansible.builtin.command:
    argv: "{{ warren_run + [warren_verb, warren_copy] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_copied
  changed_when: warren_copied.stdout is search('(changed|would). ')
  failed_when: warren_verb == 'restore' and warren_copied is failed
  check_mode: false

- name: Start all nodes
  ansible.builtin.command:
    argv: "{{ warren_run + ['start'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false

- name: Wait until the nodes are ready
  ansible.builtin.command:
    argv: "{{ warren_run + ['wait_until_ready'] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: false
  check_mode: false

- name: Report a failed backup
  ansible.builtin.fail:
    msg: "{{ warren_copied.stderr | default('the backup failed') }}"
  when: warren_copied.rc | default(1) != 0
