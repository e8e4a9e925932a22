# Sets up a Holdfast cluster on hosts where Holdfast is installed:
#
#     ansible-playbook -i INVENTORY playbook.yml
#
# The inventory has the groups holdfast_nodes, holdfast_mounts and holdfast_gateways. A gateway serves HTTPS under its
# inventory name; run `holdfast gateway add-user NAME` on it for a password.
#
# Tasks that see a join token or a password have no_log. The rescue task shows only their error messages.
- name: Create the cluster
  hosts: holdfast_nodes
  become: true
  gather_facts: false
  any_errors_fatal: true  # An unreachable node may have the cluster, and a second cluster would grant the same locks.
  tasks:
    - name: Look for a node
      ansible.builtin.stat:
        path: /etc/holdfast/tls/renewal.json
      register: node_state

    - name: Choose the node that issues the join tokens
      ansible.builtin.set_fact:
        holdfast_inviter: >-
          {{ groups.holdfast_nodes | map('extract', hostvars) | selectattr('node_state.stat.exists')
             | map(attribute='inventory_hostname') | first | default(groups.holdfast_nodes[0]) }}

    - name: Create the cluster if no node has one
      when: inventory_hostname == holdfast_inviter and not node_state.stat.exists
      block:
        - name: Run holdfast cluster create
          ansible.builtin.command: holdfast cluster create --for 1s --json  # Its own tokens are not needed.
          register: created
          changed_when: created.rc == 0 and (created.stdout | from_json).changed
          no_log: true
      rescue:
        - name: Show the error
          ansible.builtin.fail:
            msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg) }}"

- name: Join the nodes, one at a time
  hosts: holdfast_nodes
  become: true
  gather_facts: false
  serial: 1
  vars: {invitation: [node], directory: tls}
  tasks: &join
    - name: Look for the last file that a join writes
      ansible.builtin.stat:
        path: /etc/holdfast/{{ directory }}/renewal.json
      register: join_state

    - name: Join the cluster
      when: not join_state.stat.exists
      block:
        - name: Create a join token for this host
          ansible.builtin.command:
            argv: "{{ ['holdfast', 'cluster', 'invite'] + invitation + ['--uses', '1', '--for', '10m', '--json'] }}"
          delegate_to: "{{ hostvars[groups.holdfast_nodes[0]].holdfast_inviter }}"
          register: invited
          changed_when: true
          no_log: true

        - name: Run holdfast cluster join
          ansible.builtin.command:
            cmd: holdfast cluster join - --json
            stdin: "{{ (invited.stdout | from_json).invitations[0].word }}"
          register: joined
          changed_when: joined.rc == 0 and (joined.stdout | from_json).changed
          no_log: true

        - name: Revoke the join token
          ansible.builtin.command: holdfast cluster invite --revoke {{ (invited.stdout | from_json).invitations[0].id }}
          delegate_to: "{{ hostvars[groups.holdfast_nodes[0]].holdfast_inviter }}"
          changed_when: true
      rescue:
        - name: Show the error
          ansible.builtin.fail:
            msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg) }}"

- name: Join the mounts
  hosts: holdfast_mounts
  become: true
  gather_facts: false
  serial: 50  # A node has at most 64 valid join tokens.
  vars: {invitation: [mount], directory: tls-mount}
  tasks: *join

- name: Join the gateways
  hosts: holdfast_gateways
  become: true
  gather_facts: false
  serial: 50
  vars: {invitation: [gateway, "{{ inventory_hostname }}"], directory: tls-gateway}
  tasks: *join
