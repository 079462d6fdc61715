---
# ansible-playbook -i servers.ini -e warren_dead=SERVER ha/deploy/ansible/replace.yml [--check]
- name: Remove the failed server from the cluster
  hosts: ~warren(_standby)?$
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Remove the failed node
      ansible.builtin.include_role:
        name: warren
        tasks_from: replace

- name: Join the replacement server to the cluster
  ansible.builtin.import_playbook: up.yml
