---
# ansible-playbook -i servers.ini -e warren_copy=FOLDER ha/deploy/ansible/restore.yml [--check]
- name: Restore a backup on all servers
  hosts: ~warren(_standby)?$
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    warren_verb: restore
  tasks:
    - name: Restore the data directory
      ansible.builtin.include_role:
        name: warren
        tasks_from: copy
