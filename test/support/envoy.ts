/**
 * Runs a real Envoy that gets its configuration from a test server over xDS.
 */

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HttpClient } from '#client'
import { AccessLogsConfig } from '#codec'
import { findFreePorts } from '#local'
import { buildBootstrap, linuxVersion } from '#xds'
import type { Datacenter } from './datacenter.ts'
import { eventually } from './eventually.ts'
import type { Program, Programs } from './programs.ts'

/** Path of the Envoy binary, as provided by the test runner. */
export const ENVOY = process.env.HANSE_ENVOY ?? 'envoy'
/** Binary of the oldest supported Envoy version. */
export const OLD_ENVOY = process.env.HANSE_ENVOY_OLD ?? ENVOY

/** A running Envoy and a client for its admin API. */
export interface Envoy {
  readonly program: Program
  readonly admin: HttpClient
}

/**
 * Dummy credentials, so that an Envoy that calls AWS Lambda never queries the instance metadata service or any other
 * credential provider.
 */
const CREDENTIALS = { AWS_EC2_METADATA_DISABLED: 'true', AWS_ACCESS_KEY_ID: 'nobody', AWS_SECRET_ACCESS_KEY: 'none' }

const HTTP2 = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'

/** The registered proxy that an Envoy runs as. */
interface Registered {
  readonly id: string
  /** The node that the proxy is registered on. Defaults to the server's node. */
  readonly node?: string
  readonly token?: string
  /** The CA of the xDS port, if that port uses TLS. Requires `reports`. */
  readonly xdsCaPem?: string
  /** Loopback port of a DNS server to use instead of the system resolvers. */
  readonly dnsPort?: number
  /** Whether Envoy gets the product's bootstrap, which reports traffic; `on-request` only when `/stats` is read. */
  readonly reports?: boolean | 'on-request'
  /** Omits what 0.3.0 added to the bootstrap, like an Envoy that has been running since before that upgrade. */
  readonly earlierBootstrap?: boolean
}

/** Builds the Envoy bootstrap: the node identity and the xDS server. */
function bootstrap({ id, node, token = '', dnsPort }: Registered, xdsPort: number, adminPort: number): object {
  const at = (port: number) => ({ address: { socket_address: { address: '127.0.0.1', port_value: port } } })
  const ads = { ads: {}, resource_api_version: 'V3', initial_fetch_timeout: '0s' }
  const server = {
    name: 'local_agent',
    type: 'STATIC',
    connect_timeout: '1s',
    typed_extension_protocol_options: {
      [HTTP2]: { '@type': `type.googleapis.com/${HTTP2}`, explicit_http_config: { http2_protocol_options: {} } },
    },
    load_assignment: { cluster_name: 'local_agent', endpoints: [{ lb_endpoints: [{ endpoint: at(xdsPort) }] }] },
  }
  return {
    admin: at(adminPort),
    node: { id, cluster: id, metadata: node === undefined ? {} : { node_name: node } },
    // Same as `hanse connect envoy`. Without this, the oldest Envoy versions accept only short regular expressions.
    layered_runtime: {
      layers: [{ name: 'base', static_layer: { 're2.max_program_size.error_level': 1_048_576 } }],
    },
    static_resources: { clusters: [server] },
    ...(dnsPort === undefined ? {} : { typed_dns_resolver_config: resolver(at(dnsPort).address) }),
    dynamic_resources: {
      lds_config: ads,
      cds_config: ads,
      ads_config: {
        api_type: 'DELTA_GRPC',
        transport_api_version: 'V3',
        grpc_services: {
          initial_metadata: [{ key: 'x-consul-token', value: token }],
          envoy_grpc: { cluster_name: 'local_agent' },
        },
      },
    },
  }
}

/** The bootstrap of `hanse connect envoy`, with faster reports and a runtime that the admin API can change. */
function reportingBootstrap(proxy: Registered, datacenter: string, xds: number, admin: number) {
  const { id, node, token = '', reports, xdsCaPem } = proxy
  const built = buildBootstrap({
    linux: linuxVersion(),
    ...{ proxyId: id, service: id, datacenter, ...(node === undefined ? {} : { node }) },
    server: {
      at: { host: '127.0.0.1', port: xds },
      token,
      ...(xdsCaPem && { tls: { roots: xdsCaPem, names: ['localhost'] } }),
    },
    admin: { host: '127.0.0.1', port: admin },
    config: { envoy_stats_flush_interval: '0.5s', envoy_traffic_reports: !proxy.earlierBootstrap },
    ...{
      prometheus: { path: '/metrics' },
      omitDeprecatedTags: true,
      accessLogs: AccessLogsConfig.of(),
      environment: {},
    },
  })
  const layers = [...(built.layered_runtime?.layers ?? []), { name: 'admin', admin_layer: {} }]
  const flush = reports === 'on-request' ? { stats_flush_interval: undefined, stats_flush_on_admin: true } : {}
  const earlier = { node: { ...built.node, metadata: { node_name: node } }, bootstrap_extensions: undefined }
  return { ...built, ...flush, ...(proxy.earlierBootstrap && earlier), layered_runtime: { layers } }
}

const RESOLVER = 'envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig'

const resolver = (address: object) => ({
  name: 'envoy.network.dns_resolver.cares',
  typed_config: {
    '@type': `type.googleapis.com/${RESOLVER}`,
    resolvers: [address],
    dns_resolver_options: { no_default_search_domain: true },
  },
})

/** Starts an Envoy for a proxy that is registered in a datacenter with a gRPC port, and waits until it is ready. */
export async function startEnvoy(
  programs: Programs,
  {
    folder,
    datacenter,
    binary = ENVOY,
    flags = [],
    env = {},
    ...proxy
  }: Registered & {
    readonly folder: string
    readonly datacenter: { readonly name: string; readonly ports: Pick<Datacenter['ports'], 'grpc'> }
    readonly binary?: string
    readonly flags?: readonly string[]
    readonly env?: Readonly<Record<string, string>>
  },
): Promise<Envoy> {
  const { id } = proxy
  const [port = 0] = await findFreePorts(1)
  const directory = join(folder, `envoy-${datacenter.name}-${id}`)
  mkdirSync(directory, { recursive: true })
  const config = join(directory, 'bootstrap.json')
  const xds = datacenter.ports.grpc ?? 0
  const content =
    proxy.reports || proxy.earlierBootstrap
      ? reportingBootstrap(proxy, datacenter.name, xds, port)
      : bootstrap(proxy, xds, port)
  writeFileSync(config, JSON.stringify(content), { mode: 0o600 })
  const args = ['-c', config, '--concurrency', '1', '--use-dynamic-base-id', '--log-level', 'warning']
  const program = programs.start(`Envoy of ${id} in ${datacenter.name}`, [binary, ...args, ...flags], {
    env: { ...CREDENTIALS, ...env },
  })
  const admin = new HttpClient({ address: `127.0.0.1:${port}` })
  await eventually(`Envoy of ${id} in ${datacenter.name} is ready`, async () => {
    if (!program.running) throw new Error(`Envoy exited:\n${program.output.slice(-2_000)}`)
    const { status } = await admin.request('GET', '/ready')
    if (status !== 200) throw new Error(`/ready returned ${status}:\n${program.output.slice(-2_000)}`)
  })
  return { program, admin }
}
