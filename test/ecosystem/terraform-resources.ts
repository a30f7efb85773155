/**
 * The resources and data sources of Terraform's Consul provider that opentofu.test.ts applies, in Terraform's JSON syntax.
 */
import { generateKeyPairSync } from 'node:crypto'

type Body = Readonly<Record<string, unknown>>

/** A resource's minimal form, and the arguments that its full form adds or replaces. */
type Forms = readonly [minimal: Body, full?: Body]

/** Interpolates an expression. */
export const ref = (expression: string) => `\${${expression}}`

const meta = { team: 'shop' }
const headers = { add: { 'x-a': '1' }, set: { 'x-b': '2' }, remove: ['x-c'] }
const publicKey = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey
const jwt = { JWTValidationPubKeys: [publicKey.export({ type: 'spki', format: 'pem' })] }
const identities = {
  service_identities: [{ service_name: 'web', datacenters: ['dc1'] }],
  node_identities: [{ node_name: 'outside', datacenter: 'dc1' }],
  templated_policies: [
    { template_name: 'builtin/service', template_variables: { name: 'api' }, datacenters: ['dc1'] },
    { template_name: 'builtin/dns' },
  ],
}
const policy = ref('consul_acl_policy.a.name')

const ACL: Record<string, Forms> = {
  'consul_acl_policy.a': [
    { name: 'shop', rules: 'key_prefix "shop/" {\n  policy = "read"\n}\n' },
    { description: 'Shop', datacenters: ['dc1'], rules: '{"key_prefix": {"shop/": {"policy": "write"}}}' },
  ],
  'consul_acl_role.a': [
    { name: 'shop' },
    { description: 'Shop', policies: [ref('consul_acl_policy.a.id')], ...identities },
  ],
  'consul_acl_token.a': [
    {},
    { description: 'Shop', policies: [policy], roles: [ref('consul_acl_role.a.name')], ...identities },
  ],
  'consul_acl_token.expiring': [
    { local: true, accessor_id: '7f1c2a9e-3b4d-4e5f-8a6b-0c1d2e3f4a5b' },
    { expiration_time: new Date(Date.now() + 3_600_000).toISOString().replace(/\.\d+/, '') },
  ],
  'consul_acl_role.attached': [{ name: 'attached', lifecycle: { ignore_changes: ['policies'] } }],
  'consul_acl_token.attached': [{ lifecycle: { ignore_changes: ['policies', 'roles'] } }],
  'consul_acl_role_policy_attachment.a': [{ role_id: ref('consul_acl_role.attached.id'), policy }],
  'consul_acl_token_policy_attachment.a': [{ token_id: ref('consul_acl_token.attached.id'), policy }],
  // Each attachment reads and rewrites the whole token, so two must not run at once.
  'consul_acl_token_role_attachment.a': [
    { token_id: ref('consul_acl_token_policy_attachment.a.token_id'), role: ref('consul_acl_role.a.name') },
  ],
  'consul_acl_auth_method.a': [
    { name: 'ci', type: 'jwt', config_json: JSON.stringify(jwt) },
    {
      display_name: 'CI',
      description: 'Builds',
      max_token_ttl: '5m',
      token_locality: 'global',
      // The provider compares the text, with the keys in order, as `jsonencode()` writes them.
      config_json: JSON.stringify({
        BoundAudiences: ['mesh'],
        BoundIssuer: 'ci',
        ClaimMappings: { sub: 'name' },
        JWTSupportedAlgs: ['ES256'],
        ...jwt,
        ListClaimMappings: { groups: 'groups' },
      }),
    },
  ],
  'consul_acl_binding_rule.a': [
    { auth_method: ref('consul_acl_auth_method.a.name'), bind_type: 'service', bind_name: 'web' },
    {
      description: 'Builds',
      selector: 'value.name == "web"',
      bind_type: 'templated-policy',
      bind_name: 'builtin/service',
      bind_vars: { name: 'web' },
    },
  ],
}

