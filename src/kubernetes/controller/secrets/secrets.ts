/**
 * Reads the Secrets in the Helm release's namespace from an informer cache, and creates those that are missing.
 *
 * Generated keys, tokens and certificates are never overwritten, because they may already be in use. Values derived
 * from other Secrets are rewritten whenever they are out of date.
 */

import { waitForAbort } from '#base'
import type { HelmReleaseRef } from '../../api/helm-release.ts'
import { Informer, type InformerDependencies } from '../../api/informer.ts'
import type { KubeApi } from '../../api/kube-api.ts'
import {
  decodeSecretValue,
  encodeSecretData,
  NON_HELM_SECRETS_SELECTOR,
  SECRETS,
  type Secret,
} from '../../api/resources.ts'
import { kubernetesError } from '../../errors.ts'
import type { SecretKeyRef } from '../settings.ts'
import { releaseFieldManager } from './secret-ownership.ts'

/** Label on the Secrets that the controller creates; the same as in Consul's chart. */
export const MANAGED_BY_LABELS = { 'managed-by': 'consul-k8s' }

const ROTATION_FIELD_MANAGER = 'rotation-by-hanse'

/**
 * Page size for listing Secrets. It is small, because a Secret can be up to 1 MiB and the controller only has memory
 * for a few dozen Secrets of that size.
 */
const SECRETS_PAGE_SIZE = 20

/** Reads and writes the namespace's Secrets, and notifies listeners of changes. */
export class KubeSecretStore {
  readonly #api: KubeApi
  readonly #namespace: string
  readonly #writer: string
  readonly #cache: Informer<Secret>
  readonly #listeners: Set<() => void>
  readonly #signal: AbortSignal

  /**
   * @param source - either the names of the Secrets to cache (all others are dropped), or another instance whose cache
   *   is shared. Even with a shared cache, writes and listeners stop when this instance's signal aborts.
   */
  constructor(
    { namespace, release }: HelmReleaseRef,
    source: readonly string[] | KubeSecretStore,
    dependencies: InformerDependencies,
  ) {
    this.#api = dependencies.api
    this.#signal = dependencies.signal
    this.#namespace = namespace
    this.#writer = releaseFieldManager(release)
    if (source instanceof KubeSecretStore) {
      this.#cache = source.#cache
      this.#listeners = source.#listeners
      return
    }
    this.#listeners = new Set()
    const onChange = () => {
      for (const listener of this.#listeners) listener()
    }
    const filter = ({ metadata }: Secret) => source.includes(metadata.name)
    const which = {
      resource: SECRETS,
      namespace,
      fieldSelector: NON_HELM_SECRETS_SELECTOR,
      pageSize: SECRETS_PAGE_SIZE,
      filter,
    }
    this.#cache = new Informer({ ...which, onChange }, dependencies)
  }

  get ready(): Promise<void> {
    return this.#cache.ready
  }

  onChange(listener: () => void): void {
    this.#listeners.add(listener)
    void waitForAbort(this.#signal).then(() => this.#listeners.delete(listener))
  }

  /** Returns a decoded value; undefined if the Secret or key is missing, or if `secretName` is empty. */
  value({ secretName, secretKey }: SecretKeyRef): string | undefined {
    return secretName === '' ? undefined : decodeSecretValue(this.#cache.get(secretName), secretKey)
  }

  /**
   * Returns a required value.
   * @throws SECRET_MISSING
   */
  required(key: SecretKeyRef): string {
    const value = this.value(key)
    if (value !== undefined) return value
    const { secretName: secret, secretKey } = key
    throw kubernetesError('SECRET_MISSING', { secret, key: this.has(secret) ? secretKey : '' })
  }

  get(name: string): Secret | undefined {
    return this.#cache.get(name)
  }

  has(name: string): boolean {
    return this.get(name) !== undefined
  }

  /** Creates a Secret unless it exists. `values` is called only if the Secret has to be created. */
  async ensure(name: string, values: () => Readonly<Record<string, string>>, type = 'Opaque'): Promise<void> {
    if (this.has(name)) return
    await this.#api.create<Secret>(SECRETS, this.#manifest(name, values(), type), this.#writer)
  }

  /**
   * Creates or updates a Secret so that it holds exactly these values.
   * @throws SECRET_NOT_OWNED
   */
  async write(name: string, values: Readonly<Record<string, string>>, type = 'Opaque'): Promise<void> {
    const data = encodeSecretData(values)
    const there = this.#cache.get(name)
    if (there !== undefined && sameData(there.data ?? {}, data)) return
    if (there !== undefined && this.#isForeign(there)) throw kubernetesError('SECRET_NOT_OWNED', { secret: name })
    const manifest = this.#manifest(name, values, type)
    if (there === undefined) await this.#api.create<Secret>(SECRETS, manifest, this.#writer)
    else await this.#api.replace<Secret>(SECRETS, { ...there, data }, this.#writer)
  }

  /**
   * Whether update() may change a Secret. A Secret with `ownerReferences` is excluded, because the owner's controller
   * would revert the change.
   */
  canUpdate(name: string): boolean {
    const there = this.get(name)
    return there !== undefined && !there.immutable && !there.metadata.ownerReferences?.length && !this.#isForeign(there)
  }

  /**
   * Changes one key of an existing Secret, and keeps the others.
   *
   * @param isGenerated - false for a user-provided Secret. Such a Secret is written with another field
   *   manager, so that it is not deleted with the release.
   * @returns false if the Secret has changed since it was read
   * @throws SECRET_NOT_OWNED
   */
  async update({ secretName: secret, secretKey }: SecretKeyRef, value: string, isGenerated: boolean): Promise<boolean> {
    const there = this.get(secret)
    if (there === undefined || !this.canUpdate(secret)) throw kubernetesError('SECRET_NOT_OWNED', { secret })
    const data = { ...there.data, ...encodeSecretData({ [secretKey]: value }) }
    const manager = isGenerated ? this.#writer : ROTATION_FIELD_MANAGER
    return (await this.#api.replace<Secret>(SECRETS, { ...there, data }, manager)) !== undefined
  }

  /**
   * Whether another tool or user created the Secret. Every controller version labels the Secrets that it creates. If
   * the label was removed, the field manager still shows ownership.
   */
  #isForeign({ metadata: { labels, managedFields = [] } }: Secret): boolean {
    if (labels?.['managed-by'] === MANAGED_BY_LABELS['managed-by']) return false
    return managedFields.length > 0 && managedFields.every(({ manager }) => manager !== this.#writer)
  }

  #manifest(name: string, values: Readonly<Record<string, string>>, type: string): Secret {
    return {
      metadata: { name, namespace: this.#namespace, labels: MANAGED_BY_LABELS },
      type,
      data: encodeSecretData(values),
    }
  }
}

function sameData(left: Readonly<Record<string, string>>, right: Readonly<Record<string, string>>): boolean {
  const keys = Object.keys(left)
  return keys.length === Object.keys(right).length && keys.every((key) => left[key] === right[key])
}
