---
# ansible-playbook -i servers.ini ha/deploy/ansible/up.yml [--check]
- name: Install and configure Warren
  hosts: ~warren(_standby)?$
  become: true
  gather_facts: false
  any_errors_fatal: true
  roles:
    - warren

- name: Install and configure HAProxy
  hosts: haproxy
  become: true
  gather_facts: false
  tasks:
    - name: Set up HAProxy
      ansible.builtin.include_role:
        name: warren
        tasks_from: haproxy
