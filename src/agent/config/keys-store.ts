/**
 * Configuration keys for the storage engine. This section is specific to Hanse and does not exist in Consul.
 */
import { type ConfigKeyTable, supportedKey, supportedSection } from './spec.ts'

export const STORE_CONFIG_KEYS: ConfigKeyTable = {
  store: supportedSection('Storage of the datacenter’s state', {
    engine: supportedKey(
      'string',
      '`sqlite` (single server) or `etcd` (one or more servers; required for high availability)',
      {
        unset:
          '`etcd` if `store.etcd.endpoints` is set, if `bootstrap_expect` is 2 or more, or if `retry_join` is set without `bootstrap_expect`; otherwise `sqlite`. If the data directory already contains data, the default is the engine that wrote the data',
      },
    ),
    etcd: supportedSection(
      'etcd settings: either for an external cluster that you operate, or for a managed etcd, which runs one member next to each server',
      {
        endpoints: supportedKey(
          'strings',
          'Client URLs of an external etcd. If omitted, each server runs a managed etcd member',
        ),
        prefix: supportedKey('string', 'Key prefix for this datacenter', { unset: '"hanse/<datacenter>/"' }),
        ca_file: supportedKey('string', 'CA certificate of the external etcd (PEM)'),
        cert_file: supportedKey('string', 'Client certificate for the external etcd (PEM)'),
        key_file: supportedKey('string', 'Private key of the client certificate (PEM)'),
        server_name: supportedKey(
          'string',
          'Server name in the external etcd’s certificates, if it differs from the endpoint’s host',
        ),
        binary: supportedKey(
          'string',
          'etcd binary (3.4 or newer) for the managed etcd. A bare name is looked up in `PATH`',
          {
            default: 'etcd',
          },
        ),
        advertise_host: supportedKey(
          'string',
          'IP address or DNS name that this server’s etcd member advertises to the other members',
          {
            unset: 'advertise_addr',
          },
        ),
        client_port: supportedKey('int', 'Client port of the managed etcd member', { default: 2379 }),
        peer_port: supportedKey('int', 'Peer port of the managed etcd member', { default: 2380 }),
      },
    ),
  }),
}
