/**
 * Instance routing: a caller in another datacenter selects one instance behind the mesh gateways by SNI. A caller that
 * dials sidecars directly sends the same SNIs, because Envoy caches TLS sessions by SNI. Pure.
 *
 * An instance SNI is `[<port>.port.]i--<key>[-<subset>].<service SNI>`. The key shares one label with the subset,
 * because sidecars of every release accept any single label in that position. A gateway that has no healthy instance
 * with the key picks another healthy instance of the same subset and port.
 *
 * Source: docs/protocol/federation.md §7.
 */
import { hash } from 'node:crypto'
import type { CheckServiceNode, DiscoveryTarget, NodeService, ServiceAddress } from '#codec'
import { findSniProblem } from './entries/envoy/values.ts'

const KEY_LENGTH = 12
const MAX_LABEL_LENGTH = 63

/** Matches an instance SNI, in RE2 and JavaScript. The groups are the text before the key, the key, and the rest. */
export const INSTANCE_SNI_PATTERN = `^((?:[a-z0-9-]+[.]port[.])?i--)([0-9a-f]{${KEY_LENGTH}})([.-].*)$`
/** Replaces the key in the name that stands for all instance SNIs of a target. No valid SNI contains it. */
export const ANY_INSTANCE = '*'

type Target = Pick<DiscoveryTarget, 'SNI' | 'Service' | 'ServiceSubset' | 'Datacenter'>

const keys = new WeakMap<ServiceAddress, string>()

/** Identifies an instance by the address that its datacenter's gateways dial. */
export function instanceKey(endpoint: ServiceAddress): string {
  const key = keys.get(endpoint) ?? hash('sha256', `${endpoint.Address}:${endpoint.Port}`).slice(0, KEY_LENGTH)
  keys.set(endpoint, key)
  return key
}

/** Returns a target's instance SNI with `ANY_INSTANCE` for the key; undefined for a pod, an external or a long SNI. */
export function instanceSniWildcard({ SNI, Service, ServiceSubset, Datacenter }: Target): string | undefined {
  const subset = ServiceSubset && `${ServiceSubset}.`
  const start = SNI.lastIndexOf(`${subset}${Service}.default.${Datacenter}.internal.`)
  const port = SNI.slice(0, start)
  if (start < 0 || !/^(?:[a-z0-9-]+\.port\.)?$/.test(port)) return undefined
  const label = (key: string) => `i--${key}${ServiceSubset && `-${ServiceSubset}`}`
  const sni = (key: string) => `${port}${label(key)}.${SNI.slice(start + subset.length)}`
  const example = '0'.repeat(KEY_LENGTH)
  const isValid = label(example).length <= MAX_LABEL_LENGTH && findSniProblem(sni(example)) === undefined
  return isValid ? sni(ANY_INSTANCE) : undefined
}

const INSTANCE_SNI = new RegExp(INSTANCE_SNI_PATTERN)

/** Splits a lower-case instance SNI into its key and its target's wildcard. Returns undefined for any other SNI. */
export function parseInstanceSni(sni: string): { readonly key: string; readonly wildcard: string } | undefined {
  const [, before, key, rest] = INSTANCE_SNI.exec(sni) ?? []
  return key === undefined ? undefined : { key, wildcard: `${before}${ANY_INSTANCE}${rest}` }
}

/** Whether an instance accepts instance SNIs. A terminating gateway accepts only its services' exact SNIs. */
export const acceptsInstanceSni = ({ Service }: CheckServiceNode): boolean => Service?.Kind !== 'terminating-gateway'

/**
 * The most instances to which a direct caller sends instance SNIs. With more, Envoy's session cache would evict each
 * ticket before its use, and the SNIs would only make every update of the endpoints four times as large.
 */
const MAX_RESUMED_INSTANCES = 64

/** A terminating gateway, a Connect-native application and an escape-hatch listener may match the exact SNI. */
const isRegularSidecar = ({ Service }: CheckServiceNode): boolean =>
  Service?.Kind === 'connect-proxy' && !Service.Proxy.Config?.['envoy_public_listener_json']

/** Returns the wildcard for a target whose instances are dialed directly; undefined if they get the target's own SNI. */
export const directInstanceSni = (target: Target, instances: readonly CheckServiceNode[]): string | undefined =>
  instances.length > 0 && instances.length <= MAX_RESUMED_INSTANCES && instances.every(isRegularSidecar)
    ? instanceSniWildcard(target)
    : undefined

const META_KEY = 'hanse-instance-routing'
const CONFIRMED = 'confirmed'

/** The service meta with which a mesh gateway's registration declares that the gateway supports instance routing. */
export const INSTANCE_ROUTING_META = { [META_KEY]: '1' } as const

/** Whether a mesh gateway's registration has `INSTANCE_ROUTING_META`. */
export const declaresInstanceRouting = (gateway: NodeService | null): boolean => gateway?.Meta?.[META_KEY] === '1'

/**
 * Returns a gateway as a datacenter publishes it once all its servers support instance routing. The mark is in the
 * service meta, because every primary stores that, and because a leader of an earlier release removes the mark.
 */
export function confirmInstanceRouting(gateway: CheckServiceNode): CheckServiceNode {
  const { Service } = gateway
  if (!Service || !declaresInstanceRouting(Service)) return gateway
  return { ...gateway, Service: { ...Service, Meta: { ...Service.Meta, [META_KEY]: CONFIRMED } } }
}

/**
 * Whether all servers and mesh gateways of a datacenter support instance routing.
 *
 * @param gateways - the gateways in the datacenter's federation state
 */
export const routesToInstances = (gateways: readonly CheckServiceNode[]): boolean =>
  gateways.length > 0 && gateways.every(({ Service }) => Service?.Meta?.[META_KEY] === CONFIRMED)
