/**
 * Reconciles PeeringAcceptors and PeeringDialers with the peerings of the cluster's datacenter.
 *
 * A token works once, so every decision rests on what is stored: in the peering's `Meta`, the token's Secret and the
 * resource's status. For the same reason, each run reads from the API server and not from a cache.
 */
import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { errorMessageOf, isAclNotFound } from '#base'
import { clientError, type HttpClient } from '#client'
import type { PeeringInfo } from '#codec'
import { EXTERNAL_SOURCE_KUBERNETES, EXTERNAL_SOURCE_META_KEY, PEER_RELAY_KEY, withClusterName } from '#mesh'
import type { KubeResourceType } from '../../api/kube-api.ts'
import { decodeSecretValue, encodeSecretData, formatKubeTimestamp, SECRETS, type Secret } from '../../api/resources.ts'
import {
  findPeeringResourceProblem,
  PEERING_ACCEPTORS,
  PEERING_KINDS,
  PEERING_VERSION_ANNOTATION,
  type PeeringResource,
  peeringVersionOf,
} from '../../definitions/peering-resources.ts'
import { FINALIZER, hasFinalizer, isMarkedForDeletion, MIGRATE_ANNOTATION, takesOver } from '../entries/entry-claims.ts'
import { failed, isOutdatedObject, NotSyncedError, succeeded } from '../entries/resource-status.ts'
import { type EventsDependencies, reportTaskEvent } from '../events.ts'
import type { ControllerSettings } from '../settings.ts'
import { acceptorIdOf, PEERING_TOKEN, peeringPath, readPeering } from './peering-api.ts'

/** Names the kind and the cluster, but not the UID, so that a restored resource finds its peering again. */
const OWNER_META_KEY = 'kubernetes-owner'
/** The digest of the token with which a dialer has established its peering. */
const TOKEN_META_KEY = 'kubernetes-token-digest'

export interface PeeringDependencies extends EventsDependencies {
  readonly client: HttpClient
}
type Release = Pick<ControllerSettings, 'namespace' | 'cluster'>

/** Reports each resource's failure on that resource. @throws the Kubernetes API's errors */
export async function reconcilePeerings(release: Release, dependencies: PeeringDependencies): Promise<void> {
  // One kind after the other, because an acceptor and a dialer can claim the same name.
  for (const kind of PEERING_KINDS) {
    const { items } = await dependencies.api.list<PeeringResource>(kind)
    const run = (object: PeeringResource) => new PeeringRun(kind, object, release, dependencies).run()
    const isOwn = ({ metadata }: PeeringResource) => metadata.namespace === release.namespace
    // Concurrently, because a dialer may wait for an unreachable peer.
    const results = await Promise.allSettled(items.filter(isOwn).map(run))
    for (const object of items.filter((each) => !isOwn(each))) await run(object)
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }
}

const rejectedToken = () =>
  new NotSyncedError(
    'TokenRejected',
    `the peer has refused the token, which was used or replaced: raise the annotation ${PEERING_VERSION_ANNOTATION} of its PeeringAcceptor, and copy the new token`,
  )

class PeeringRun {
  readonly #kind: KubeResourceType
  readonly #object: PeeringResource
  readonly #release: Release
  readonly #dependencies: PeeringDependencies
  #status: NonNullable<PeeringResource['status']>

  constructor(kind: KubeResourceType, object: PeeringResource, release: Release, dependencies: PeeringDependencies) {
    this.#kind = kind
    this.#object = object
    this.#release = release
    this.#dependencies = dependencies
    this.#status = object.status ?? {}
  }

  async run(): Promise<void> {
    let problem: unknown
    try {
      if (isMarkedForDeletion(this.#object)) return await this.#end()
      await this.#sync()
    } catch (error) {
      if (isOutdatedObject(error)) return
      problem = error
    }
    await this.#report(problem).catch((error: unknown) => {
      if (!isOutdatedObject(error)) throw error
    })
    // The leader restores its ACL objects after this error.
    if (isAclNotFound(problem)) throw problem
  }