const CATALOG: Record<string, Forms> = {
  'consul_node.a': [
    { name: 'outside', address: '192.0.2.1' },
    { datacenter: 'dc1', meta },
  ],
  'consul_service.a': [
    { name: 'billing', node: ref('consul_node.a.name') },
    {
      address: 'billing.example.com',
      port: 443,
      tags: ['v2', 'eu'],
      meta,
      enable_tag_override: true,
      weights: { passing: 10, warning: 2 },
      check: [
        {
          check_id: 'billing-http',
          name: 'HTTP',
          notes: 'Probed elsewhere',
          status: 'passing',
          http: 'https://billing.example.com/health',
          method: 'HEAD',
          header: [{ name: 'X-Probe', value: ['a', 'b'] }],
          tls_skip_verify: true,
          interval: '5s',
          timeout: '1s',
          deregister_critical_service_after: '1m30s',
        },
        { check_id: 'billing-tcp', name: 'TCP', tcp: 'billing.example.com:443', interval: '5s', timeout: '1s' },
      ],
    },
  ],
  'consul_catalog_entry.a': [
    { node: 'legacy', address: '192.0.2.2' },
    { service: [{ id: 'ledger-1', name: 'ledger', address: '192.0.2.3', port: 80, tags: ['v1'] }] },
  ],
  'consul_agent_service.a': [{ name: 'cache' }, { address: '192.0.2.4', port: 6379, tags: ['v1'] }],
  'consul_prepared_query.a': [
    { name: 'billing', service: 'billing' },
    {
      only_passing: true,
      connect: true,
      near: '_agent',
      tags: ['v2', '!old'],
      ignore_check_ids: ['billing-tcp'],
      node_meta: meta,
      service_meta: meta,
      dns: { ttl: '30s' },
      failover: { nearest_n: 2, datacenters: ['dc2'] },
    },
  ],
  'consul_prepared_query.template': [
    { name: 'near-', service: `$${ref('match(1)')}`, template: { type: 'name_prefix_match', regexp: '^near-(.*)$' } },
    {
      template: { type: 'name_prefix_match', regexp: '^near-(.+)$', remove_empty_tags: true },
      failover: { targets: [{ datacenter: 'dc2' }] },
    },
  ],
}

const KEYS: Record<string, Forms> = {
  'consul_keys.a': [
    { key: [{ path: 'shop/a', value: '1', delete: true }] },
    {
      key: [
        { path: 'shop/a', value: 'zwölf', flags: 42, delete: true },
        { path: 'shop/b c', value: '2', delete: true },
      ],
    },
  ],
  'consul_key_prefix.a': [
    { path_prefix: 'shop/settings/', subkeys: { a: '1' } },
    { subkeys: { a: '2', 'b/c': '3', empty: '' }, subkey: [{ path: 'flagged', value: '4', flags: 7 }] },
  ],
}

const OPERATOR: Record<string, Forms> = {
  'consul_autopilot_config.a': [
    {},
    {
      cleanup_dead_servers: false,
      last_contact_threshold: '1s',
      max_trailing_logs: 500,
      server_stabilization_time: '5s',
    },
  ],
  'consul_certificate_authority.a': [
    { connect_provider: 'consul', config_json: JSON.stringify({ LeafCertTTL: '72h' }) },
    { config_json: JSON.stringify({ IntermediateCertTTL: '8760h', LeafCertTTL: '24h', RotationPeriod: '2160h' }) },
  ],
}

const upstream = {
  protocol: 'http',
  connect_timeout_ms: 2000,
  balance_outbound_connections: 'exact_balance',
  mesh_gateway: { mode: 'local' },
  limits: { max_connections: 10, max_pending_requests: 20, max_concurrent_requests: 30 },
  passive_health_check: {
    interval: '10s',
    max_failures: 3,
    enforcing_consecutive_5xx: 90,
    max_ejection_percent: 50,
    base_ejection_time: '30s',
  },
}
/** The provider reads these blocks back even if they are empty, as Consul returns them. */
const emptyBlocks = {
  expose: { checks: false },
  mesh_gateway: { mode: '' },
  transparent_proxy: { outbound_listener_port: 0, dialed_directly: false },
}
/** The provider cannot parse an omitted timeout. */
const timeouts = { connect_timeout: '5s', request_timeout: '15s' }
const web = ref('consul_config_entry_service_defaults.a.name')

