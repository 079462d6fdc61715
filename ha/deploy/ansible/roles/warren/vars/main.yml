---
# on_server.sh runs each step on the server. As in ha/deploy/servers, it is sent on standard input, followed by the step's data.
warren_code: "{{ lookup('file', 'on_server.sh', rstrip=false) }}"
warren_run: >-
  {{ ['bash', '-c', 'eval "$(head -c ' ~ (warren_code | length) ~ ')"', 'on_server.sh']
  + (['--dry-run'] if warren_dry | default(false) else []) + ['--service', warren_service_command] }}

warren_founded: "{{ groups['warren'] | map('extract', hostvars) | selectattr('warren_there.data_of') | map(attribute='inventory_hostname') }}"
warren_peers: "{{ warren_peer_lines | trim }}"
warren_peer_lines: |-
  {% for name in groups['warren'] %}
  cluster.peers.{{ hostvars[name].warren_id }} = {{ hostvars[name].warren_address }}:25672
  {% endfor %}
# Up to two existing members that a new server contacts to join the cluster.
warren_join: >-
  {{ (warren_founded | difference([inventory_hostname]))[:2] | map('extract', hostvars, 'warren_address')
  | map('regex_replace', '$', ':25672') | join(',') }}
warren_is_file: "{{ warren_package is search('[.]deb$') }}"
warren_wanted: "{{ (warren_package | basename | split('_'))[1] if warren_is_file else 'apt' }}"
warren_place: "{{ '/var/cache/apt/archives/' ~ warren_package | basename if warren_is_file else warren_package }}"
warren_unfit: "'|[$][(]|\n"