  get #name(): string {
    return this.#object.metadata.name
  }

  get #meta(): Readonly<Record<string, string>> {
    const owner = withClusterName(this.#kind.kind, this.#release.cluster)
    const relay = this.#object.metadata.annotations?.[PEER_RELAY_KEY]
    return {
      [EXTERNAL_SOURCE_META_KEY]: EXTERNAL_SOURCE_KUBERNETES,
      [OWNER_META_KEY]: owner,
      ...(relay && { [PEER_RELAY_KEY]: relay }),
    }
  }

  #owns({ Meta }: PeeringInfo): boolean {
    const owner = Meta?.[OWNER_META_KEY]
    return owner === undefined ? takesOver(this.#object) : owner === this.#meta[OWNER_META_KEY]
  }

  async #end(): Promise<void> {
    if (!hasFinalizer(this.#object)) return
    const { client, log } = this.#dependencies
    // A tenant can give its own resource the finalizer.
    const peering =
      this.#object.metadata.namespace === this.#release.namespace && (await readPeering(client, this.#name))
    if (peering && this.#owns(peering)) {
      await client.expect('DELETE', peeringPath(this.#name))
      log.info('ended a peering', { peer: this.#name })
    }
    await this.#setFinalizers((all) => all.filter((each) => each !== FINALIZER))
  }

  async #setFinalizers(change: (finalizers: readonly string[]) => readonly string[]): Promise<void> {
    const { metadata } = this.#object
    const patch = { finalizers: change(metadata.finalizers ?? []), resourceVersion: metadata.resourceVersion }
    await this.#dependencies.api.merge(this.#kind, metadata, { metadata: patch })
  }

  async #sync(): Promise<void> {
    const { api, client } = this.#dependencies
    const { namespace } = this.#release
    const invalid = findPeeringResourceProblem(this.#object, namespace)
    if (invalid !== undefined) throw new NotSyncedError('InvalidSpecError', invalid)
    const peering = await readPeering(client, this.#name)
    if (peering && !this.#owns(peering)) {
      const owner = peering.Meta?.[OWNER_META_KEY]
      const fix = owner
        ? `belongs to a ${owner}`
        : `exists: annotate with ${MIGRATE_ANNOTATION}: "true" to take it over`
      throw new NotSyncedError('ExternallyManagedConfigError', `a peering with this name ${fix}`)
    }
    this.#status = { ...this.#status, state: peering?.State }
    if (!hasFinalizer(this.#object)) await this.#setFinalizers((all) => [...all, FINALIZER])
    const { name = '', key = '' } = this.#object.spec?.peer?.secret ?? {}
    // The controller may list Secrets, but not get them.
    const { items } = await api.list<Secret>(SECRETS, namespace, { fieldSelector: `metadata.name=${name}` })
    const secret = items.find(({ metadata }) => metadata.name === name)
    if (this.#kind === PEERING_ACCEPTORS) await this.#accept(peering, secret, name, key)
    else await this.#dial(peering, decodeSecretValue(secret, key)?.trim(), `key "${key}" of Secret "${name}"`)
  }

  async #accept(peering: PeeringInfo | undefined, secret: Secret | undefined, name: string, key: string) {
    const { api, client, log } = this.#dependencies
    const { uid, namespace } = this.#object.metadata
    const isOwn = secret?.metadata.ownerReferences?.some((owner) => 'uid' in owner && owner.uid === uid)
    const held = isOwn && peering && acceptorIdOf(decodeSecretValue(secret, key)) === peering.ID ? secret : undefined
    const version = peeringVersionOf(this.#object)
    // A resource in a rebuilt cluster has its annotation, but neither its status nor its Secret.
    const isRestored = !held && peering?.Meta?.[OWNER_META_KEY] !== undefined && peering.State !== 'TERMINATED'
    const latest = this.#status.latestPeeringVersion ?? (isRestored ? version : 0)
    const issued = Math.max(held ? peeringVersionOf(held) : 0, latest)
    this.#status = { ...this.#status, latestPeeringVersion: issued }
    // An unused token lets its holder become the peer, so an established peering gets one only on request.
    if (peering && version <= issued && (held || peering.State !== 'PENDING')) return
    if (secret && !isOwn)
      throw new NotSyncedError('InvalidSpecError', `Secret "${name}" does not belong to this resource: name a new one`)
    const body = { PeerName: this.#name, Meta: this.#meta }
    const { PeeringToken } = await client.send('POST', PEERING_TOKEN, { body })
    const { group, version: apiVersion, kind } = this.#kind
    const next: Secret = {
      ...secret,
      metadata: {
        name,
        ...(namespace && { namespace }),
        // Kubernetes deletes the Secret with its owner.
        ownerReferences: [{ apiVersion: `${group}/${apiVersion}`, kind, name: this.#name, uid, controller: true }],
        ...secret?.metadata,
        annotations: { ...secret?.metadata.annotations, [PEERING_VERSION_ANNOTATION]: String(version) },
      },
      data: encodeSecretData({ [key]: PeeringToken }),
    }
    if (!(await (secret ? api.replace(SECRETS, next) : api.create(SECRETS, next))))
      throw new Error(`Secret "${name}" has changed meanwhile`)
    log.info('issued a peering token', { peer: this.#name, secret: name })
    const state = (await readPeering(client, this.#name))?.State
    this.#status = { ...this.#status, latestPeeringVersion: version, state }
  }

  async #dial(peering: PeeringInfo | undefined, token: string | undefined, source: string): Promise<void> {
    const { client, log } = this.#dependencies
    if (token === undefined && peering) return
    if (token === undefined) throw new NotSyncedError('TokenMissing', `${source} does not exist`)
    // The servers' error could quote another kind of secret.
    if (!acceptorIdOf(token)) throw new NotSyncedError('TokenMissing', `${source} is not a peering token`)
    const digest = createHash('sha256').update(token).digest('hex').slice(0, 32)
    if (peering?.Meta?.[TOKEN_META_KEY] === digest) return
    const version = peeringVersionOf(this.#object)
    if (this.#status.rejectedToken === digest && version <= (this.#status.latestPeeringVersion ?? 0))
      throw rejectedToken()
    this.#status = { ...this.#status, latestPeeringVersion: version, rejectedToken: undefined }
    const body = { PeerName: this.#name, PeeringToken: token, Meta: { ...this.#meta, [TOKEN_META_KEY]: digest } }
    try {
      await client.expect('POST', '/v1/peering/establish', { body })
    } catch (error) {
      const isForbidden = clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 403
      // The ACLs of this datacenter give the same status.
      if (!isForbidden || isAclNotFound(error) || /lacks permission/.test(errorMessageOf(error))) throw error
      this.#status = { ...this.#status, rejectedToken: digest }
      throw rejectedToken()
    }
    log.info('established a peering', { peer: this.#name })
    this.#status = { ...this.#status, state: (await readPeering(client, this.#name))?.State }
  }

  async #report(problem: unknown): Promise<void> {
    const { api, clock } = this.#dependencies
    const { metadata, status: before = {} } = this.#object
    const now = formatKubeTimestamp(clock.wallMs())
    const verdict = problem === undefined ? succeeded([]) : failed(problem)
    const [old] = before.conditions ?? []
    const lastTransitionTime = old?.status === verdict.status ? old.lastTransitionTime : now
    const synced = { type: 'Synced', ...verdict, lastTransitionTime, observedGeneration: metadata.generation }
    const status = {
      ...this.#status,
      conditions: [synced],
      ...(problem === undefined && { lastSyncedTime: lastTransitionTime }),
    }
    if (isDeepStrictEqual(JSON.parse(JSON.stringify(status)), before)) return
    // In a merge patch, null removes a field.
    const patch = { ...status, state: status.state ?? null, rejectedToken: status.rejectedToken ?? null }
    await api.merge(this.#kind, metadata, { status: patch }, 'status')
    const isBroken = status.state === 'FAILING' || status.state === 'TERMINATED'
    const trouble = problem ?? (isBroken ? new Error(`its state is ${status.state}`) : undefined)
    await reportTaskEvent({ resource: this.#kind, metadata }, 'the peering', trouble, this.#dependencies)
  }
}
