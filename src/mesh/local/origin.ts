/**
 * The Meta keys with which Kubernetes controllers record where a config entry comes from, and the entry's content
 * without them.
 */
import { ObjectIdentityMemo } from '#base'
import type { ConfigEntry } from '#codec'
import { entryHash } from '../entries/normalize.ts'

export const EXTERNAL_SOURCE_META_KEY = 'external-source'
export const EXTERNAL_SOURCE_KUBERNETES = 'kubernetes'
/** The cluster that owns the entry. */
export const SOURCE_DATACENTER_META_KEY = 'consul.hashicorp.com/source-datacenter'
/** The `namespace/name` of the custom resource. Not set with flat names, where the entry's name identifies it. */
export const SOURCE_RESOURCE_META_KEY = 'hanse/kubernetes-resource'
/** The clusters, other than the owner, that have a resource for the entry. */
export const COPIES_META_KEY = 'hanse/copies'
/** The previous owner, until the new owner changes the entry's content. */
export const INHERITED_META_KEY = 'hanse/inherited-from'

const ORIGIN_KEYS: ReadonlySet<string> = new Set([
  EXTERNAL_SOURCE_META_KEY,
  SOURCE_DATACENTER_META_KEY,
  SOURCE_RESOURCE_META_KEY,
  COPIES_META_KEY,
  INHERITED_META_KEY,
])

/** Returns the clusters that have listed themselves in an entry. */
export const copiesOf = ({ Meta }: ConfigEntry): readonly string[] => Meta?.[COPIES_META_KEY]?.split(',') ?? []

/** Returns the cluster that an entry's Meta names as its owner. */
export const recordedOwnerOf = ({ Meta }: ConfigEntry): string | undefined =>
  Meta?.[EXTERNAL_SOURCE_META_KEY] === EXTERNAL_SOURCE_KUBERNETES ? Meta[SOURCE_DATACENTER_META_KEY] : undefined

/** Returns an entry without the Meta keys that say where it comes from. */
export function withoutOrigin<E extends ConfigEntry>(entry: E): E {
  const own = Object.entries(entry.Meta ?? {}).filter(([key]) => !ORIGIN_KEYS.has(key))
  return { ...entry, Meta: own.length === 0 ? null : Object.fromEntries(own.sort()) }
}

const digests = new ObjectIdentityMemo<string>()

/** Returns a digest that is equal for entries which differ at most in where they come from. */
export const contentDigest = (entry: ConfigEntry): string =>
  digests.get([entry], () => entryHash(withoutOrigin(entry)).toString(16).padStart(16, '0'))
