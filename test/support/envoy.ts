/**
 * Runs a real Envoy with the bootstrap that users get. It receives its configuration from a test server over xDS.
 */

import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HttpClient } from '#client'
import { AccessLogsConfig, ConnectProxyConfig, list, string, struct } from '#codec'
import { findFreePorts } from '#local'
import { ENVOY_MEMORY_LIMIT_VARIABLE } from '#mesh'
import { buildBootstrap, linuxVersion } from '#xds'
import type { Datacenter } from './datacenter.ts'
import { eventually } from './eventually.ts'
import type { Program, Programs } from './programs.ts'

/** Path of the Envoy binary, as provided by the test runner. */
export const ENVOY = process.env.HANSE_ENVOY ?? 'envoy'
/** Binary of the oldest Envoy version that servers serve, which Consul or 0.6.0 may have started. */
export const OLD_ENVOY = process.env.HANSE_ENVOY_OLD ?? ENVOY
/** Binary of the oldest version that `hanse connect envoy` starts. */
export const OLDEST_STARTED_ENVOY = process.env.HANSE_ENVOY_OLDEST_STARTED ?? ENVOY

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

const LOOPBACK = '127.0.0.1'

export interface EnvoyOptions {
  readonly folder: string
  readonly datacenter: {
    readonly name: string
    readonly ports: Pick<Datacenter['ports'], 'grpc'>
    /** Undefined if the xDS server has no HTTP API, and therefore no settings for the bootstrap. */
    readonly client: HttpClient | undefined
  }
  /** The ID of the registered proxy that Envoy runs as. */
  readonly id: string
  /** The node that the proxy is registered on. Defaults to the server's node. */
  readonly node?: string
  readonly token?: string
  /** The CA of the xDS port, if that port uses TLS. */
  readonly xdsCaPem?: string
  /** Loopback port of a DNS server to use instead of the system resolvers. */
  readonly dnsPort?: number
  /** Envoy reports its traffic twice a second, or only when `/stats` is read, instead of every 5 seconds. */
  readonly reports?: 'often' | 'on-request'
  /** Statistics that the test reads, and that are not on the short list. `*` stands for any text. */
  readonly extraStats?: readonly string[]
  /** Omits what Hanse adds to the bootstrap, like an Envoy that has been running since before a takeover. */
  readonly startedByConsul?: boolean
  /** The limit that a pod would pass to the bootstrap. `isPublic` is for ingress and API gateways. */
  readonly memory?: { readonly limitMib: number; readonly isPublic?: boolean }
  readonly binary?: string
  readonly flags?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

const Registration = struct('Registration', { ID: string, Kind: string, Proxy: ConnectProxyConfig })

/** Reads a proxy's `Config` as `hanse connect envoy` does: merged with config entries and the server's defaults. */
export const bootstrapConfigOf = async (client: HttpClient, id: string, node?: string) =>
  (await registrationOf(client, id, node)).Proxy.Config ?? {}

async function registrationOf(client: HttpClient, id: string, node?: string) {
  if (node === undefined) return client.get({ path: `/v1/agent/service/${id}`, kind: Registration })
  const { Services } = await client.get({
    path: `/v1/catalog/node-services/${node}?merge-central-config`,
    kind: struct('NodeServices', { Services: list(Registration) }),
  })
  const found = Services?.find(({ ID }) => ID === id)
  assert.ok(found, `${id} is not registered on ${node}`)
  return found
}

/** Builds the product's bootstrap, with a runtime that the admin API can change. */
async function bootstrapOf(options: EnvoyOptions, adminPort: number): Promise<object> {
  const { datacenter, id, node, token = '', xdsCaPem, dnsPort, reports, extraStats, startedByConsul, memory } = options
  const { client } = datacenter
  const registration = client && !startedByConsul ? await registrationOf(client, id, node) : undefined
  const proxy = registration?.Proxy
  const config = proxy
    ? proxy.Config
    : { envoy_short_stats: false, ...(startedByConsul && { envoy_traffic_reports: false }) }
  const built = buildBootstrap({
    proxyId: id,
    service: id,
    isSidecar: Boolean(proxy?.DestinationServiceName),
    isMeshGateway: registration?.Kind === 'mesh-gateway',
    datacenter: datacenter.name,
    node,
    server: {
      at: { host: LOOPBACK, port: datacenter.ports.grpc ?? 0 },
      token,
      ...(xdsCaPem && { tls: { roots: xdsCaPem, names: ['localhost'] } }),
    },
    admin: { host: LOOPBACK, port: adminPort },
    config: {
      ...config,
      ...(reports === 'often' && { envoy_stats_flush_interval: '0.5s' }),
      ...(extraStats && { envoy_extra_stats: extraStats }),
    },
    prometheus: { path: '/metrics' },
    omitDeprecatedTags: true,
    accessLogs: AccessLogsConfig.of(),
    environment: memory ? { [ENVOY_MEMORY_LIMIT_VARIABLE]: String(memory.limitMib * 2 ** 20) } : {},
    isPublic: memory?.isPublic,
    linux: linuxVersion(),
  })
  return {
    ...built,
    layered_runtime: { layers: [...(built.layered_runtime?.layers ?? []), { name: 'admin', admin_layer: {} }] },
    ...(startedByConsul && { node: { ...built.node, metadata: { node_name: node } }, bootstrap_extensions: [] }),
    ...(reports === 'on-request' && { stats_flush_on_admin: true }),
    ...(dnsPort !== undefined && { typed_dns_resolver_config: resolver(dnsPort) }),
  }
}

const RESOLVER = 'envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig'

const resolver = (port_value: number) => ({
  name: 'envoy.network.dns_resolver.cares',
  typed_config: {
    '@type': `type.googleapis.com/${RESOLVER}`,
    resolvers: [{ socket_address: { address: LOOPBACK, port_value } }],
    dns_resolver_options: { no_default_search_domain: true },
  },
})

/** Starts an Envoy for a proxy that is registered in a datacenter with a gRPC port, and waits until it is ready. */
export async function startEnvoy(programs: Programs, options: EnvoyOptions): Promise<Envoy & { adminAddress: string }> {
  const { folder, datacenter, id, binary = ENVOY, flags = [], env = {} } = options
  const [port = 0] = await findFreePorts(1)
  const directory = join(folder, `envoy-${datacenter.name}-${id}`)
  mkdirSync(directory, { recursive: true })
  const config = join(directory, 'bootstrap.json')
  writeFileSync(config, JSON.stringify(await bootstrapOf(options, port)), { mode: 0o600 })
  const args = ['-c', config, '--concurrency', '1', '--use-dynamic-base-id', '--log-level', 'warning']
  const program = programs.start(`Envoy of ${id} in ${datacenter.name}`, [binary, ...args, ...flags], {
    env: { ...CREDENTIALS, ...env },
  })
  const adminAddress = `${LOOPBACK}:${port}`
  const admin = new HttpClient({ address: adminAddress })
  await eventually(`Envoy of ${id} in ${datacenter.name} is ready`, async () => {
    if (!program.running) throw new Error(`Envoy exited:\n${program.output.slice(-2_000)}`)
    const { status } = await admin.request('GET', '/ready')
    if (status !== 200) throw new Error(`/ready returned ${status}:\n${program.output.slice(-2_000)}`)
  })
  return { program, admin, adminAddress }
}
