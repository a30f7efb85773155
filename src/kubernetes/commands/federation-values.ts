/**
 * The values with which `hanse k8s federate` installs or upgrades a release. Pure.
 *
 * Helm forgets each value that an upgrade does not give again, so those of a release that exists are the base, and what federation
 * needs is laid over them.
 */
import type { FederationSecret } from '#federation'
import { isValues, type Values } from './releases.ts'

/** What a secondary is told of its federation. */
export interface Joining {
  readonly datacenter: string
  readonly secret: FederationSecret
  readonly secretName: string
  /** The URL of its Kubernetes API, as the kubeconfig has it. */
  readonly apiUrl: string
}

/** As helm does it: later ones win, sections are merged, and lists are replaced. */
function merged(...layers: readonly Values[]): Values {
  const all = new Map<string, unknown>()
  for (const [key, value] of layers.flatMap((layer) => Object.entries(layer))) {
    const below = all.get(key)
    all.set(key, isValues(below) && isValues(value) ? merged(below, value) : value)
  }
  return Object.fromEntries(all)
}

const at = (values: unknown, path: string): unknown =>
  path.split('.').reduce((section, key) => (isValues(section) ? section[key] : undefined), values)

/** The chart takes text for a switch as well. */
const isOn = (values: unknown, path: string): boolean => String(at(values, path)).trim().toLowerCase() === 'true'

const listAt = (values: unknown, path: string): readonly unknown[] => {
  const list = at(values, path)
  return Array.isArray(list) ? list : []
}

const isFederated = (present: Values | undefined): boolean => isOn(present, 'global.federation.enabled')

/** What both sides begin with. Only a new release is named: under another name, servers would begin with empty volumes. */
function baseOf(present: Values | undefined, datacenter: string): Values {
  const injection = { connectInject: { enabled: true } }
  const own = present ?? { global: { name: 'consul' } }
  return merged(isFederated(present) ? merged(injection, own) : merged(own, injection), {
    meshGateway: { enabled: true },
    global: { datacenter, tls: { enabled: true }, federation: { enabled: true } },
  })
}

/** The values of the primary. @param present - those of its release; undefined where there is none */
export function primaryValues(present: Values | undefined, datacenter: string): Values {
  const needed = { federation: { createFederationSecret: true }, acls: { createReplicationToken: true } }
  const hasKey = Boolean(at(present, 'global.gossipEncryption.secretName'))
  const protection = {
    acls: { manageSystemACLs: true },
    ...(hasKey ? {} : { gossipEncryption: { autoGenerate: true } }),
  }
  // The secondaries that it has already would be cut off by a key or by tokens that they do not have.
  return merged(baseOf(present, datacenter), { global: merged(needed, isFederated(present) ? {} : protection) })
}

/** Whether a release has an authority or a gossip key that is not of a primary, and that it cannot keep as a secondary. */
export function hasOwnKeys(present: Values | undefined): boolean {
  const hasKeys =
    isOn(present, 'global.tls.enabled') ||
    isOn(present, 'global.gossipEncryption.autoGenerate') ||
    Boolean(at(present, 'global.gossipEncryption.secretName'))
  return hasKeys && !isSecondary(present)
}

function isSecondary(present: Values | undefined): boolean {
  const named = (path: string) => String(at(present, path) ?? '').toLowerCase()
  // Without a name of the primary, the chart takes the one in server.extraConfig.
  const primary = named('global.federation.primaryDatacenter')
  if (primary === '') return isFederated(present) && listAt(present, 'server.extraVolumes').some(isFederationVolume)
  return isFederated(present) && primary !== (named('global.datacenter') || 'dc1')
}

const isFederationVolume = (volume: unknown): boolean =>
  isOn(volume, 'load') && listAt(volume, 'items').some((item) => at(item, 'key') === 'serverConfigJSON')

/**
 * The values of a secondary. Access control and encrypted gossip are on where the primary has them, which its secret tells.
 *
 * @param present - those of its release; undefined where there is none
 */
export function secondaryValues(present: Values | undefined, joining: Joining): Values {
  const { datacenter, secret, secretName, apiUrl } = joining
  const volumes = listAt(present, 'server.extraVolumes')
  const replaced = volumes.filter((volume) => isFederationVolume(volume) || at(volume, 'name') === secretName)
  /** A secondary that has something of the primary in a Secret of its own goes on with that one. */
  const inSecret = (path: string, secretKey: string): Values => {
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
      // Whoever has named another URL knows better than the kubeconfig how the primary gets there.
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
  // Later files of settings win over earlier ones, so it stays where it was.
  const place = replaced.length === 0 ? 0 : volumes.indexOf(replaced[0])
  extraVolumes.splice(place, 0, { type: 'secret', name: secretName, items, load: true })
  return merged(baseOf(present, datacenter), { global, server: { extraVolumes } })
}
