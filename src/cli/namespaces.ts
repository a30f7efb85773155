/**
 * Converts Consul's command-line syntax for namespaces (the `-namespace` flag and `<namespace>/<service>` arguments) to
 * Hanse's qualified service names, which have the form `<namespace>_<service>`.
 */
import {
  DEFAULT_NAMESPACE,
  foldCase,
  isNamespaceName,
  joinPeerSource,
  namespaceWildcard,
  parseNamespaceWildcard,
  qualifiedName,
  splitPeerSource,
  splitQualifiedName,
} from '#base'
import { CATALOG_SERVICES_RESOURCE, INTENTIONS_RESOURCE } from '#client'
import type { AgentApi } from './agent-api.ts'
import type { FlagSpecs, Flags } from './command.ts'
import { cliError } from './errors.ts'

export const NAMESPACE_FLAG: FlagSpecs = {
  namespace: {
    kind: 'string',
    value: 'name',
    help: 'Restrict the command to this namespace. Names are then given and listed without their <namespace>_ prefix',
  },
}

/** Returns the value of -namespace in lower case, or undefined if it is not set. @throws ARGUMENTS */
export function parseNamespaceFlag(flags: Flags): string | undefined {
  const namespace = flags.string('namespace')
  if (!namespace) return undefined
  if (isNamespaceName(namespace)) return namespace.toLowerCase()
  throw cliError('ARGUMENTS', {
    message: `Invalid -namespace "${namespace}": a namespace has at most 63 letters, digits and hyphens, and cannot start or end with a hyphen`,
  })
}

/** Returns the qualified form of a name in a namespace. `*` means all services of the namespace. */
export const nameWithNamespace = (namespace: string, name: string): string =>
  name === '*' ? namespaceWildcard(namespace) : qualifiedName(namespace, name)

/**
 * Removes the namespace prefix from a qualified name: `prod_api` becomes `api`. Returns undefined if the name is in a
 * different namespace. If `namespace` is undefined, returns the name unchanged.
 */
export function stripNamespacePrefix(namespace: string | undefined, qualified: string): string | undefined {
  if (namespace === undefined) return qualified
  if (parseNamespaceWildcard(qualified) === namespace) return '*'
  const split = splitQualifiedName(qualified)
  return qualified !== '*' && split.namespace.toLowerCase() === namespace ? split.name : undefined
}

/**
 * Converts `[default/]<namespace>/<service>` to a qualified name; the optional `default/` is Consul's partition.
 * Returns an argument of any other form unchanged.
 */
function toQualifiedName(argument: string): string {
  const { peer, name: ofPeer } = splitPeerSource(argument)
  // Consul puts the namespace `default` before every name.
  if (peer !== '') return joinPeerSource(peer, toQualifiedName(ofPeer.replace(/^default\/(?=[^/]+$)/, '')))
  const [, namespace = '', name = ''] = /^(?:default\/)?([^/]+)\/([^/]+)$/.exec(argument) ?? []
  if (namespace === '*' && name === '*') return '*'
  return isNamespaceName(namespace) ? nameWithNamespace(namespace.toLowerCase(), name) : argument
}

/** Selects the few intentions that can change an argument's meaning: those with a slash or a namespace's wildcard. */
export const AMBIGUOUS_INTENTIONS = ['SourceName', 'DestinationName']
  .flatMap((field) => [`${field} contains "/"`, `${field} contains "_*"`])
  .join(' or ')

/**
 * Converts `<namespace>/<service>` arguments to qualified names, such as `prod_api`. An argument is left unchanged if
 * an existing service or intention uses exactly that name, because service names may contain a slash.
 *
 * @param creates - whether the command creates an intention. If false, `default/*` means `*` for backward
 *   compatibility, unless an existing intention uses the `default` namespace's wildcard.
 * @throws REQUEST_FAILED
 */
export async function resolveServiceArguments(
  agent: AgentApi,
  errorPrefix: string,
  args: readonly string[],
  creates = false,
): Promise<readonly string[]> {
  if (args.every((each) => toQualifiedName(each) === each)) return args
  const [services, intentions] = await Promise.all([
    agent.get(errorPrefix, CATALOG_SERVICES_RESOURCE),
    agent.get(errorPrefix, INTENTIONS_RESOURCE, { filter: AMBIGUOUS_INTENTIONS }),
  ])
  const ends = intentions.flatMap(({ SourceName, DestinationName }) => [SourceName, DestinationName])
  const known = new Set([...Object.keys(services), ...ends].map(foldCase))
  return args.map((argument) => {
    if (known.has(foldCase(argument))) return argument
    const name = toQualifiedName(argument)
    return name === namespaceWildcard(DEFAULT_NAMESPACE) && !creates && !known.has(name) ? '*' : name
  })
}
