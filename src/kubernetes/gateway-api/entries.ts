/**
 * Builds and checks the config entries that the controller writes for Gateways and routes. No I/O.
 */

import { foldCase } from '#base'
import type { ConfigEntry } from '#codec'
import {
  decodeEntryValue,
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  entryHash,
  findIntroducedEnvoyProblem,
  normalizeEntry,
  SOURCE_DATACENTER_META_KEY,
  validateEntry,
} from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'
import { kubernetesError } from '../errors.ts'

/** Meta key that marks entries generated from the Gateway API. */
export const GATEWAY_API_META_KEY = 'hanse/gateway-api'

export interface ConfigEntryBuildContext {
  readonly datacenter: string
  /** The config entries that an operator or another cluster wrote, by `configEntryKey()`. */
  readonly foreignEntries?: ReadonlySet<string>
}

export const configEntryKey = (kind: string, name: string): string => `${kind}/${foldCase(name)}`

const metaOf = ({ datacenter }: ConfigEntryBuildContext) => ({
  [EXTERNAL_SOURCE_META_KEY]: EXTERNAL_SOURCE_KUBERNETES,
  [SOURCE_DATACENTER_META_KEY]: datacenter,
  [GATEWAY_API_META_KEY]: 'true',
})

/**
 * Builds and validates a config entry, with Meta that marks it as this controller's.
 * @throws ENTRY_DECODE, ENTRY_INVALID
 */
export function buildManagedConfigEntry(
  Kind: ConfigEntry['Kind'],
  Name: string,
  fields: object,
  objects: ConfigEntryBuildContext,
  meta: Readonly<Record<string, string>> = {},
): ConfigEntry {
  const made = normalizeEntry(decodeEntryValue({ Kind, Name, ...fields, Meta: { ...metaOf(objects), ...meta } }))
  validateEntry(made)
  return made
}

/**
 * Caches the result of assertEnvoyAccepts() for each Gateway and route, because all routes are translated again on
 * every change and compiling regexes is expensive.
 */
const envoyChecks = new WeakMap<KubeObject, { readonly hash: bigint; readonly problem: string | undefined }>()

/** Throws if an operator or another cluster already wrote a config entry with this name. @throws ENTRY_TAKEN */
export function assertEntryNameAvailable(
  kind: string,
  name: string,
  { foreignEntries }: ConfigEntryBuildContext,
): void {
  const key = configEntryKey(kind, name)
  if (foreignEntries?.has(key)) throw kubernetesError('ENTRY_TAKEN', { entry: key })
}

/**
 * Checks that Envoy would accept the entry of a Gateway or route. All routes on a port form one RouteConfiguration, so
 * one bad route would make Envoy NACK them all.
 *
 * @throws the problem as an Error
 */
export function assertEnvoyAccepts(
  source: KubeObject,
  made: ConfigEntry,
  objects: ConfigEntryBuildContext,
): ConfigEntry {
  const hash = entryHash(made)
  const last = envoyChecks.get(source)
  const problem = last?.hash === hash ? last.problem : findIntroducedEnvoyProblem(made, undefined, objects.datacenter)
  envoyChecks.set(source, { hash, problem })
  if (problem !== undefined) throw new Error(problem)
  return made
}
