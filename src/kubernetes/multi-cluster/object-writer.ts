/**
 * Creates and patches Kubernetes objects, and skips the writes that would change nothing.
 *
 * It uses merge patches, because server-side apply rejects the fields that an older version of a CRD lacks.
 */
import { isDeepStrictEqual } from 'node:util'
import { HanseError } from '#base'
import type { KubeApi, KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { throwMostUrgent } from '../api/rejections.ts'
import { namespacedNameOf } from '../registration/trimmed-objects.ts'
import type { DesiredObject } from './import-objects.ts'

/** HTTP status codes for a write to a deleted or changed object. Safe to ignore: the informer triggers another run. */
const OUTDATED: readonly unknown[] = [404, 409]

const isMap = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Whether a merge patch would leave a value unchanged. */
function isApplied(patch: unknown, value: unknown): boolean {
  if (patch === null) return value === undefined || value === null
  if (!isMap(patch)) return isDeepStrictEqual(patch, value)
  const fields = new Map(isMap(value) ? Object.entries(value) : [])
  return Object.entries(patch).every(([key, each]) => isApplied(each, fields.get(key)))
}

export class KubeObjectWriter {
  readonly #api: KubeApi
  /**
   * Patches that had no effect because the installed CRD lacks their fields. Remembered so that they are not resent.
   */
  readonly #ineffective = new WeakMap<KubeObject, Map<string, string>>()

  constructor(api: KubeApi) {
    this.#api = api
  }

  /**
   * Creates or patches an object.
   * @param live - the cached object. The write fails if the cache is stale, so it cannot modify another owner's object.
   * @returns the current object; undefined if the cache is outdated
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async put<T extends KubeObject>(
    resource: KubeResourceType,
    wanted: DesiredObject,
    live: T | undefined,
  ): Promise<T | undefined> {
    if (live !== undefined) return this.#patch(resource, live, wanted, '')
    const object: T = JSON.parse(JSON.stringify(wanted, (_, value) => value ?? undefined))
    return this.#api.create(resource, object)
  }

  /** Patches an object's status if it has changed. @throws KUBE_STATUS, KUBE_UNREACHABLE */
  async putStatus(resource: KubeResourceType, live: KubeObject, status: object): Promise<void> {
    await this.#patch(resource, live, { status }, 'status')
  }

  async #patch<T extends KubeObject>(
    resource: KubeResourceType,
    live: T,
    patch: { readonly metadata?: object; readonly status?: object },
    subresource: string,
  ): Promise<T | undefined> {
    if (isApplied(patch, live)) return live
    // Compare patches without `lastTransitionTime`: if the CRD prunes a condition, each run gives it a new timestamp.
    const text = JSON.stringify(patch, (key, value) => (key === 'lastTransitionTime' ? undefined : value))
    const ineffective = this.#ineffective.get(live) ?? new Map<string, string>()
    if (ineffective.get(subresource) === text) return live
    const { resourceVersion } = live.metadata
    try {
      const change = { ...patch, metadata: { ...patch.metadata, resourceVersion } }
      const written = await this.#api.merge<T>(resource, live.metadata, change, subresource)
      if (written.metadata.resourceVersion !== resourceVersion) return written
      this.#ineffective.set(live, ineffective.set(subresource, text))
      return live
    } catch (error) {
      if (error instanceof HanseError && OUTDATED.includes(error.facts['statusCode'])) return undefined
      throw error
    }
  }

  /** Returns a delete function for each object whose `namespace/name` is not in `wanted`. */
  deletions(
    resource: KubeResourceType,
    live: readonly KubeObject[],
    wanted: ReadonlySet<string>,
  ): (() => Promise<unknown>)[] {
    return live
      .filter((object) => !wanted.has(namespacedNameOf(object)) && object.metadata.deletionTimestamp === undefined)
      .map(
        ({ metadata }) =>
          () =>
            this.#api.remove(resource, metadata.name, metadata.namespace),
      )
  }
}

/**
 * Runs all writes even if some fail, so that one namespace's quota or admission policy does not hold back the others.
 * @throws the first error
 */
export async function runAllWrites(writes: readonly (() => Promise<unknown>)[]): Promise<void> {
  const errors: unknown[] = []
  for (const write of writes) await write().catch((error: unknown) => errors.push(error))
  throwMostUrgent(errors)
}
