---
# Gives the dead server `warren_dead` up; the tasks of main.yml then let the new one join.
- name: Look first
  ansible.builtin.import_tasks: look.yml

- name: See who can speak for the cluster
  ansible.builtin.set_fact:
    warren_survivor: >-
      {{ groups['warren'] | difference([warren_dead]) | map('extract', hostvars) | selectattr('warren_there.runs', 'equalto', 'yes')
      | map(attribute='inventory_hostname') | first | default('') }}

- name: See that the cluster lives and the server does not
  ansible.builtin.assert:
    that:
      - warren_survivor | length > 0
      - inventory_hostname != warren_dead or warren_there.runs != 'yes' or warren_there.data_of == warren_id | string
    fail_msg: No other server runs, so nobody can give {{ warren_dead }} up (docs/operate/recovery.md), or {{ warren_dead }} itself runs
    quiet: true

- name: Give the dead node up
  ansible.builtin.command:
    argv: "{{ warren_run + ['forget', warren_dead] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  when: inventory_hostname == warren_survivor

- name: Move its old data aside
  ansible.builtin.command:
    argv: "{{ warren_run + ['put_aside', warren_id | string] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
  when: inventory_hostname == warren_dead
