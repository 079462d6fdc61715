---
# ansible-playbook -i servers.ini ha/deploy/ansible/upgrade.yml [--check]
- name: Upgrade Warren, one server at a time
  hosts: warren
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    warren_one_by_one: true
  tasks:
    - name: Upgrade the server
      ansible.builtin.include_role:
        name: warren
        tasks_from: upgrade
