/**
 * Replays the recording of one Envoy, to find the resources that it has and the connections that it would close.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { decode } from '../xds-diff/report.ts'
import type { Recording, ResourceKey, SentResource } from '../xds-diff/scenario.ts'
import { omit, read, text } from '../xds-diff/wire.ts'

/** Field numbers in Envoy's API. */
const LISTENER = { filterChains: 3, defaultFilterChain: 25, filterChainMatcher: 32 }
const FILTER_CHAIN_NAME = 7

const HEALTH_CHECK_ROUTES = 'RouteConfiguration open_connections'

/** What Envoy compares when it gets an update of a resource. */
export interface Fingerprint {
  readonly version: string
  /** The digest of a lane's cluster, or of the fields of a listener that Envoy cannot update in place. */
  readonly fields?: string
  /** The name and digest of each filter chain. */
  readonly chains?: readonly string[]
}

export const digest = (data: Uint8Array): string => hash('sha256', data).slice(0, 12)
export const isLane = (key: ResourceKey): boolean => key.startsWith('Cluster lane:')

function fingerprintOf(key: ResourceKey, { version, bytes }: SentResource): Fingerprint {
  if (isLane(key)) return { version, fields: digest(bytes) }
  if (!key.startsWith('Listener ')) return { version }
  const chains = [...read(bytes, LISTENER.filterChains), ...read(bytes, LISTENER.defaultFilterChain)]
  return {
    version,
    fields: digest(omit(bytes, Object.values(LISTENER))),
    chains: chains.map((chain) => `${text(chain, FILTER_CHAIN_NAME) || 'unnamed'} ${digest(chain)}`),
  }
}

interface HealthCheckRoutes {
  readonly virtual_hosts: readonly {
    readonly routes: readonly {
      readonly match: { readonly path?: string }
      readonly direct_response: { readonly status: number }
    }[]
  }[]
}

export class EnvoyState {
  /** The current resources, without those that Envoy had before the recording. */
  readonly resources = new Map<ResourceKey, SentResource>()
  readonly fingerprints: Map<ResourceKey, Fingerprint>

  constructor(fingerprints: Readonly<Record<ResourceKey, Fingerprint>> = {}) {
    this.fingerprints = new Map(Object.entries(fingerprints))
  }

  /**
   * Applies the responses of one step, and returns their effects on open connections.
   *
   * @throws if the server rejected a write of the step, or failed to render a resource
   */
  replay(recording: Recording, step: number): string[] {
    const effects = [...recording].flatMap(([label, output]) => {
      const [, at, subject = ''] = /^step (\d+).*?: (.*?)(?: #\d+)?$/.exec(label) ?? []
      if (Number(at) !== step) return []
      if (typeof output !== 'string') return this.#update(subject, output)
      const [kind, type] = subject.split(' ')
      if (kind === 'write') assert.equal(output, '"accepted"')
      if (kind === 'problems') assert.equal(output, '[]')
      const removed: readonly string[] = kind === 'response' ? JSON.parse(output).removed : []
      return removed.flatMap((name) => this.#update(`${type} ${name}`, undefined))
    })
    return [...new Set(effects)].sort()
  }

  #update(key: ResourceKey, resource: SentResource | undefined): string[] {
    const [before, after] = [this.fingerprints.get(key), resource && fingerprintOf(key, resource)]
    if (resource && after) {
      this.resources.set(key, resource)
      this.fingerprints.set(key, after)
    } else {
      this.resources.delete(key)
      this.fingerprints.delete(key)
    }
    if (resource && key === HEALTH_CHECK_ROUTES) return this.#failedChecks(resource)
    if (!before) return []
    if (before.fields !== after?.fields) return [`${after ? 'replaces' : 'removes'} ${key}`]
    const drained = before.chains?.filter((chain) => !after?.chains?.includes(chain)) ?? []
    return drained.map((chain) => `drains chain ${chain.split(' ')[0]} of ${key}`)
  }

  /** A failing health check has a route of its own, whose path is a lane's serial number or a service. */
  #failedChecks(table: SentResource): string[] {
    const routes = (decode(table) as HealthCheckRoutes).virtual_hosts.flatMap((host) => host.routes)
    return routes.flatMap(({ match: { path }, direct_response }) => {
      if (path === undefined || direct_response.status === 200) return []
      const lane = [...this.fingerprints.keys()].find((key) => key.startsWith(`Cluster lane:${path.slice(1)}:`))
      return `closes ${lane ?? `all connections with health check ${path}`}`
    })
  }
}
