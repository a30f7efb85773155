/**
 * Computes the Helm values with which `hanse k8s federate` installs or upgrades a release. No I/O.
 *
 * Helm drops every value that an upgrade does not pass again, so the federation values are merged on top of the
 * release's existing values. The four switches are not among them: an installed release keeps its own.
 */
import type { FederationSecret } from '#federation'
import type { HelmValues, SecretKeyRef } from '#kubernetes'
import { GOSSIP_ENCRYPTION, isSwitchedOn, TLS } from '../helm/switches.ts'
import { at, isTrue, merged } from '../helm/values.ts'

/** The inputs that a secondary needs to join a federation. */
export interface SecondaryJoinOptions {
  readonly datacenter: string
  readonly secret: FederationSecret
  readonly secretName: string
  /** The URL of the secondary's Kubernetes API, from the kubeconfig. */
  readonly apiUrl: string
}

/** Returns `global.federation.outboundOnly`; undefined if the values do not set it. */
export function outboundOnlyIn(values: unknown): boolean | undefined {
  const path = 'global.federation.outboundOnly'
  return at(values, path) === undefined ? undefined : isTrue(values, path)
}

const listAt = (values: unknown, path: string): readonly unknown[] => {
  const list = at(values, path)
  return Array.isArray(list) ? list : []
}

/** Whether a release's values set `global.federation.enabled`. */
export const isFederated = (present: HelmValues | undefined): boolean => isTrue(present, 'global.federation.enabled')

/**
 * Values common to both clusters. `global.name` is set only for a new release: changing it on an existing release would
 * give the servers new, empty volumes.
 */
function baseOf(present: HelmValues | undefined, datacenter: string): HelmValues {
  const own = present ?? { global: { name: 'consul' } }
  return merged(own, { meshGateway: { enabled: true }, global: { datacenter, federation: { enabled: true } } })
}

/**
 * Returns the primary's Helm values.
 * @param present - the release's current values; undefined if it is not installed
 * @param invites - whether the secondary joins by invitation, which needs no federation secret
 */
export function primaryHelmValues(present: HelmValues | undefined, datacenter: string, invites = false): HelmValues {
  const needed = invites ? {} : { federation: { createFederationSecret: true }, acls: { createReplicationToken: true } }
  return merged(baseOf(present, datacenter), { global: needed })
}

/**
 * Whether a Helm release has its own CA or gossip key. To become a secondary, the release must replace its CA and
 * gossip key with the primary's.
 */
export function hasOwnCaOrGossipKey(present: HelmValues | undefined): boolean {
  return [TLS, GOSSIP_ENCRYPTION].some((each) => isSwitchedOn(present, each)) && !isSecondary(present)
}

/** Whether a release's values name another datacenter as the primary, or load a federation secret. */
function isSecondary(present: HelmValues | undefined): boolean {
  const named = (path: string) => String(at(present, path) ?? '').toLowerCase()
  // If `global.federation.primaryDatacenter` is not set, the chart uses the primary datacenter named in
  // `server.extraConfig`.
  const primary = named('global.federation.primaryDatacenter')
  if (primary === '') return isFederated(present) && loadsFederationSecret(present)
  return isFederated(present) && primary !== (named('global.datacenter') || 'dc1')
}

/** Whether a release is a secondary, even if only `server.extraConfig` names its primary. */
export function hasJoinedFederation(present: HelmValues | undefined): boolean {
  const extra = JSON.stringify(at(present, 'server.extraConfig') ?? '').toLowerCase()
  const [, primary] = /primary_datacenter\W+([\w-]+)/.exec(extra) ?? []
  const own = String(at(present, 'global.datacenter') || 'dc1').toLowerCase()
  return isSecondary(present) || (isFederated(present) && primary !== undefined && primary !== own)
}

/** Whether a release was installed as a secondary, with an invitation or the federation secret. */
export const isMember = (present: HelmValues | undefined): boolean =>
  hasJoinedFederation(present) || invitationSecretRef(present) !== undefined

