/**
 * Computes the Helm values with which `hanse k8s federate` installs or upgrades a release. No I/O.
 *
 * Helm drops every value that an upgrade does not pass again, so the federation values are merged on top of the
 * release's existing values.
 */
import { resolveDefaults } from '#base'
import type { FederationSecret } from '#federation'
import { type ControllerSettings, type HelmValues, isHelmValues, type SecretKeyRef } from '#kubernetes'
import { DEFAULTED_VALUES } from '../helm/chart-defaults.ts'

/** The inputs that a secondary needs to join a federation. */
export interface SecondaryJoinOptions {
  readonly datacenter: string
  readonly secret: FederationSecret
  readonly secretName: string
  /** The URL of the secondary's Kubernetes API, from the kubeconfig. */
  readonly apiUrl: string
}

/** Merges like Helm: later layers win, maps are merged and lists are replaced. */
export function merged(...layers: readonly HelmValues[]): HelmValues {
  const all = new Map<string, unknown>()
  for (const [key, value] of layers.flatMap((layer) => Object.entries(layer))) {
    const below = all.get(key)
    all.set(key, isHelmValues(below) && isHelmValues(value) ? merged(below, value) : value)
  }
  return Object.fromEntries(all)
}

/** Splits a path as `helm --set` does, where a backslash escapes a dot. */
const keysOf = (path: string): readonly string[] => path.split(/(?<!\\)\./).map((key) => key.replaceAll('\\.', '.'))

export const at = (values: unknown, path: string): unknown =>
  keysOf(path).reduce((section, key) => (isHelmValues(section) ? section[key] : undefined), values)

export function withValue(values: HelmValues, path: string, value: unknown): HelmValues {
  const [first = '', ...rest] = keysOf(path)
  return merged(values, { [first]: rest.reduceRight((inner, key) => ({ [key]: inner }), value) })
}

/** Returns `global.defaults`. Like the chart, accepts an unquoted 0.3, and treats null as empty. */
export function generationIn(values: unknown): string | undefined {
  const generation = at(values, 'global.defaults')
  return generation === undefined ? undefined : String(generation ?? '')
}

/** Whether a boolean Helm value is true. Like the chart, accepts the string "true" too, and applies the generation. */
function isOn(values: unknown, path: string): boolean {
  const text = String(at(values, path) ?? 'auto')
  const defaulted = DEFAULTED_VALUES.find((each) => each.path === path)
  if (defaulted && text === 'auto') return resolveDefaults(generationIn(values))[defaulted.option]
  return text.trim().toLowerCase() === 'true'
}

/** Returns `global.federation.outboundOnly`; undefined if the values do not set it. */
export function outboundOnlyIn(values: unknown): boolean | undefined {
  const path = 'global.federation.outboundOnly'
  return at(values, path) === undefined ? undefined : isOn(values, path)
}

const listAt = (values: unknown, path: string): readonly unknown[] => {
  const list = at(values, path)
  return Array.isArray(list) ? list : []
}

/** Whether a release's values set `global.federation.enabled`. */
export const isFederated = (present: HelmValues | undefined): boolean => isOn(present, 'global.federation.enabled')

/**
 * Values common to both clusters. `global.name` is set only for a new release: changing it on an existing release would
 * give the servers new, empty volumes.
 */
function baseOf(present: HelmValues | undefined, datacenter: string): HelmValues {
  const injection = { connectInject: { enabled: true } }
  const own = present ?? { global: { name: 'consul' } }
  return merged(isFederated(present) ? merged(injection, own) : merged(own, injection), {
    meshGateway: { enabled: true },
    global: { datacenter, tls: { enabled: true }, federation: { enabled: true } },
  })
}

/**
 * Returns the Helm values of a new cluster on its own. It has every setting of a primary that cannot change under
 * running pods, so that it can federate later.
 */
export function standaloneHelmValues(datacenter: string): HelmValues {
  const withoutFederation = { meshGateway: undefined, global: { federation: undefined } }
  return merged(primaryHelmValues(undefined, datacenter, true), withoutFederation)
}

/**
 * Returns the primary's Helm values.
 * @param present - the release's current values; undefined if it is not installed
 * @param invites - whether the secondary joins by invitation, which needs no federation secret
 */
