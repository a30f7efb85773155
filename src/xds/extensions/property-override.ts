/**
 * `builtin/property-override`: sets or removes individual fields of Envoy resources.
 *
 * Repeated fields cannot be patched. That includes all filter lists, so intentions cannot be removed.
 */
import type { PropertyPatch } from '#codec'
import type { EnvoyMessageCodec } from '../messages.ts'
import { withPatchedHttpOptions } from '../resources/hop-clusters.ts'
import { type BaseResourceKind, RESOURCE_KINDS } from '../resources/kinds.ts'
import type { Extension, ResourceWithDirection } from './extension.ts'

const KIND_OF_TYPE: Readonly<Record<string, BaseResourceKind>> = {
  cluster: 'clusters',
  'cluster-load-assignment': 'endpoints',
  listener: 'listeners',
  route: 'routes',
}

export function createPropertyOverrideExtension(
  patches: readonly PropertyPatch[],
  messages: Pick<EnvoyMessageCodec, 'patched'>,
): Extension {
  return {
    change: (placed) => {
      const patched = patches
        .filter((patch) => appliesTo(patch, placed))
        .reduce<object>(
          (resource, { Op, Path, Value }) =>
            messages.patched(
              RESOURCE_KINDS[placed.kind].message,
              resource,
              Path.split('/').slice(1),
              Op === 'remove' ? undefined : Value,
            ),
          placed.resource,
        )
      return placed.kind === 'clusters' && patched !== placed.resource ? withPatchedHttpOptions(patched) : patched
    },
  }
}

function appliesTo(
  { ResourceFilter: filter }: PropertyPatch,
  { kind, direction, upstream }: ResourceWithDirection,
): boolean {
  const names = (filter.Services ?? []).map(({ Name }) => Name)
  return (
    KIND_OF_TYPE[filter.ResourceType] === kind &&
    filter.TrafficDirection === direction &&
    (names.length === 0 || (upstream !== undefined && names.includes(upstream)))
  )
}
