/**
 * Finds the resources that an xDS resource references. These references determine when the referencing resource may be
 * sent. References are found by field name, so that resources from extensions and escape-hatch overrides are covered
 * too.
 */

import { CALLER_IP_EXIT } from '../caller-ip.ts'
import type { Cluster, Listener, ResourceKind } from '../resources/kinds.ts'
import { tableClusters } from '../resources/outbound/table-chains.ts'
import { isFileBackedSecret } from '../resources/tls/certificate-files.ts'
import { CONNECTION_REVOCATION_LISTENER } from '../revocation/health-checks.ts'
import { isLaneListener } from '../revocation/lanes/lane-port.ts'
import type { EncodedResource } from './types.ts'

/** The resources that one resource needs. */
export type References = Pick<EncodedResource, 'children' | 'extensionConfigs' | 'clusters' | 'enforces' | 'readsFiles'>

/** The references of a resource that needs no other. */
export const NO_REFERENCES: References = { children: [], clusters: [], enforces: false }

export function findResourceReferences(kind: ResourceKind, name: string, resource: object): References {
  if (kind === 'endpoints') return NO_REFERENCES
  if (kind === 'secrets') return isFileBackedSecret(resource) ? { ...NO_REFERENCES, readsFiles: true } : NO_REFERENCES
  if (kind === 'clusters') {
    const { type, eds_cluster_config: eds, cluster_type: custom }: Cluster = resource
    return {
      ...findReferences(custom),
      children: type === 'EDS' ? [eds?.service_name || name] : NO_REFERENCES.children,
    }
  }
  const selected = tableClusters.get(resource)
  if (selected) return { ...NO_REFERENCES, clusters: selected }
  const { traffic_direction: direction }: Listener = resource
  const references = findReferences(resource)
  return {
    ...references,
    enforces:
      references.enforces ||
      direction === 'INBOUND' ||
      name === CONNECTION_REVOCATION_LISTENER ||
      name === CALLER_IP_EXIT ||
      isLaneListener(resource),
  }
}

function findReferences(root: unknown): References {
  const children = new Set<string>()
  const clusters = new Set<string>()
  const configs = new Set<string>()
  let enforces = false
  /** Collects the references in `value`. `key` is the value's field name; for a list item, the list's field name. */
  const visit = (value: unknown, key: string, outerKey: string): void => {
    if (typeof value === 'string') {
      if (key === 'route_config_name') children.add(value)
      else if (key === '@type' || key === 'type_url' || key === 'type_urls') enforces ||= value.includes('.rbac.')
      else if (CLUSTER_FIELDS.has(key) || (key === 'name' && outerKey === 'clusters')) clusters.add(value)
    } else if (Array.isArray(value)) for (const each of value) visit(each, key, outerKey)
    else if (typeof value === 'object' && value !== null) {
      if ('config_discovery' in value && 'name' in value) configs.add(String(value.name))
      // A matcher has an entry for each address, and refers only to filter chains.
      for (const inner in value)
        if (inner !== 'filter_chain_matcher') visit(value[inner as keyof typeof value], inner, key)
    }
  }
  visit(root, '', '')
  return listed(children, clusters, configs, enforces)
}

/** Combines the references of a resource's parts. */
export function joinReferences(parts: readonly References[]): References {
  const all = (field: 'children' | 'clusters' | 'extensionConfigs') =>
    new Set(parts.flatMap((each) => each[field] ?? []))
  return listed(
    all('children'),
    all('clusters'),
    all('extensionConfigs'),
    parts.some(({ enforces }) => enforces),
  )
}

function listed(children: Set<string>, clusters: Set<string>, configs: Set<string>, enforces: boolean): References {
  return {
    children: children.size > 0 ? [...children] : NO_REFERENCES.children,
    clusters: clusters.size > 0 ? [...clusters] : NO_REFERENCES.clusters,
    enforces,
    ...(configs.size > 0 && { extensionConfigs: [...configs] }),
  }
}

const CLUSTER_FIELDS: ReadonlySet<string> = new Set(['cluster', 'clusters', 'cluster_name'])
