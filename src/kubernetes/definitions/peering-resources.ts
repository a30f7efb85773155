/**
 * The custom resources PeeringAcceptor and PeeringDialer, each of which is named after its peer. No I/O.
 */
import { isPeerName } from '#mesh'
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { CONSUL_API_GROUP, type Condition } from './custom-resources.ts'

const resource = (kind: string): KubeResourceType => ({
  group: CONSUL_API_GROUP,
  version: 'v1alpha1',
  plural: `${kind.toLowerCase()}s`,
  kind,
  namespaced: true,
})

/** The side of a peering that issues the token. */
export const PEERING_ACCEPTORS = resource('PeeringAcceptor')
/** The side of a peering that redeems the token. */
export const PEERING_DIALERS = resource('PeeringDialer')
/** Both sides. Their CRDs exist only with `global.peering.enabled`. */
export const PEERING_KINDS = [PEERING_ACCEPTORS, PEERING_DIALERS]

/** Raising it makes an acceptor issue a new token, and a dialer try its token again. A token's Secret has it too. */
export const PEERING_VERSION_ANNOTATION = `${CONSUL_API_GROUP}/peering-version`

/** A PeeringAcceptor or PeeringDialer. */
export interface PeeringResource extends KubeObject {
  readonly spec?: {
    readonly peer?: { readonly secret?: { readonly name?: string; readonly key?: string; readonly backend?: string } }
  }
  readonly status?: {
    readonly conditions?: readonly Condition[]
    readonly lastSyncedTime?: string
    readonly state?: string | undefined
    readonly latestPeeringVersion?: number | undefined
    /** The digest of a token that the acceptor has refused. */
    readonly rejectedToken?: string | undefined
  }
}

/** Returns the value of PEERING_VERSION_ANNOTATION, which is 0 by default. */
export const peeringVersionOf = ({ metadata }: KubeObject): number =>
  Number(metadata.annotations?.[PEERING_VERSION_ANNOTATION] ?? 0)

/** Returns why the controller does not act on a resource; undefined if it does. */
export function findPeeringResourceProblem({ metadata, spec }: PeeringResource, release: string): string | undefined {
  const { name, key, backend = 'kubernetes' } = spec?.peer?.secret ?? {}
  if (metadata.namespace !== release)
    return `a peering affects all namespaces, so it is allowed only in the release's namespace "${release}"`
  if (!isPeerName(metadata.name))
    return "metadata.name: a peer's name has at most 63 lower-case letters, digits and inner hyphens"
  if (!/^[a-z0-9][a-z0-9.-]{0,252}$/.test(name ?? '')) return 'spec.peer.secret.name: must be the name of a Secret'
  if (!/^[\w.-]{1,253}$/.test(key ?? '')) return 'spec.peer.secret.key: must be a key of a Secret'
  if (backend !== 'kubernetes') return 'spec.peer.secret.backend: must be "kubernetes"'
  if (!/^\d{1,15}$/.test(metadata.annotations?.[PEERING_VERSION_ANNOTATION] ?? '0'))
    return `annotation ${PEERING_VERSION_ANNOTATION}: must be a whole number`
  return undefined
}
