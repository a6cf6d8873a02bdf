# Writes, reads, lists and deletes secrets, as a job that logs in with its JWT.
- hosts: localhost
  connection: local
  gather_facts: false
  module_defaults:
    group/community.hashi_vault.vault:
      auth_method: jwt
      role_id: shop
      jwt: "{{ lookup('file', lookup('env', 'JWT_FILE')) }}"
  tasks:
    - community.hashi_vault.vault_kv2_write: {path: ansible/db, data: {port: 5432}, cas: 0}
    - community.hashi_vault.vault_kv2_write: {path: ansible/db, data: {port: 5432}, read_before_write: true}
      register: again
    - community.hashi_vault.vault_kv2_get: {path: ansible/db}
      register: read
    - community.hashi_vault.vault_list: {path: secret/metadata/ansible}
      register: listed
    - community.hashi_vault.vault_kv2_delete: {path: ansible/db}
    - ansible.builtin.assert:
        that:
          - not again.changed
          - read.secret.port == 5432
          - listed.data.data['keys'] == ['db']