const isFederationVolume = (volume: unknown): boolean =>
  isTrue(volume, 'load') && listAt(volume, 'items').some((item) => at(item, 'key') === 'serverConfigJSON')

/** Whether the servers load their configuration from a federation secret. */
export const loadsFederationSecret = (values: HelmValues | undefined): boolean =>
  listAt(values, 'server.extraVolumes').some(isFederationVolume)

/**
 * Returns a secondary's Helm values, which refer to the keys and the token that the federation secret has.
 *
 * @param present - the release's current values; undefined if it is not installed
 */
export function secondaryHelmValues(present: HelmValues | undefined, joining: SecondaryJoinOptions): HelmValues {
  const { datacenter, secret, secretName, apiUrl } = joining
  const volumes = listAt(present, 'server.extraVolumes')
  const replaced = volumes.filter((volume) => isFederationVolume(volume) || at(volume, 'name') === secretName)
  /**
   * Points a credential's Helm value at the federation secret. An existing secondary that reads the credential from a
   * separate Secret continues to use that Secret.
   */
  const inSecret = (path: string, secretKey: string): HelmValues => {
    const named = at(present, `global.${path}.secretName`)
    const isKept = isSecondary(present) && named && !replaced.some((volume) => at(volume, 'name') === named)
    return isKept ? {} : { secretName, secretKey }
  }
  const items = [{ key: 'serverConfigJSON', path: 'config.json' }]
  const global = {
    tls: { caCert: inSecret('tls.caCert', 'caCert'), caKey: inSecret('tls.caKey', 'caKey') },
    federation: {
      primaryDatacenter: secret.serverConfig.primaryDatacenter,
      createFederationSecret: false,
      // Prefer an explicitly configured Kubernetes API URL: the primary may not be able to reach the URL in the
      // kubeconfig.
      k8sAuthMethodHost: at(present, 'global.federation.k8sAuthMethodHost') || apiUrl,
    },
    acls: {
      createReplicationToken: false,
      ...(secret.replicationToken === undefined
        ? {}
        : { replicationToken: inSecret('acls.replicationToken', 'replicationToken') }),
    },
    ...(secret.gossipEncryptionKey === undefined
      ? {}
      : { gossipEncryption: { autoGenerate: false, ...inSecret('gossipEncryption', 'gossipEncryptionKey') } }),
  }
  const extraVolumes = volumes.filter((volume) => !replaced.includes(volume))
  // A server's later configuration files override earlier ones, so the federation secret's volume takes the list
  // position of the volume that it replaces.
  const place = replaced.length === 0 ? 0 : volumes.indexOf(replaced[0])
  extraVolumes.splice(place, 0, { type: 'secret', name: secretName, items, load: true })
  return merged(baseOf(present, datacenter), { global, server: { extraVolumes } })
}

/** The Secret key in which a release expects its invitation; undefined if the release does not join by invitation. */
export function invitationSecretRef(present: HelmValues | undefined): SecretKeyRef | undefined {
  const text = (name: string) => String(at(present, `global.federation.invitation.${name}`) ?? '')
  return text('secretName') === ''
    ? undefined
    : { secretName: text('secretName'), secretKey: text('secretKey') || 'invitation' }
}

/** The inputs that a secondary needs to join by invitation. */
export interface InvitationJoinOptions {
  readonly datacenter: string
  readonly invitation: SecretKeyRef
}

/**
 * Returns the Helm values of a secondary that joins by invitation. An installed release keeps its CA and gossip key,
 * which its running pods rely on.
 *
 * @param present - the release's current values; undefined if it is not installed
 */
export function invitedSecondaryHelmValues(
  present: HelmValues | undefined,
  joining: InvitationJoinOptions,
): HelmValues {
  const { datacenter, invitation } = joining
  const global = { federation: { invitation, createFederationSecret: false }, acls: { createReplicationToken: false } }
  return merged(baseOf(present, datacenter), { global })
}

/** Whether the values attach a release to external servers. */
export const usesExternalServers = (values: unknown): boolean => isTrue(values, 'externalServers.enabled')