/** The provider loses some fields of routes and permissions here. `JSON_ENTRIES` shows that Hanse keeps them. */
const TYPED_ENTRIES: Record<string, Forms> = {
  'consul_config_entry_service_defaults.a': [{ name: 'web', protocol: 'http', ...emptyBlocks }, { meta }],
  // The provider replaces this entry in an update, so no router may depend on it.
  'consul_config_entry_service_defaults.replaced': [
    { name: 'shop', protocol: 'http', ...emptyBlocks },
    {
      meta,
      mode: 'transparent',
      mutual_tls_mode: 'strict',
      balance_inbound_connections: 'exact_balance',
      max_inbound_connections: 100,
      local_connect_timeout_ms: 1000,
      local_request_timeout_ms: 2000,
      mesh_gateway: { mode: 'local' },
      transparent_proxy: { outbound_listener_port: 15001, dialed_directly: true },
      expose: {
        checks: true,
        paths: [{ path: '/metrics', local_path_port: 9090, listener_port: 21500, protocol: 'http' }],
      },
      envoy_extensions: [
        {
          name: 'builtin/lua',
          required: true,
          arguments: { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'return' },
        },
      ],
      upstream_config: { defaults: upstream, overrides: [{ name: 'api', ...upstream }] },
    },
  ],
  'consul_config_entry_service_defaults.destination': [
    { name: 'saas', protocol: 'tcp', ...emptyBlocks },
    { destination: { addresses: ['saas.example.com'], port: 443 } },
  ],
  'consul_config_entry_service_resolver.a': [
    { name: web, ...timeouts },
    {
      meta,
      connect_timeout: '15s',
      request_timeout: '1m0s',
      default_subset: 'v1',
      subsets: [
        { name: 'v1', filter: 'Service.Meta.version == v1', only_passing: true },
        { name: 'v2', filter: 'Service.Meta.version == v2', only_passing: false },
      ],
      failover: [
        { subset_name: 'v1', datacenters: ['dc2'] },
        { subset_name: 'v2', targets: [{ datacenter: 'dc2' }] },
      ],
      load_balancer: {
        policy: 'ring_hash',
        ring_hash_config: { minimum_ring_size: 1024, maximum_ring_size: 4096 },
        hash_policies: [{ field: 'header', field_value: 'x-user', terminal: true }, { source_ip: true }],
      },
    },
  ],
  'consul_config_entry_service_resolver.redirect': [
    { name: 'old', ...timeouts, redirect: { service: 'billing' } },
    { redirect: { service: 'billing', datacenter: 'dc2' } },
  ],
  'consul_config_entry_service_splitter.a': [
    { name: ref('consul_config_entry_service_resolver.a.name'), splits: [{ service: 'web', weight: 100 }] },
    {
      meta,
      splits: [
        { service: 'web', weight: 87.5, request_headers: headers, response_headers: headers },
        { service: ref('consul_config_entry.defaults.name'), weight: 12.5 },
      ],
    },
  ],
  'consul_config_entry_service_router.a': [
    { name: web, routes: [{ match: { http: { path_prefix: '/a' } }, destination: { service: 'web' } }] },
    {
      meta,
      routes: [
        {
          match: {
            http: {
              path_prefix: '/a',
              methods: ['GET'],
              header: [{ name: 'x-a', exact: '1', invert: true }],
              query_param: [{ name: 'q', present: true }],
            },
          },
          destination: {
            service: 'web',
            prefix_rewrite: '/',
            request_timeout: '10s',
            idle_timeout: '1m0s',
            num_retries: 2,
            retry_on: ['reset'],
            retry_on_connect_failure: true,
            retry_on_status_codes: [503],
            request_headers: { add: headers.add, remove: headers.remove },
          },
        },
      ],
    },
  ],
  'consul_config_entry_service_intentions.a': [
    { name: web, sources: [{ name: 'shop', action: 'allow', precedence: 9 }] },
    {
      meta,
      jwt: {
        providers: [
          { name: ref('consul_config_entry.provider.name'), verify_claims: [{ path: ['role'], value: 'admin' }] },
        ],
      },
      sources: [
        {
          name: 'shop',
          description: 'Shop',
          type: 'consul',
          precedence: 9,
          permissions: [{ action: 'allow', http: { methods: ['GET'] } }],
        },
        { name: '*', action: 'deny', type: 'consul', precedence: 8 },
      ],
    },
  ],
  'consul_intention.a': [
    { source_name: 'shop', destination_name: 'billing', action: 'allow' },
    { action: 'deny', description: 'Shop', meta },
  ],
}

