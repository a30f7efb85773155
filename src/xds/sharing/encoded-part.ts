/**
 * Encodes the outbound parts that proxies share.
 */

import { hash } from 'node:crypto'
import type { Metrics } from '#base'
import type { ResourceEncoder } from '../delta/encoder.ts'
import { EMPTY_TABLE, type ResourceTable } from '../delta/resource-table.ts'
import type { EncodedResource } from '../delta/types.ts'
import { type Handover, NO_HANDOVER, type OutboundPart } from '../outbound-pipeline.ts'
import { type BaseResourceKind, NO_RESOURCES, type ProxyResources } from '../resources/kinds.ts'
import { registerTemplate } from './named-clusters.ts'

/** The server's objects that shared renderers need. */
export interface SharingDependencies {
  readonly encoder: ResourceEncoder
  readonly metrics: Pick<Metrics, 'count'> | undefined
}

/** A handover, and the resources that failed to encode. Their fallback depends on what each Envoy already has. */
export interface SharedHandover extends Handover {
  readonly unencodable?: ProxyResources
}

/** An outbound part as bytes. */
export type EncodedPart = Readonly<Record<BaseResourceKind, readonly EncodedResource[]>> & {
  /** Empty if the part is complete. */
  readonly handovers: readonly SharedHandover[]
}

const NONE: readonly never[] = []

/** Encodes a part. The result retains no rendered resource, apart from those that it hands over. */
export function encodePart({ resources, handover }: OutboundPart, encoder: ResourceEncoder): EncodedPart {
  const handovers: SharedHandover[] = handover === NO_HANDOVER ? [] : [handover]
  const encode = (kind: BaseResourceKind): readonly EncodedResource[] => {
    if (resources[kind].length === 0) return NONE
    return resources[kind].flatMap((resource) => {
      try {
        const encoded = encoder.encodeOne(kind, resource)
        if (kind === 'clusters') registerTemplate(encoded, resource)
        return encoded
      } catch {
        handovers.push({ ...NO_HANDOVER, unencodable: { ...NO_RESOURCES, [kind]: [resource] } })
        return []
      }
    })
  }
  return {
    secrets: encode('secrets'),
    clusters: encode('clusters'),
    endpoints: encode('endpoints'),
    listeners: encode('listeners'),
    routes: encode('routes'),
    handovers,
  }
}

/** Collects the parts' resources of one type. Returns `before` if that has the same resources. */
export function tableOf(parts: readonly EncodedPart[], kind: BaseResourceKind, before = EMPTY_TABLE): ResourceTable {
  const table = new Map<string, EncodedResource>()
  for (const part of parts) for (const resource of part[kind]) table.set(resource.name, resource)
  const isKnown = (resource: EncodedResource) => before.get(resource.name) === resource
  return table.size === before.size && parts.every((part) => part[kind].every(isKnown)) ? before : table
}

/** Collects the parts' handovers. Equal ones count once, because an extension leaves one in every cluster. */
export function joinedHandovers(parts: readonly EncodedPart[]): readonly SharedHandover[] {
  const distinct = new Map<string, SharedHandover>()
  for (const part of parts) for (const each of part.handovers) distinct.set(JSON.stringify(each), each)
  return [...distinct.values()]
}

/** Rejects Maps and Sets at any depth, because JSON.stringify() omits their content. */
type Serializable<T> = T extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
  ? never
  : T extends string | number | Uint8Array | ((...args: never) => unknown)
    ? T
    : T extends readonly (infer Item)[]
      ? readonly Serializable<Item>[]
      : T extends object
        ? { [Key in keyof T]: Serializable<T[Key]> }
        : T

/** A config entry's hash can be a bigint, on which JSON.stringify() throws. A replacer would slow down every key. */
function jsonOf(value: unknown): string {
  try {
    return JSON.stringify(value)
  } catch {
    return JSON.stringify(value, (_, each: unknown) => (typeof each === 'bigint' ? { bigint: String(each) } : each))
  }
}

/** Returns a short key for a JSON value. */
export const keyOf = <T>(value: T & NoInfer<Serializable<T>>): string => hash('sha256', jsonOf(value), 'base64')
