/**
 * Decides which config entries an invited datacenter may write, from the prefixes of `hanse federation grant`. The
 * primary enforces this, and the Kubernetes controller uses it to find the clusters that may manage an entry.
 */
import { foldCase, isWildcardName, parseNamespaceWildcard } from '#base'
import { type ConfigEntry, configEntryName } from '#codec'
import { getEntryKindDefinition } from './kinds.ts'

/**
 * Whether granted prefixes cover a service name, or every service that a wildcard matches. `default_*` is treated like
 * `*`, because service names in the default namespace have no prefix.
 */
export function isNameGranted(prefixes: readonly string[], name: string): boolean {
  const isUnbounded = name === '*' || parseNamespaceWildcard(name) === 'default'
  const start = isUnbounded ? '' : foldCase(isWildcardName(name) ? name.slice(0, -1) : name)
  return prefixes.some((prefix) => start.startsWith(foldCase(prefix)))
}

/** Returns why a member datacenter with these prefixes may not write an entry, or undefined if it may. */
export function findMissingGrant(member: string, prefixes: readonly string[], entry: ConfigEntry): string | undefined {
  const name = configEntryName(entry)
  const denied = `a local token of "${member}" may not change ${entry.Kind} "${name}"`
  const { write, referencedServices } = getEntryKindDefinition(entry.Kind)
  if (write === 'mesh')
    return `${denied}, which affects the whole mesh. Write the entry in the primary datacenter; \`hanse federation grant\` applies only to per-service config entries`
  // Referenced services must be granted too. Otherwise the member datacenter could route this service's traffic to
  // any other service, where the requests would arrive with the original callers' identities.
  const missing = [name, ...(referencedServices?.(entry) ?? [])].find((each) => each && !isNameGranted(prefixes, each))
  if (missing !== undefined)
    return `${denied}: the service "${missing}" has not been granted to "${member}" with \`hanse federation grant\` in the primary datacenter`
  // Two fields affect other services: `Destination` captures traffic to addresses outside the mesh, and
  // `EnvoyExtensions` can patch the proxies of downstream services.
  const isFarReaching = entry.Kind === 'service-defaults' && (entry.Destination || entry.EnvoyExtensions?.length)
  if (!isFarReaching || isNameGranted(prefixes, '*')) return undefined
  return `${denied}: Destination and EnvoyExtensions affect other services, so setting them requires a \`hanse federation grant\` that covers all services`
}
