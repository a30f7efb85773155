/**
 * Updates the Helm release's Secrets during `hanse federation rotate`, so that every pod can restart afterwards.
 *
 * The rotation revokes an old key or token only after the controller has acknowledged the step
 * (federation/trust/kubernetes/secrets-check.ts). User-provided Secrets (those referenced in the Helm values) are
 * written only during a rotation.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, type Logger, type Random, uuid } from '#base'
import type { HttpClient } from '#client'
import type { StaleSecretsReport, TrustRotation } from '#codec'
import { localCaStepOf } from '#federation'
import { managementTokenSecretRef, secretNames } from '../../api/object-names.ts'
import { kubernetesError } from '../../errors.ts'
import { aclTokenExists } from '../acl/acl-setup.ts'
import { readGossipKeyForNewServers } from '../secrets/gossip-key.ts'
import { canRotateLocalCa, localCaValues } from '../secrets/local-ca.ts'
import { generatedSecretNames } from '../secrets/secret-ownership.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import { type ControllerSettings, isInstalledAsSecondary, joinsByInvitation, type SecretKeyRef } from '../settings.ts'
import { readRotatedReplicationToken, readSecretRotationStatus, SECRETS_STATUS_ENDPOINT } from './trust-api.ts'

const USER_WAIT_MINUTES = 10
/**
 * Maximum number of times to write the same value to a Secret. If the value still does not stick, something such as a
 * GitOps tool is reverting it, and the user must update the Secret.
 */
const MAX_WRITES = 2
const MAX_NAME_LENGTH = 100

export interface SecretRotationDependencies {
  readonly secrets: KubeSecretStore
  /** A client that has logged in with the controller's own role. */
  readonly component: () => HttpClient
  /** A client with the management token from its Secret, or with the login that stands in for it. */
  readonly management: () => HttpClient
  /** A client that logs in as a local administrator, for when the rotation has revoked the management token. */
  readonly recovery: () => HttpClient
  readonly isPrimary: () => boolean
  /** Writes the primary's federation secret, if the release has one. @throws SECRET_NOT_OWNED */
  readonly writeFederationSecret: () => Promise<void>
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

/** A Secret that does not hold the current value. */
interface StaleSecret {
  readonly name: string
  /** False if the controller has just written the Secret, and is waiting to see the change. */
  readonly needsUser: boolean
}

export class SecretRotationReconciler {
  readonly #settings: ControllerSettings
  readonly #dependencies: SecretRotationDependencies
  #rotationId = ''
  /** How often each value has been written during this rotation. */
  readonly #writes = new Map<string, number>()
  /** When each user-managed Secret was first found stale during this rotation. */
  readonly #staleSinceMs = new Map<string, number>()
  /** The newly created management token, remembered so that no second token is created before the Secret is updated. */
  #replacement: string | undefined

  constructor(settings: ControllerSettings, dependencies: SecretRotationDependencies) {
    this.#settings = settings
    this.#dependencies = dependencies
  }

