/**
 * Consul's ways to name a namespace on the command line, translated to qualified service names: the `-namespace` flag,
 * and `<namespace>/<service>` arguments.
 */
import {
  DEFAULT_NAMESPACE,
  foldCase,
  isNamespaceName,
  namespaceWildcard,
  qualifiedName,
  splitQualifiedName,
  wildcardNamespace,
} from '#base'
import { INTENTIONS, SERVICES } from '#client'
import type { AgentApi } from './agent-api.ts'
import type { FlagSpecs, Flags } from './command.ts'
import { cliError } from './errors.ts'

export const NAMESPACE_FLAG: FlagSpecs = {
  namespace: {
    kind: 'string',
    value: 'name',
    help: 'Namespace: use only names of the form <namespace>_<name>, and omit that prefix',
  },
}

/** Returns the value of -namespace in lower case, or undefined if it is not set. @throws ARGUMENTS */
export function namespaceOf(flags: Flags): string | undefined {
  const namespace = flags.string('namespace')
  if (!namespace) return undefined
  if (isNamespaceName(namespace)) return namespace.toLowerCase()
  throw cliError('ARGUMENTS', {
    message: `Invalid -namespace "${namespace}": a namespace has at most 63 letters, digits and inner hyphens`,
  })
}

/** Returns the qualified form of a name in a namespace. `*` means all services of the namespace. */
export const nameWithNamespace = (namespace: string, name: string): string =>
  name === '*' ? namespaceWildcard(namespace) : qualifiedName(namespace, name)

/** The inverse of `nameWithNamespace()`: undefined if the name is in another namespace. No namespace keeps any name. */
export function nameInNamespace(namespace: string | undefined, qualified: string): string | undefined {
  if (namespace === undefined) return qualified
  if (wildcardNamespace(qualified) === namespace) return '*'
  const split = splitQualifiedName(qualified)
  return qualified !== '*' && split.namespace.toLowerCase() === namespace ? split.name : undefined
}

/** Translates `[default/]<namespace>/<service>`, where `default` is Consul's partition. Keeps any other argument. */
function translated(argument: string): string {
  const [, namespace = '', name = ''] = /^(?:default\/)?([^/]+)\/([^/]+)$/.exec(argument) ?? []
  if (namespace === '*' && name === '*') return '*'
  return isNamespaceName(namespace) ? nameWithNamespace(namespace.toLowerCase(), name) : argument
}

/**
 * Translates the arguments that name services. A service's own name may contain a slash, so an argument stays as it is
 * if a service or an intention already has that name.
 *
 * @param creates - whether the command creates an intention. Other commands have always taken `default/*` for `*`, and
 *   still do unless an intention has the wildcard of the `default` namespace.
 * @throws REQUEST_FAILED
 */
export async function serviceArguments(
  agent: AgentApi,
  doing: string,
  args: readonly string[],
  creates = false,
): Promise<readonly string[]> {
  if (args.every((each) => translated(each) === each)) return args
  const [services, intentions] = await Promise.all([agent.get(doing, SERVICES), agent.get(doing, INTENTIONS)])
  const ends = intentions.flatMap(({ SourceName, DestinationName }) => [SourceName, DestinationName])
  const known = new Set([...Object.keys(services), ...ends].map(foldCase))
  return args.map((argument) => {
    if (known.has(foldCase(argument))) return argument
    const name = translated(argument)
    return name === namespaceWildcard(DEFAULT_NAMESPACE) && !creates && !known.has(name) ? '*' : name
  })
}
