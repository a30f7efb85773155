/**
 * Decides where a Gateway's pods run, and chooses its mesh service name and Kubernetes object names. No I/O.
 */
import { hash } from 'node:crypto'
import { DEFAULT_NAMESPACE, qualifiedName } from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'

const MAX_LABEL_LENGTH = 63
const HASH_LENGTH = 10

export interface GatewayNamingSettings {
  /** The release's namespace. */
  readonly namespace: string
  /** The name prefix of the release's objects. */
  readonly prefix: string
  readonly allNamespaces?: boolean
}

export interface GatewayWorkloadNames {
  /** The gateway's mesh identity. */
  readonly service: string
  /** The namespace of the gateway's Deployment, Service and ServiceAccount. */
  readonly namespace: string
  /** The name shared by the gateway's Deployment, Service and ServiceAccount. */
  readonly objectName: string
  /** `objectName` without the release's prefix. Also used as the value of the pods' `gateway` label. */
  readonly shortName: string
  /** Whether the objects belong to a namespace other than the release's, and are owned by the Gateway. */
  readonly isNamespaced: boolean
}

/**
 * Converts an object name to a DNS label. A name that is too long or contains dots gets a hash suffix to stay unique.
 */
export function toUniqueDnsLabel(name: string, maxLength = MAX_LABEL_LENGTH): string {
  if (name.length <= maxLength && !name.includes('.')) return name
  const stem = name.replaceAll('.', '-').slice(0, Math.max(maxLength - HASH_LENGTH - 1, 1))
  return `${stem}-${hash('sha256', name).slice(0, HASH_LENGTH)}`
}

/** Returns the names of a Gateway's mesh service and Kubernetes objects. */
export function deriveGatewayWorkloadNames(
  { metadata }: KubeObject,
  settings: GatewayNamingSettings,
): GatewayWorkloadNames {
  const { name, namespace = '' } = metadata
  const { prefix, allNamespaces = false } = settings
  const shortName = toUniqueDnsLabel(name, MAX_LABEL_LENGTH - prefix.length - 1)
  const names = { shortName, objectName: `${prefix}-${shortName}` }
  return allNamespaces && namespace !== settings.namespace && namespace !== DEFAULT_NAMESPACE
    ? { ...names, service: qualifiedName(namespace, toUniqueDnsLabel(name)), namespace, isNamespaced: true }
    : { ...names, service: shortName, namespace: settings.namespace, isNamespaced: false }
}