  /**
   * Updates the Secrets for the current step of a rotation, and reports the result to the servers.
   *
   * @returns whether a rotation is in progress
   * @throws SECRETS_STALE after the report, if a user has to update a Secret; the clients' errors
   */
  async reconcile(): Promise<boolean> {
    const { secrets, component } = this.#dependencies
    await secrets.ready
    const status = await readSecretRotationStatus(component())
    if (status === undefined) return false
    const { Step, Rotation, Check } = status
    const KeepsLocalCA = Rotation?.Targets?.includes('local-ca') === true && !canRotateLocalCa(this.#settings, secrets)
    const isReported = Check?.KeepsLocalCA === KeepsLocalCA
    const report = (check: Omit<StaleSecretsReport, 'KeepsLocalCA'>) =>
      component().expect('PUT', SECRETS_STATUS_ENDPOINT.path, {
        body: { ...check, KeepsLocalCA },
      })
    if (Step === '' || Rotation === null) {
      // Send an initial report even without a rotation. Once the servers have a report, future rotations wait for this
      // controller.
      if (!isReported) await report({ Step, StaleSecrets: [] })
      return false
    }
    const stale = await this.#update(Rotation)
    const StaleSecrets = [...new Set(stale.flatMap((each) => this.#reasonToWait(each, Rotation)))]
    if (!isReported || Check?.Step !== Step || !isDeepStrictEqual(Check.StaleSecrets ?? [], StaleSecrets)) {
      await report({ Step, StaleSecrets })
    }
    const names = [...new Set(stale.flatMap(({ name, needsUser }) => (needsUser ? [name] : [])))]
    if (names.length > 0) throw kubernetesError('SECRETS_STALE', { names })
    return true
  }

  #reasonToWait({ name, needsUser }: StaleSecret, { Compromised }: TrustRotation): readonly string[] {
    const shown = name.slice(0, MAX_NAME_LENGTH)
    if (!needsUser) return [`${shown} (the controller is updating it)`]
    const nowMs = this.#dependencies.clock.nowMs()
    const sinceMs = this.#staleSinceMs.get(name) ?? nowMs
    this.#staleSinceMs.set(name, sinceMs)
    if (Compromised || nowMs - sinceMs >= USER_WAIT_MINUTES * 60_000) return []
    return [
      `${shown} (update this Secret yourself as described by \`hanse k8s status\`; the rotation waits up to ${USER_WAIT_MINUTES} minutes)`,
    ]
  }

  async #update(rotation: TrustRotation): Promise<readonly StaleSecret[]> {
    if (rotation.ID !== this.#rotationId) {
      this.#rotationId = rotation.ID
      this.#writes.clear()
      this.#staleSinceMs.clear()
    }
    const settings = this.#settings
    const { acls } = settings
    const { secrets, management, recovery } = this.#dependencies
    const names = secretNames(settings)
    // A Secret that an operator has deleted stays deleted.
    const held = acls.manage ? secrets.value(managementTokenSecretRef(settings))?.trim() : undefined
    const isRevoked = held !== undefined && !(await aclTokenExists(management(), held))
    const client = isRevoked ? recovery() : management()
    const stale: StaleSecret[] = [...(await this.#rotateLocalCa(rotation))]
    const replicates = isInstalledAsSecondary(settings) && !joinsByInvitation(settings)
    if (isRevoked && rotation.Compromised && !replicates) stale.push(...(await this.#replaceManagementToken(client)))
    if (acls.manage && (replicates || (!isInstalledAsSecondary(settings) && acls.createReplicationToken))) {
      stale.push(...(await this.#set(names.replicationToken, await readRotatedReplicationToken(client))))
    }
    if (names.gossipKey.secretName !== '') {
      stale.push(...(await this.#set(names.gossipKey, await readGossipKeyForNewServers(settings, client))))
    }
    // Postpone the federation secret: building it requires the other Secrets' new values and a valid management token.
    if (isRevoked || stale.some(({ needsUser }) => !needsUser)) return stale
    return [...stale, ...(await this.#writeFederationSecret(names.federation))]
  }

  /** Writes at most one value, because the next one depends on the result. */
  async #rotateLocalCa(rotation: TrustRotation): Promise<readonly StaleSecret[]> {
    const { secrets, clock } = this.#dependencies
    const step = localCaStepOf(rotation)
    if (!step || !canRotateLocalCa(this.#settings, secrets)) return []
    for (const [key, value] of localCaValues(this.#settings, secrets, step, clock)) {
      const stale = await this.#set(key, value)
      if (stale.length > 0) return stale
    }
    return []
  }

  /**
   * Creates a management token in place of the revoked one. The SecretID is never reused, because it was compromised.
   */
  async #replaceManagementToken(client: HttpClient): Promise<readonly StaleSecret[]> {
    const { secrets, isPrimary, random } = this.#dependencies
    const key = managementTokenSecretRef(this.#settings)
    const Local = joinsByInvitation(this.#settings)
    // A local login can create a global token only in the primary.
    if (!secrets.canUpdate(key.secretName) || !(Local || isPrimary()))
      return [{ name: key.secretName, needsUser: true }]
    if (this.#replacement === undefined || !(await aclTokenExists(client, this.#replacement))) {
      const SecretID = uuid(random)
      const Description = `Management token in the Secret ${key.secretName}`
      const body = { SecretID, Description, Local, Policies: [{ Name: 'global-management' }] }
      await client.expect('PUT', '/v1/acl/token', { body })
      this.#replacement = SecretID
    }
    return await this.#set(key, this.#replacement)
  }

  /**
   * Updates one Secret key, and returns the Secret if it was stale.
   * @param value - undefined if the servers have no such value
   */
  async #set(key: SecretKeyRef, value: string | undefined): Promise<readonly StaleSecret[]> {
    const { secrets, log } = this.#dependencies
    const { secretName: name, secretKey } = key
    if (value === undefined || secrets.value(key)?.trim() === value) return []
    const write = JSON.stringify([name, secretKey, value])
    const writes = this.#writes.get(write) ?? 0
    if (writes >= MAX_WRITES || !secrets.canUpdate(name)) return [{ name, needsUser: true }]
    if (await secrets.update(key, value, generatedSecretNames(this.#settings).includes(name))) {
      this.#writes.set(write, writes + 1)
      log.info('updated a Secret for the rotation', { secret: name, key: secretKey })
    }
    return [{ name, needsUser: false }]
  }

  async #writeFederationSecret(name: string): Promise<readonly StaleSecret[]> {
    try {
      await this.#dependencies.writeFederationSecret()
      return []
    } catch (error) {
      if (kubernetesError.is(error, 'SECRET_NOT_OWNED')) return [{ name, needsUser: true }]
      throw error
    }
  }
}
