/**
 * `-context`: gives a command its connection to the servers of a Helm release.
 */
import { ACCESS_ROLES, HanseError } from '#base'
import type { ClusterConnection } from '#k8s-commands'
import { httpClientOptionsFromFlags, RELEASE_FLAG } from './api-flags.ts'
import type { Command, CommandContext, Flags } from './command.ts'
import { cliError } from './errors.ts'

const TOKEN_FLAGS = ['token', 'token-file']
const LOGIN_FLAGS = ['access-role', 'use-management-token']
const TLS_FLAGS = ['ca-file', 'ca-path', 'client-cert', 'client-key', 'tls-server-name']

export const releaseNamespaceFromFlags = (flags: Flags): string => flags.string('release-namespace') || 'consul'

const invalid = (message: string) => cliError('ARGUMENTS', { message })
const firstGiven = (flags: Flags, names: readonly string[]) => names.find((name) => flags.has(name))

/** Rejects the flags that would be ignored. @throws ARGUMENTS */
function checkFlags({ name, withContext }: Command, flags: Flags): void {
  const [token, tls] = [firstGiven(flags, TOKEN_FLAGS), firstGiven(flags, TLS_FLAGS)]
  const [one, other] = [token, ...LOGIN_FLAGS].filter((flag) => flag !== undefined && flags.has(flag))
  if (other !== undefined) throw invalid(`-${one} cannot be combined with -${other}`)
  const isDirect = flags.has('http-addr')
  if (isDirect && flags.has('server-pod')) throw invalid('-server-pod cannot be combined with -http-addr')
  if (!isDirect && tls !== undefined) throw invalid(`With -context, -${tls} needs -http-addr`)
  if (withContext === 'needs-pod' && !isDirect && !flags.string('server-pod'))
    throw invalid(`"hanse ${name}" acts on one agent. With -context, name a server with -server-pod`)
  if (withContext === 'needs-token' && token === undefined)
    throw invalid(`With -context, "hanse ${name}" needs -token or -token-file`)
}

/** Adds to a permission error whose rights the command had. */
function withAccessHint(error: unknown, { currentAccess: access, tools }: ClusterConnection): unknown {
  if (!(error instanceof HanseError) || access === 'anonymous') return error
  let cause: unknown = error
  while (cause instanceof HanseError && cause.facts['statusCode'] !== 403) cause = cause.cause
  if (!(cause instanceof HanseError)) return error
  const used =
    access === 'management-token'
      ? `the command used the management token of ${tools.name}`
      : `the command used your ${access} role in ${tools.name}. For what each role may do, and in which datacenters, see docs/reference/access-roles.md`
  const hint = error.hint ? `${error.hint}\nhint: ${used}` : used
  return cliError('CLUSTER_PERMISSION_DENIED', { message: error.message, hint }, error)
}

/**
 * Calls `run` with the connection that the flags select, and closes it afterwards. It connects at the first request.
 * @throws ARGUMENTS, FLAG_VALUE, FILE_UNREADABLE
 */
export async function withCluster(
  command: Command,
  { flags, signal, warn }: CommandContext,
  namespace: string,
  run: (cluster: ClusterConnection) => Promise<number>,
): Promise<number> {
  checkFlags(command, flags)
  const role = flags.has('access-role') ? flags.choice('access-role', ACCESS_ROLES) : undefined
  // The environment describes another agent, which must not get this cluster's token, nor this cluster its token.
  const { address, tls = {}, token } = httpClientOptionsFromFlags({ flags, env: {} })
  const { ClusterTools, withClusterConnection } = await import('#k8s-commands')
  const releaseFlag = Object.keys(command.flags).find((name) => command.flags[name] === RELEASE_FLAG)
  const options = {
    release: flags.string(releaseFlag ?? 'release'),
    pod: flags.string('server-pod') || undefined,
    direct: flags.has('http-addr') ? { address, tls } : undefined,
    // An empty token must not fall back to a login with more rights.
    token: token ?? (flags.has('token') || command.withContext === 'no-login' ? '' : undefined),
    access: flags.bool('use-management-token') ? ('management-token' as const) : role,
    warn,
  }
  const tools = new ClusterTools({ context: flags.string('context') || undefined, namespace, signal })
  return withClusterConnection(tools, options, (cluster) =>
    run(cluster).catch((error: unknown) => Promise.reject(withAccessHint(error, cluster))),
  )
}

/** Runs a command that has the shared API flags. @throws like withCluster(), and what the command throws */
export function runWithClusterFlags(command: Command, context: CommandContext): Promise<number> {
  const { flags } = context
  if (flags.has('context'))
    return withCluster(command, context, releaseNamespaceFromFlags(flags), (cluster) =>
      command.run({ ...context, cluster }),
    )
  const stray = firstGiven(flags, [...LOGIN_FLAGS, 'server-pod'])
  if (stray !== undefined) throw invalid(`-${stray} needs -context`)
  // Earlier releases accept these two without -context.
  for (const [name, spec] of Object.entries(command.flags))
    if (flags.has(name) && (spec === RELEASE_FLAG || name === 'release-namespace'))
      context.warn(`WARNING: -${name} has no effect without -context`)
  return command.run(context)
}
