/**
 * Gets a command's ACL token: by logging in with the user's Kubernetes role, or from the Secret with the management token.
 * An operator may delete that Secret or its token, so a login can stand in for it.
 */
import { ACCESS_ROLES, type AccessRole, errorMessageOf, type HanseError, SECOND_MS } from '#base'
import { clientError, type HttpClient, logIn } from '#client'
import { ACCEPTS_LOCAL_LOGIN_META_KEY } from '#codec'
import {
  accessAuthMethod,
  accessServiceAccount,
  type ControllerSettings,
  decodeSecretValue,
  hasExternalServers,
  isInstalledAsSecondary,
  joinsByInvitation,
  kubernetesError,
  managementTokenSecretRef,
  RECOVERY_AUTH_METHOD,
  type Secret,
} from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { isForbidden } from './mesh-pods.ts'

/** Servers without a leader cannot store a token, but can still report their status to the management token. */
const LOGIN_TIMEOUT_MS = 15 * SECOND_MS
/** The shortest lifetime that Kubernetes allows. */
const CREDENTIAL_LIFETIME = '10m'
const GUIDE = 'docs/guides/team-access.md'

/** What a command's token stands for. `anonymous`: the chart does not manage ACLs. */
export type ClusterAccess = AccessRole | 'management-token' | 'anonymous'

export interface ClusterToken {
  readonly token: string
  readonly access: ClusterAccess
}

export interface ClusterLoginOptions {
  /** By default the strongest role that the user has, and otherwise the management token. */
  readonly access?: Exclude<ClusterAccess, 'anonymous'> | undefined
  /** Receives the reason why a user with a role has got the management token instead. */
  readonly warn?: ((line: string) => void) | undefined
}

/** @param denial - an error of the API server, which names the user */
function bindingAdvice(clusterRole: string, denial?: unknown): string {
  // Only a name that needs no quoting in a shell.
  const [, user = 'USER'] = /User "([\w@.:/#+=-]{1,256})"/.exec(errorMessageOf(denial ?? '')) ?? []
  const binding = `${clusterRole}-${user.replace(/\W+/g, '-')}`
  const command = `kubectl create clusterrolebinding ${binding} --clusterrole ${clusterRole} --user=${user}`
  return `ask an administrator of the cluster for a binding, such as "${command}": see ${GUIDE}`
}

/**
 * The error for a user who may not read a release's settings, which every role may. It omits the API server's message,
 * which suggests granting a right that the roles withhold.
 */
export function noRoleError({ name, namespace }: ClusterTools, denial: unknown): HanseError {
  const reason = `you have none of the roles of a release in namespace "${namespace}"`
  const hint = `${bindingAdvice('consul-viewer', denial)}. The role's name starts with the release's global.name. If you have a binding, check its user or group, and the release's namespace`
  return kubernetesError('CLUSTER_ACCESS_DENIED', { cluster: name, reason, hint }, denial)
}

/** Asks the API server, because a denied token request would appear in its audit log. */
async function holdsRole(role: AccessRole, settings: ControllerSettings, tools: ClusterTools): Promise<boolean> {
  const resourceAttributes = {
    namespace: tools.namespace,
    verb: 'create',
    resource: 'serviceaccounts',
    subresource: 'token',
    name: accessServiceAccount(settings, role),
  }
  const review = {
    apiVersion: 'authorization.k8s.io/v1',
    kind: 'SelfSubjectAccessReview',
    spec: { resourceAttributes },
  }
  const path = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews'
  const answer = await tools.kubectl(['create', '--raw', path, '--filename', '-'], { input: JSON.stringify(review) })
  return JSON.parse(answer).status?.allowed === true
}

async function strongestRole(settings: ControllerSettings, tools: ClusterTools): Promise<AccessRole | undefined> {
  const held = await Promise.all(ACCESS_ROLES.map((role) => holdsRole(role, settings, tools)))
  return ACCESS_ROLES.findLast((_, at) => held[at])
}

async function logInAs(role: AccessRole, settings: ControllerSettings, tools: ClusterTools, client: HttpClient) {
  const account = accessServiceAccount(settings, role)
  const credential = await tools.kubectl(['create', 'token', account, '--duration', CREDENTIAL_LIFETIME])
  const login = { method: accessAuthMethod(settings), meta: { role, [ACCEPTS_LOCAL_LOGIN_META_KEY]: 'true' } }
  return { token: await logIn(client, login, credential, { timeoutMs: LOGIN_TIMEOUT_MS }), access: role }
}

