/**
 * The facts about a pod that the Kubernetes controller stores in a proxy's `Proxy.Config`, as typed values. Pure.
 *
 * Any service can write its own registration, so a value of the wrong type counts as unset.
 */
import type { MsgpackValue } from '#codec'

const IDENTITY_SCOPES = ['pod', 'account', 'service', 'fallback'] as const
/**
 * Where the intentions for a pod's identity apply, apart from denies by name, which apply on every port.
 * - `pod`: on every port, because no Service has the name.
 * - `account`: as `pod`, but other workloads may share the name, so its allows skip a port whose Service has its own.
 * - `service`: on the ports of the Service with that name. Its callers must not gain access to the pod's other Services.
 * - `fallback`: that Service only has metrics, so also for the callers that the other Services' intentions do not match.
 */
export type IdentityScope = (typeof IDENTITY_SCOPES)[number]

/** The most earlier identities that are kept for one pod, oldest first. */
export const MAX_EARLIER_IDENTITIES = 16

/** The facts in one sidecar registration. A pod has a registration for each of its services. */
export interface PodFacts {
  /** Whether the service is the pod's fixed identity. The sidecar then decides calls per port. */
  readonly isFixedIdentity: boolean
  readonly identityScope: IdentityScope
  /** True for every service of a pod with a fixed identity. */
  readonly sharesIntentions: boolean
  /** Whether the service represents a headless Kubernetes Service. */
  readonly isHeadless: boolean
  /** Whether the pod is prepared for a Service that does not select it, and so is no endpoint. */
  readonly isStandby: boolean
  readonly isTerminating: boolean
  /** Whether a gateway may wait for its connections when it terminates. */
  readonly waitsForConnections: boolean
  /** True during a name migration. The sidecar's open connections then outlive the names under which they opened. */
  readonly isMigrating: boolean
  /**
   * Whether a transparent proxy's calls to its own service bypass the mesh. It is set for pods that have a flat name and
   * excluded inbound ports, because replicas call each other on those ports in plaintext.
   */
  readonly bypassesOwnService: boolean
  /**
   * Further registrations on the same node. The same Envoy serves their inbound traffic on the same port, each with its
   * own certificate and intentions. Even an empty or invalid list makes the listener shared.
   */
  readonly additionalProxyIds: readonly string[] | undefined
  /** The names under which a running pod has called before a Service changed its identity. */
  readonly earlierIdentities: readonly string[]
  /** The earlier identities whose restrictions still apply to the calls to the pod. */
  readonly earlierDestinations: readonly string[]
  /** The ports that the pod does not redirect to its sidecar. */
  readonly excludedPorts: readonly number[]
  /** The application ports to which keepsHttpVersion() applies. */
  readonly keepHttpVersionPorts: readonly number[]
  /** The application's address if connections to `LocalServiceAddress` are refused. */
  readonly fallbackAddress: string
}

/** A stored format. state/catalog/catalog-declarations.ts also indexes `earlier_identities`. */
const KEYS: Readonly<Record<keyof PodFacts, string>> = {
  isFixedIdentity: 'fixed_identity',
  identityScope: 'identity_scope',
  sharesIntentions: 'shared_intentions',
  isHeadless: 'headless_service',
  isStandby: 'standby',
  isTerminating: 'pod_terminating',
  waitsForConnections: 'gateway_waits',
  isMigrating: 'name_migration',
  bypassesOwnService: 'bypass_own_service',
  additionalProxyIds: 'additional_proxy_ids',
  earlierIdentities: 'earlier_identities',
  earlierDestinations: 'earlier_destinations',
  excludedPorts: 'excluded_inbound_ports',
  keepHttpVersionPorts: 'keep_http_version_ports',
  fallbackAddress: 'local_fallback_address',
}

type Config = Readonly<Record<string, unknown>>

const NONE: readonly never[] = Object.freeze([])
const isString = (value: unknown) => typeof value === 'string'
const isNumber = (value: unknown) => typeof value === 'number'
const isFact = (name: string): name is keyof PodFacts => Object.hasOwn(KEYS, name)

const listOf = <T>(value: unknown, isItem: (item: unknown) => item is T, limit?: number): readonly T[] =>
  Array.isArray(value) ? value.slice(0, limit).filter(isItem) : NONE

const splitPorts = (value: unknown): readonly number[] =>
  isString(value) ? value.split(',').flatMap((port) => (/^(?:0|[1-9]\d*)$/.test(port) ? Number(port) : [])) : NONE

function parse(config: Config): PodFacts {
  const [additional, fallback] = [config[KEYS.additionalProxyIds], config[KEYS.fallbackAddress]]
  return {
    isFixedIdentity: config[KEYS.isFixedIdentity] === true,
    identityScope: IDENTITY_SCOPES.find((scope) => scope === config[KEYS.identityScope]) ?? 'service',
    sharesIntentions: config[KEYS.sharesIntentions] === true,
    isHeadless: config[KEYS.isHeadless] === true,
    isStandby: config[KEYS.isStandby] === true,
    isTerminating: config[KEYS.isTerminating] === true,
    waitsForConnections: config[KEYS.waitsForConnections] === true,
    isMigrating: config[KEYS.isMigrating] === true,
    bypassesOwnService: config[KEYS.bypassesOwnService] === true,
    additionalProxyIds: additional === undefined ? undefined : [...new Set(listOf(additional, isString))],
    earlierIdentities: listOf(config[KEYS.earlierIdentities], isString, MAX_EARLIER_IDENTITIES),
    earlierDestinations: listOf(config[KEYS.earlierDestinations], isString, MAX_EARLIER_IDENTITIES),
    excludedPorts: splitPorts(config[KEYS.excludedPorts]),
    keepHttpVersionPorts: listOf(config[KEYS.keepHttpVersionPorts], isNumber),
    fallbackAddress: isString(fallback) ? fallback : '',
  }
}

const NO_FACTS = parse({})
/** Not an ObjectIdentityMemo, which allocates on every call: the facts are read for each endpoint of each cluster. */
const parsed = new WeakMap<Config, PodFacts>()

/** Returns the facts in an opaque `Config`. Each object is parsed once. */
export function podFactsIn(config: Config | null | undefined): PodFacts {
  if (!config) return NO_FACTS
  const known = parsed.get(config)
  if (known) return known
  const facts = parse(config)
  parsed.set(config, facts)
  return facts
}

/** Returns the facts in a registration. Unlike a proxy config's `Config`, it includes nothing from proxy-defaults. */
export const podFactsOf = (sidecar: { readonly Proxy: { readonly Config: Config | null } }): PodFacts =>
  podFactsIn(sidecar.Proxy.Config)

/**
 * Returns the `Proxy.Config` entries for some facts, without false flags and empty lists. They keep the order of
 * `facts`, on which the controller's hash of a registration depends.
 */
export function podConfigOf(
  facts: { readonly [Name in keyof PodFacts]?: PodFacts[Name] | undefined },
): Readonly<Record<string, MsgpackValue>> {
  const config: Record<string, MsgpackValue> = {}
  for (const name of Object.keys(facts).filter(isFact)) {
    const value = facts[name]
    const isEmpty = Array.isArray(value) && value.length === 0 && name !== 'additionalProxyIds'
    if (value === undefined || value === false || isEmpty) continue
    config[KEYS[name]] = name === 'excludedPorts' ? String(value) : value
  }
  return config
}
