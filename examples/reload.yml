# An Ansible playbook that brings vip.hcl, from beside this file, to one host after the other.
# At the first host that fails, it restores the previous file and stops.
#
#   ansible-playbook -i h1,h2,h3 --user=root reload.yml
#   ansible-playbook -i h1,h2,h3 --user=root reload.yml -e flags=-remove=10.77.0.101
- name: Update the configuration of consul-vip
  hosts: all
  gather_facts: false
  serial: 1
  vars:
    file: /etc/consul-vip/vip.hcl
    flags: ""
    # A file with secrets stays closed. A new one is open, because the agent is not root.
    mode: "{{ previous.stat.mode | default('0644') }}"
  tasks:
    - name: Look for a previous file
      ansible.builtin.stat:
        path: "{{ file }}"
      register: previous

    - name: Copy the file
      ansible.builtin.copy:
        src: vip.hcl
        dest: "{{ file }}"
        mode: "{{ mode }}"
        backup: true # the agent ignores the copy, whose name ends with ~
      register: copied

    - name: Apply the file
      block:
        # Also if the file is unchanged, because an earlier run may have been interrupted.
        - name: Reload
          ansible.builtin.command: consul-vip reload {{ flags }}
          register: reloaded
          changed_when: copied is changed

      rescue:
        - name: Restore the previous file
          ansible.builtin.copy:
            src: "{{ copied.backup_file }}"
            remote_src: true
            dest: "{{ file }}"
            mode: "{{ mode }}"
          when: copied.backup_file is defined

        - name: Delete the file, if it is new
          ansible.builtin.file:
            path: "{{ file }}"
            state: absent
          when: not previous.stat.exists

        # The failed command has printed "+ ADDRESS" for each address that the bad file adds.
        - name: Reload the previous file
          ansible.builtin.command: >-
            consul-vip reload -force
            {{ reloaded.stdout_lines | default([]) | select('match', '[+] ') | map('replace', '+ ', '-remove=') | join(' ') }}
          when: copied.backup_file is defined or not previous.stat.exists

        # Ansible goes on with the next host after a rescue that succeeds.
        - name: Stop
          ansible.builtin.fail:
            msg: "{{ reloaded.stderr | default('', true) or reloaded.msg }}"
