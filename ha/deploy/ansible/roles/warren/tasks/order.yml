---
# The standby must understand what the primary sends, so it is upgraded first. The groups only say which role a site began with.
- name: Inspect the servers
  ansible.builtin.import_tasks: look.yml

- name: Check that both sites of a pair are running
  ansible.builtin.assert:
    that: "'yes' in warren_site | map('extract', hostvars, ['warren_there', 'runs']) | select('string')"
    fail_msg: No node of this server's site is running. Run up.yml to install and start the cluster.
    quiet: true
  when: warren_is_pair

- name: Store whether this server belongs to the standby
  ansible.builtin.set_fact:
    warren_goes_first: "{{ warren_is_pair and inventory_hostname not in warren_leading_site }}"
