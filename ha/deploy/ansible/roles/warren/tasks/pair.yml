---
# Makes a new site the standby of the other one, and updates the addresses of a pair. It never changes the roles of a pair.
- name: Inspect the running servers
  ansible.builtin.import_tasks: look.yml

- name: Compare the other site's addresses with the inventory
  ansible.builtin.set_fact:
    warren_knows_other_site: "{{ warren_there.site_peers == warren_other_addresses }}"

- name: Pair the sites
  when: warren_all | map('extract', hostvars) | rejectattr('warren_knows_other_site') | list | length > 0
  block:
    - name: Read the existing secret of the pair
      ansible.builtin.command:
        argv: "{{ warren_run + ['secret', 'standby-secret'] }}"
        stdin: "{{ warren_code }}"
        stdin_add_newline: false
      register: warren_secrets
      changed_when: false
      check_mode: false
      no_log: true

    - name: Select or generate the secret of the pair
      ansible.builtin.set_fact:
        warren_pair_secret: >-
          {{ warren_all | map('extract', hostvars) | map(attribute='warren_secrets.stdout') | select | first
          | default(lookup('password', '/dev/null', length=43, chars=['ascii_letters', 'digits'])) }}
      run_once: true
      no_log: true

    - name: Write the secret of the pair
      ansible.builtin.command:
        argv: "{{ warren_run + ['put', '0600', '/etc/warren/standby-secret'] }}"
        stdin: "{{ warren_code ~ warren_pair_secret ~ '\n' }}"
        stdin_add_newline: false
      register: warren_told
      changed_when: warren_told.stdout is search('(changed|would). ')
      check_mode: false
      no_log: true

    - name: Tell the primary where its standby is
      ansible.builtin.command:
        argv: "{{ warren_run + ['pair', 'enable', warren_other_addresses, warren_other_role] }}"
        stdin: "{{ warren_code }}"
        stdin_add_newline: false
      register: warren_told
      changed_when: warren_told.stdout is search('(changed|would). ')
      check_mode: false
      when: inventory_hostname == warren_servers[0] and inventory_hostname in warren_leading_site

    - name: Tell the standby where its primary is
      ansible.builtin.command:
        argv: "{{ warren_run + ['pair', 'follow', warren_other_addresses] }}"
        stdin: "{{ warren_code }}"
        stdin_add_newline: false
      register: warren_told
      changed_when: warren_told.stdout is search('(changed|would). ')
      check_mode: false
      when: inventory_hostname == warren_servers[0] and inventory_hostname not in warren_leading_site
