/**
 * The ACL rules of each program's token. docs/reference/ecosystem.md lists the same rules.
 */

const read = (resource: string, name = '') => `${resource} "${name}" { policy = "read" }`
const write = (resource: string, name = '') => `${resource} "${name}" { policy = "write" }`

export const TOKEN_RULES = {
  nomad: [
    read('agent_prefix'),
    read('node_prefix'),
    read('key_prefix'),
    write('service_prefix'),
    'acl = "write"',
    'mesh = "write"',
  ],
  vault: [read('agent_prefix'), write('key_prefix', 'vault/'), write('service', 'vault'), write('session_prefix')],
  patroni: [write('key_prefix', 'service/demo/'), write('service', 'demo'), write('session_prefix')],
  traefik: [read('node_prefix'), read('service_prefix'), read('key_prefix', 'traefik'), write('service', 'traefik')],
  opentofu: [
    read('agent_prefix'),
    write('node_prefix'),
    write('key_prefix', 'shop/'),
    write('query_prefix'),
    'service_prefix "" { policy = "write", intentions = "write" }',
    'acl = "write"',
    'operator = "write"',
  ],
  prometheus: [read('agent_prefix'), read('node_prefix'), read('service_prefix')],
}
