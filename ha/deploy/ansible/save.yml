---
# ansible-playbook -i servers.ini -e warren_copy=FOLDER ha/deploy/ansible/save.yml [--check]
- name: Back up all servers (stops the cluster during the backup)
  hosts: ~warren(_standby)?$
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    warren_verb: save
  tasks:
    - name: Back up the data directory
      ansible.builtin.include_role:
        name: warren
        tasks_from: copy
