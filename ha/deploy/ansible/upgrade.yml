---
# ansible-playbook -i servers.ini ha/deploy/ansible/upgrade.yml [--check]
- name: Find out which site is the standby
  hosts: ~warren(_standby)?$
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    warren_one_by_one: true
  tasks:
    - name: Decide the order of the sites
      ansible.builtin.include_role:
        name: warren
        tasks_from: order

- name: Upgrade the standby, if there is one, one server at a time
  hosts: ~warren(_standby)?$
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
      when: warren_goes_first

- name: Upgrade Warren, one server at a time
  hosts: ~warren(_standby)?$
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
      when: not warren_goes_first