/** Gets a local management token as the controller does, which a user who may impersonate it could get anyway. */
async function logInAsController({ name }: ControllerSettings, tools: ClusterTools, client: HttpClient) {
  const credential = await tools.kubectl(['create', 'token', `${name}-controller`, '--duration', CREDENTIAL_LIFETIME])
  const token = await logIn(client, { method: RECOVERY_AUTH_METHOD }, credential, { timeoutMs: LOGIN_TIMEOUT_MS })
  return { token, access: 'administrator' } as const
}

/** Reads the management token. If it is lost, logs in as an administrator if possible, and otherwise reports the loss. */
async function obtainManagementToken(
  settings: ControllerSettings,
  tools: ClusterTools,
  client: HttpClient,
  rejected: readonly string[],
): Promise<ClusterToken> {
  const key = managementTokenSecretRef(settings)
  const token =
    decodeSecretValue(await tools.get<Secret>(['secret', key.secretName]), key.secretKey)?.trim() || undefined
  const logInInstead = async () => {
    // Only a global token can stand in for the replication token.
    if (isInstalledAsSecondary(settings) && !joinsByInvitation(settings)) return undefined
    if (settings.accessRoles && (await holdsRole('administrator', settings, tools)))
      return logInAs('administrator', settings, tools, client)
    return hasExternalServers(settings) ? undefined : logInAsController(settings, tools, client)
  }
  const login =
    token === undefined || rejected.includes(token) ? await logInInstead().catch(() => undefined) : undefined
  tools.signal.throwIfAborted()
  if (login !== undefined) return login
  if (token === undefined) throw kubernetesError('MANAGEMENT_TOKEN_MISSING', key)
  return { token, access: 'management-token' }
}

/**
 * @param client - a client of the release's servers
 * @param rejected - earlier results that the servers did not recognize
 * @throws CLUSTER_ACCESS_DENIED, MANAGEMENT_TOKEN_MISSING, TOOL_FAILED, TOOL_MISSING; errors from HttpClient
 */
export async function obtainClusterToken(
  settings: ControllerSettings,
  tools: ClusterTools,
  client: HttpClient,
  { access, warn }: ClusterLoginOptions,
  rejected: readonly string[] = [],
): Promise<ClusterToken> {
  const { acls, accessRoles } = settings
  const denied = (reason: string, hint = `see ${GUIDE}`, cause?: unknown) =>
    kubernetesError('CLUSTER_ACCESS_DENIED', { cluster: tools.name, reason, hint }, cause)
  const noRoles = () => denied('the release has no roles', `set global.acls.accessRoles=true: see ${GUIDE}`)
  if (access !== undefined && access !== 'management-token') {
    if (!accessRoles) throw noRoles()
    if (!(await holdsRole(access, settings, tools)))
      throw denied(`you do not have the ${access} role`, bindingAdvice(`${settings.name}-${access}`))
    return logInAs(access, settings, tools, client)
  }
  if (!acls.manage && !(hasExternalServers(settings) && acls.bootstrapToken.secretName !== ''))
    return { token: '', access: 'anonymous' }
  if (access === 'management-token') return obtainManagementToken(settings, tools, client, rejected)
  const role = accessRoles ? await strongestRole(settings, tools) : undefined
  let failure: unknown
  if (role !== undefined) {
    try {
      return await logInAs(role, settings, tools, client)
    } catch (error) {
      const isLoginBroken =
        clientError.is(error, 'LOGIN_FAILED') ||
        clientError.is(error, 'API_TIMEOUT') ||
        kubernetesError.is(error, 'TOOL_FAILED')
      if (!isLoginBroken) throw error
      failure = error
    }
  }
  const management = await obtainManagementToken(settings, tools, client, rejected).catch((error: unknown) => {
    tools.signal.throwIfAborted()
    if (role !== undefined) throw denied(errorMessageOf(failure), `see ${GUIDE}#when-the-login-fails`, failure)
    if (!isForbidden(error)) throw error
    if (!accessRoles) throw noRoles()
    const roles = `${settings.name}-${ACCESS_ROLES.join(', -')}`
    throw denied(`you have none of the roles ${roles}`, bindingAdvice(`${settings.name}-viewer`, error))
  })
  if (role !== undefined && management.access !== role)
    warn?.(`WARNING: using the management token instead of your role: ${errorMessageOf(failure)}`)
  return management
}