export function primaryHelmValues(present: HelmValues | undefined, datacenter: string, invites = false): HelmValues {
  const needed = invites ? {} : { federation: { createFederationSecret: true }, acls: { createReplicationToken: true } }
  const hasKey = Boolean(at(present, 'global.gossipEncryption.secretName'))
  const protection = {
    acls: { manageSystemACLs: true },
    ...(hasKey ? {} : { gossipEncryption: { autoGenerate: true } }),
  }
  // Do not enable gossip encryption or ACLs on a primary that is already federated. The existing secondaries lack the
  // gossip key and ACL tokens, and would be disconnected.
  return merged(baseOf(present, datacenter), { global: merged(needed, isFederated(present) ? {} : protection) })
}

/**
 * Whether a Helm release has its own CA or gossip key. To become a secondary, the release must replace its CA and
 * gossip key with the primary's.
 */
export function hasOwnCaOrGossipKey(present: HelmValues | undefined): boolean {
  const hasKeys =
    isOn(present, 'global.tls.enabled') ||
    isOn(present, 'global.gossipEncryption.autoGenerate') ||
    Boolean(at(present, 'global.gossipEncryption.secretName'))
  return hasKeys && !isSecondary(present)
}

/** Whether a release's values name another datacenter as the primary, or load a federation secret. */
function isSecondary(present: HelmValues | undefined): boolean {
  const named = (path: string) => String(at(present, path) ?? '').toLowerCase()
  // If `global.federation.primaryDatacenter` is not set, the chart uses the primary datacenter named in
  // `server.extraConfig`.
  const primary = named('global.federation.primaryDatacenter')
  if (primary === '') return isFederated(present) && listAt(present, 'server.extraVolumes').some(isFederationVolume)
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
  isOn(volume, 'load') && listAt(volume, 'items').some((item) => at(item, 'key') === 'serverConfigJSON')

/**
 * Returns a secondary's Helm values. ACLs and gossip encryption are enabled if the federation secret shows that the
 * primary uses them.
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
        : { manageSystemACLs: true, replicationToken: inSecret('acls.replicationToken', 'replicationToken') }),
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
  /** Whether the primary has ACLs enabled. */
  readonly acls: boolean
  readonly encryptsGossip: boolean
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
  const { datacenter, invitation, acls, encryptsGossip } = joining
  const needsKey = encryptsGossip && !at(present, 'global.gossipEncryption.secretName')
  const global = {
    federation: { invitation, createFederationSecret: false },
    acls: { createReplicationToken: false, ...(acls ? { manageSystemACLs: true } : {}) },
    ...(needsKey ? { gossipEncryption: { autoGenerate: true } } : {}),
  }
  return merged(baseOf(present, datacenter), { global })
}

/** Whether a release's values enable Consul namespaces. */
export const hasConsulNamespacesEnabled = (present: HelmValues | undefined): boolean =>
  isOn(present, 'global.enableConsulNamespaces')

/** Sets `global.enableConsulNamespaces`, unless `enable` is undefined. */
export const withConsulNamespaces = (values: HelmValues, enable: boolean | undefined): HelmValues =>
  enable === undefined ? values : withValue(values, 'global.enableConsulNamespaces', enable)

/**
 * Sets the generation, and leaves the features that it enables to the chart. A generated `true` would override the
 * release's explicit `false`, and would hide a missing migration from preflight.
 *
 * @param primary - for a secondary, the primary's settings. The generation enables nothing that the primary must have
 *   too, but lacks.
 */
export function withGeneration(
  generated: HelmValues,
  generation: string,
  present: HelmValues | undefined,
  primary?: ControllerSettings,
): HelmValues {
  if (generation === '') return generated
  let values = withValue(generated, 'global.defaults', generation)
  for (const { path, option, migration, isOn: isOnIn } of DEFAULTED_VALUES) {
    if (!resolveDefaults(generation)[option]) continue
    const isOffInPrimary = migration?.breaks.federation && primary && !isOnIn(primary)
    if (isOffInPrimary && !isOn(present, path)) values = withValue(values, path, false)
    else if (at(values, path) === true) values = withValue(values, path, at(present, path))
  }
  return values
}

/** Whether the values attach a release to external servers. */
export const usesExternalServers = (values: unknown): boolean => isOn(values, 'externalServers.enabled')
