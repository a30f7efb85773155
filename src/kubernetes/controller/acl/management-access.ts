/**
 * The controller's management access to its servers: with the token in the datacenter's Secret, or with a login once that
 * token is lost. An operator may delete the Secret or the token, so the controller never stores a token in its place that
 * the servers would reject.
 */
import { GLOBAL_MANAGEMENT_ID } from '#acl'
import { type Random, uuid } from '#base'
import { ACL_TOKEN_SELF_RESOURCE, type HttpClient, nonNullList } from '#client'
import { ACLToken, ACLTokenListStub } from '#codec'
import { LOCAL_MANAGEMENT_TOKEN_DESCRIPTION } from '#endpoints'
import { managementTokenSecretRef } from '../../api/object-names.ts'
import { kubernetesError } from '../../errors.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import type { ServerApiClientPool } from '../servers.ts'
import {
  type ControllerSettings,
  hasExternalServers,
  isInstalledAsSecondary,
  joinsByInvitation,
  type SecretKeyRef,
} from '../settings.ts'
import { aclTokenExists, bootstrapAcls, canBootstrapAcls } from './acl-setup.ts'

const TOKENS = { path: '/v1/acl/tokens', kind: nonNullList(ACLTokenListStub) } as const
const BACKUP_TOKEN_DESCRIPTION = 'Management token for rebuilds from backups'

/** The controller's clients and Secrets. */
export interface ManagementAccessDependencies {
  readonly servers: Pick<ServerApiClientPool, 'as'>
  readonly secrets: KubeSecretStore
  readonly random: Random
}

/** Chooses the credential for requests that need a management token. */
export class ManagementAccess {
  readonly #settings: ControllerSettings
  readonly #dependencies: ManagementAccessDependencies
  readonly #key: SecretKeyRef
  /** External servers have no recovery login, which would outlast their operator's revocation of the token. */
  readonly #login: 'local' | 'recovery'
  /** The content of the Secret that was last found unusable. */
  #lost: { readonly token: string | undefined; readonly canLogIn: boolean } | undefined

  constructor(settings: ControllerSettings, dependencies: ManagementAccessDependencies) {
    this.#settings = settings
    this.#dependencies = dependencies
    this.#key = managementTokenSecretRef(settings)
    this.#login = hasExternalServers(settings) ? 'local' : 'recovery'
  }

  /** Whether the Secret, as it is now, was found to have no valid token. */
  get isLost(): boolean {
    return this.#lost !== undefined && this.#lost.token === this.#stored()
  }

  /** Whether a login stands in for the lost token. With external servers, it has only the controller's own role. */
  get usesLogin(): boolean {
    return this.isLost && this.#lost?.canLogIn === true
  }

  /** @throws SECRET_MISSING */
  client(): HttpClient {
    return this.#dependencies.servers.as(this.usesLogin ? this.#login : { tokenIn: this.#key })
  }

  /** Finds out whether the token is lost. @throws SERVERS_NOT_READY and the client's errors, if that is unknown */
  async check(): Promise<void> {
    const { secrets, servers } = this.#dependencies
    const settings = this.#settings
    // Only a global token can stand in for the replication token.
    if (!settings.acls.manage || (isInstalledAsSecondary(settings) && !joinsByInvitation(settings))) return
    await secrets.ready
    const token = this.#stored()
    if (token !== undefined && (await aclTokenExists(servers.as('nobody'), token))) {
      this.#lost = undefined
      return
    }
    const login = servers.as(this.#login).get(ACL_TOKEN_SELF_RESOURCE)
    // One failed request must not send the tasks back to the lost token.
    this.#lost = { token, canLogIn: await login.then(Boolean, () => this.usesLogin) }
  }

  /**
   * Bootstraps the ACLs of servers that allow it. A token is generated only for such servers, and is stored first, so that
   * a crash cannot lose it.
   *
   * @throws SECRET_MISSING until a generated Secret is in the cache; SERVERS_NOT_READY
   */
  async bootstrap(): Promise<void> {
    const { secrets, servers, random } = this.#dependencies
    const settings = this.#settings
    if (isInstalledAsSecondary(settings) || hasExternalServers(settings)) return
    const client = servers.as('nobody')
    if (this.#stored() === undefined) {
      if (!(await canBootstrapAcls(client))) return
      const { secretName, secretKey } = this.#key
      if (settings.acls.bootstrapToken.secretName === '')
        await secrets.ensure(secretName, () => ({ [secretKey]: uuid(random) }))
    }
    const token = secrets.required(this.#key).trim()
    // For an empty SecretID, the servers would generate a token that nobody stores.
    if (token === '')
      throw kubernetesError('SECRET_MISSING', { secret: this.#key.secretName, key: this.#key.secretKey })
    await bootstrapAcls(client, token)
  }

  /**
   * Generates an invited datacenter's token if its Secret is missing, because a server pod cannot start without it.
   * @param haveServersStarted - whether all server pods have started. Servers create the token only when they start.
   */
  async ensureLocalToken(haveServersStarted: () => Promise<boolean>): Promise<void> {
    const { secrets, servers, random } = this.#dependencies
    const { secretName, secretKey } = this.#key
    if (secrets.has(secretName)) return
    const token = (await haveServersStarted())
      ? await findOrCreateToken(servers.as('recovery'), LOCAL_MANAGEMENT_TOKEN_DESCRIPTION, true)
      : uuid(random)
    await secrets.ensure(secretName, () => ({ [secretKey]: token }))
  }

  /**
   * Returns a token that a backup of the primary holds in place of the lost one. No login works in a rebuilt cluster until
   * the controller has updated the auth methods.
   */
  async tokenForBackups(): Promise<string | undefined> {
    return this.usesLogin ? await findOrCreateToken(this.client(), BACKUP_TOKEN_DESCRIPTION, false) : undefined
  }

  /** Describes the loss. @param isCovered - whether the login lets the controller do all its work */
  lossError(isCovered: boolean): Error {
    const { namespace } = this.#settings
    const isMissing = this.#stored() === undefined
    const facts = { ...this.#key, namespace, isMissing, isLocal: joinsByInvitation(this.#settings) }
    if (isCovered) return kubernetesError('MANAGEMENT_TOKEN_NOT_STORED', facts)
    return kubernetesError('BOOTSTRAP_TOKEN_LOST', facts)
  }

  #stored(): string | undefined {
    return this.#dependencies.secrets.value(this.#key)?.trim() || undefined
  }
}

/** Returns the SecretID of the management token with this description. */
async function findOrCreateToken(client: HttpClient, Description: string, Local: boolean): Promise<string> {
  const tokens = await client.get(TOKENS, { query: { policy: GLOBAL_MANAGEMENT_ID } })
  for (const { SecretID } of tokens.filter((each) => each.Description === Description && each.Local === Local)) {
    // A token that a rotation has revoked can still be listed.
    if (await aclTokenExists(client, SecretID)) return SecretID
  }
  const body = { Description, Local, Policies: [{ ID: GLOBAL_MANAGEMENT_ID }] }
  return (await client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })).SecretID
}
