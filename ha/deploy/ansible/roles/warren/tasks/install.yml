---
- name: Copy the package to the server
  ansible.builtin.copy:
    src: "{{ warren_package }}"
    dest: "{{ warren_place }}"
    mode: "0644"
  when: warren_is_file and warren_there.version != warren_wanted and not warren_dry

- name: Install the package
  ansible.builtin.command:
    argv: "{{ warren_run + ['install', warren_wanted, warren_place] }}"
    stdin: "{{ warren_code }}"
    stdin_add_newline: false
  register: warren_told
  changed_when: warren_told.stdout is search('(changed|would). ')
  check_mode: false