/** The forms of a `consul_config_entry`. */
const entry = (kind: string, name: string, minimal: Body, full: Body): Forms => [
  { kind, name, config_json: JSON.stringify(minimal) },
  { config_json: JSON.stringify({ ...minimal, ...full, Meta: meta }) },
]
const api = ref('consul_config_entry.defaults.name')
const modifiers = { Add: headers.add, Set: headers.set, Remove: headers.remove }
const gateway = { Kind: 'api-gateway', Name: ref('consul_config_entry.gateway.name') }

const JSON_ENTRIES: Record<string, Forms> = {
  'consul_config_entry.proxies': entry(
    'proxy-defaults',
    'global',
    { Config: { local_connect_timeout_ms: 1000 }, TransparentProxy: {}, AccessLogs: {} },
    { MeshGateway: { Mode: 'local' }, AccessLogs: { Enabled: true } },
  ),
  'consul_config_entry.mesh': entry(
    'mesh',
    'mesh',
    { TransparentProxy: { MeshDestinationsOnly: true } },
    { TLS: { Incoming: { TLSMinVersion: 'TLSv1_2' } }, HTTP: { SanitizeXForwardedClientCert: true } },
  ),
  'consul_config_entry.defaults': entry(
    'service-defaults',
    'api',
    { Protocol: 'http', TransparentProxy: {} },
    {
      MaxInboundConnections: 10,
      RateLimits: { InstanceLevel: { RequestsPerSecond: 5 } },
      UpstreamConfig: { Defaults: { Limits: { MaxConnections: 5 } } },
    },
  ),
  'consul_config_entry.resolver': entry(
    'service-resolver',
    api,
    { ConnectTimeout: '5s' },
    {
      Subsets: { v1: { Filter: 'Service.Meta.version == v1' } },
      Failover: { '*': { Datacenters: ['dc2'] } },
      LoadBalancer: { Policy: 'least_request' },
    },
  ),
  'consul_config_entry.splitter': entry(
    'service-splitter',
    api,
    { Splits: [{ Weight: 100 }] },
    { Splits: [{ Weight: 100, RequestHeaders: { Set: { a: 'b' } } }] },
  ),
  'consul_config_entry.router': entry(
    'service-router',
    api,
    { Routes: [{ Match: { HTTP: { PathPrefix: '/a' } } }] },
    {
      Routes: [
        {
          Match: { HTTP: { PathPrefix: '/a' } },
          Destination: { RequestTimeout: '10s', NumRetries: 2, RequestHeaders: modifiers, ResponseHeaders: modifiers },
        },
      ],
    },
  ),
  'consul_config_entry.intentions': entry(
    'service-intentions',
    api,
    { Sources: [{ Name: 'web', Action: 'allow', Precedence: 9, Type: 'consul' }] },
    {
      Sources: [
        {
          Name: 'web',
          Permissions: [
            { Action: 'allow', HTTP: { PathPrefix: '/a', Methods: ['GET'], Header: [{ Name: 'x-a', Exact: '1' }] } },
          ],
          Precedence: 9,
          Type: 'consul',
        },
      ],
    },
  ),
  'consul_config_entry.ingress': entry(
    'ingress-gateway',
    'in',
    { Listeners: [{ Port: 8080, Protocol: 'http', Services: [{ Name: api }] }] },
    {
      TLS: { Enabled: true },
      Defaults: { MaxConnections: 10, MaxPendingRequests: 0, MaxConcurrentRequests: 0 },
      Listeners: [
        { Port: 8080, Protocol: 'http', Services: [{ Name: api, Hosts: ['api.example.com'], MaxConnections: 5 }] },
      ],
    },
  ),
  'consul_config_entry.terminating': entry(
    'terminating-gateway',
    'out',
    { Services: [{ Name: 'billing' }] },
    { Services: [{ Name: 'billing', CAFile: '/ca.pem', SNI: 'billing.example.com' }] },
  ),
  'consul_config_entry.provider': entry(
    'jwt-provider',
    'accounts',
    { JSONWebKeySet: { Remote: { URI: 'https://accounts.example.com/keys' } } },
    {
      Issuer: 'accounts',
      Audiences: ['mesh'],
      ClockSkewSeconds: 10,
      Locations: [{ Header: { Name: 'Authorization', ValuePrefix: 'Bearer ' } }],
    },
  ),
  'consul_config_entry.certificate': entry(
    'file-system-certificate',
    'edge',
    { Certificate: '/edge.pem', PrivateKey: '/edge-key.pem' },
    {},
  ),
  'consul_config_entry.gateway': entry(
    'api-gateway',
    'edge',
    {
      Listeners: [
        { Name: 'http', Port: 8080, Protocol: 'http' },
        { Name: 'tcp', Port: 9000, Protocol: 'tcp' },
      ],
    },
    {},
  ),
  'consul_config_entry.http': entry(
    'http-route',
    'api',
    { Parents: [{ ...gateway, SectionName: 'http' }], Rules: [{ Services: [{ Name: api, Weight: 1 }] }] },
    { Hostnames: ['api.example.com'] },
  ),
  'consul_config_entry.tcp': entry(
    'tcp-route',
    'billing',
    { Parents: [{ ...gateway, SectionName: 'tcp' }], Services: [{ Name: 'billing' }] },
    {},
  ),
}

