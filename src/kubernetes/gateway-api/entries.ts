/**
 * Builds and checks the config entries that the controller writes for Gateways and routes. No I/O.
 */
import { foldCase } from '#base'
import type { ConfigEntry } from '#codec'
import { entryFromValue, entryHash, findIntroducedEnvoyProblem, normalizeEntry, validateEntry } from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'
import { DATACENTER_META, KUBERNETES_SOURCE, SOURCE_META } from '../definitions/custom-resources.ts'
import { kubernetesError } from '../errors.ts'

/** Meta key that marks entries generated from the Gateway API. */
export const GATEWAY_API_META = 'hanse/gateway-api'

export interface EntryContext {
  readonly datacenter: string
  /** The config entries that an operator or another cluster wrote, by `entryKey()`. */
  readonly foreignEntries?: ReadonlySet<string>
}

export const entryKey = (kind: string, name: string): string => `${kind}/${foldCase(name)}`

const metaOf = ({ datacenter }: EntryContext) => ({
  [SOURCE_META]: KUBERNETES_SOURCE,
  [DATACENTER_META]: datacenter,
  [GATEWAY_API_META]: 'true',
})

/**
 * Builds and validates a config entry, with Meta that marks it as this controller's.
 * @throws ENTRY_DECODE, ENTRY_INVALID
 */
export function entry(Kind: ConfigEntry['Kind'], Name: string, fields: object, objects: EntryContext): ConfigEntry {
  const made = normalizeEntry(entryFromValue({ Kind, Name, ...fields, Meta: metaOf(objects) }))
  validateEntry(made)
  return made
}

/**
 * Caches the result of assertEnvoyAccepts() for each Gateway and route, because all routes are translated again on
 * every change and compiling regexes is expensive.
 */
const envoyChecks = new WeakMap<KubeObject, { readonly hash: bigint; readonly problem: string | undefined }>()

/** Throws if an operator or another cluster already wrote a config entry with this name. @throws ENTRY_TAKEN */
export function assertEntryNameAvailable(kind: string, name: string, { foreignEntries }: EntryContext): void {
  const key = entryKey(kind, name)
  if (foreignEntries?.has(key)) throw kubernetesError('ENTRY_TAKEN', { entry: key })
}

/**
 * Checks that Envoy would accept the entry of a Gateway or route. All routes on a port form one RouteConfiguration, so
 * one bad route would make Envoy NACK them all.
 *
 * @throws the problem as an Error
 */
export function assertEnvoyAccepts(source: KubeObject, made: ConfigEntry, objects: EntryContext): ConfigEntry {
  const hash = entryHash(made)
  const last = envoyChecks.get(source)
  const problem = last?.hash === hash ? last.problem : findIntroducedEnvoyProblem(made, undefined, objects.datacenter)
  envoyChecks.set(source, { hash, problem })
  if (problem !== undefined) throw new Error(problem)
  return made
}