/** The provider `consul.peer` is another mesh, which accepts the peering. */
const PEERING: Record<string, Forms> = {
  'consul_peering_token.a': [{ provider: 'consul.peer', peer_name: 'front', meta }],
  'consul_peering.a': [{ peer_name: 'shop', peering_token: ref('consul_peering_token.a.peering_token'), meta }],
}

/** The resources, by address. */
export const RESOURCES = { ...ACL, ...CATALOG, ...KEYS, ...OPERATOR, ...PEERING, ...TYPED_ENTRIES, ...JSON_ENTRIES }

const ENTERPRISE = [
  ...['admin_partition', 'license', 'namespace', 'namespace_policy_attachment', 'namespace_role_attachment'],
  ...['network_area', 'network_area_members', 'network_segments'],
]
/** The types that Hanse has no API for. Consul 1.21 has removed the v2 resources. */
export const UNSUPPORTED_TYPES = [...ENTERPRISE, 'config_entry_v2_exported_services'].map((each) => `consul_${each}`)

const token = { accessor_id: ref('consul_acl_token.a.id') }
const billing = { name: 'billing' }

/** Each data source's arguments, and an expression on its result `it` that is true with the full forms. */
export const DATA_SOURCES: Record<string, readonly [Body, string]> = {
  consul_acl_auth_method: [{ name: 'ci' }, 'it.max_token_ttl == "5m0s"'],
  consul_acl_policy: [{ name: 'shop' }, 'it.rules == consul_acl_policy.a.rules'],
  consul_acl_role: [{ name: 'shop' }, 'it.policies[0].name == "shop"'],
  consul_acl_token: [token, 'it.roles[0].name == "shop"'],
  consul_acl_token_secret_id: [token, 'length(nonsensitive(it.secret_id)) == 36'],
  consul_agent_config: [{}, 'it.node_name == "a" && !it.server'],
  consul_agent_self: [{}, 'it.datacenter == "dc1"'],
  consul_autopilot_health: [{}, 'length(it.servers) == 3'],
  consul_catalog_nodes: [{}, 'contains(it.node_names, "outside")'],
  consul_catalog_service: [billing, 'it.service[0].port == "443"'],
  consul_catalog_services: [{}, 'contains(it.names, "ledger")'],
  consul_peering: [{ peer_name: 'shop' }, 'it.state == "ACTIVE" && it.meta.team == "shop"'],
  consul_peerings: [{}, 'it.peers[0].name == "shop"'],
  consul_config_entry: [{ kind: 'service-defaults', name: 'api' }, 'jsondecode(it.config_json).Protocol == "http"'],
  consul_datacenters: [{}, 'it.datacenters[0] == "dc1"'],
  consul_key_prefix: [{ path_prefix: 'shop/settings/' }, 'it.subkeys["b/c"] == "3"'],
  consul_keys: [{ key: [{ name: 'a', path: 'shop/a' }] }, 'it.var.a == "zwölf"'],
  consul_nodes: [{}, 'contains(it.node_names, "legacy")'],
  consul_service: [{ ...billing, tag: 'eu' }, 'it.service[0].meta.team == "shop"'],
  consul_service_health: [{ ...billing, passing: false }, 'length(it.results[0].checks) == 2'],
  consul_services: [{}, 'contains(it.names, "billing")'],
}
