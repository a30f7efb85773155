/**
 * Which problem of a status explains which, for `hanse federation status`, `hanse k8s status` and the UI. Pure.
 *
 * A consequence is not printed, so a rule must not match a problem that would remain after its cause is repaired.
 */
import type { ProblemData, ProblemReason } from './problem-data.ts'
import { resolveProblemData } from './text-adapter.ts'

/** What the rules know about a problem. */
export interface Symptom {
  readonly code: string
  readonly data?: ProblemData | undefined
  /** No rule sees it: it only stands in for missing data. */
  readonly text: string
  /** The datacenter that has the problem, or to which a connection fails. */
  readonly datacenter: string
  /** The Kubernetes object that has the problem, such as `pod NAME`. */
  readonly subject?: string
  /** The key ID of the certificate that expires. */
  readonly keyId?: string | undefined
  /** The key ID of the CA with which that certificate expires. */
  readonly endsWith?: string | undefined
}

type Facts = Omit<Symptom, 'text' | 'data'> & Required<ProblemData>
type Condition = (cause: Facts, effect: Facts) => boolean

interface Rule {
  readonly causes: readonly string[]
  readonly effects: readonly string[]
  /** All of them must hold. */
  readonly when: readonly Condition[]
}

const same =
  (field: keyof ProblemData): Condition =>
  (cause, effect) =>
    cause[field] !== '' && cause[field] === effect[field]
const hasReason =
  (...reasons: readonly ProblemReason[]): Condition =>
  (_, { Reason }) =>
    reasons.some((each) => each === Reason)

const sameDatacenter: Condition = (cause, effect) => cause.datacenter === effect.datacenter
const namesDatacenter: Condition = ({ Datacenter, Peer }, { datacenter }) =>
  datacenter !== '' && [Datacenter, Peer].includes(datacenter)
const issuedIt: Condition = ({ keyId }, { endsWith }) => Boolean(keyId) && keyId === endsWith
const holdsEtcd: Condition = ({ Reason }) => Reason === 'holds-etcd'
const isItsPod: Condition = ({ subject }, { Server }) => subject === `pod ${Server}`
const reportsNoSpace = hasReason('no-space')
const reportsExpiry = hasReason('expired')
const reportsNoServer = hasReason('no-server', 'no-store')
const reportsNoPath = hasReason('no-path')
const isOnlyUnready = hasReason('only-unready')
const sameMember = same('Datacenter')
const isItsHub: Condition = ({ datacenter }, { Reason, Peer }) => Reason === 'hub-unreachable' && Peer === datacenter
const isLocal: Condition = (_, { datacenter }) => datacenter === ''

const NO_CONNECTION = [
  'GATEWAY_MISSING',
  'GATEWAY_UNREACHABLE',
  'GATEWAY_WRONG',
  'DATACENTER_SILENT',
  'DATACENTER_UNKNOWN',
  'CA_DIFFERS',
  'CERTIFICATE_EXPIRED',
  'CERTIFICATE_NAME',
]
const NO_REPLICATION = ['NOT_COPIED', 'CONSUL_REPLICATION_STOPPED']
const NO_INVITATION = ['INVITATION_EXPIRED', 'INVITATION_INVALID', 'INVITATION_REFUSED']
const NO_BACKUP = ['BACKUP_LATE', 'BACKUP_OUTDATED']
const NO_ATTACHMENT = ['CLUSTER_REFUSED', 'EXTERNAL_SERVERS_UNREACHABLE']
const NO_RECONCILIATION = ['TASK_FAILING', 'RESOURCE_NOT_SYNCED']

const RULES: readonly Rule[] = [
  // Between datacenters
  { causes: [...NO_CONNECTION, 'ACL_MISSING_HERE'], effects: NO_REPLICATION, when: [sameDatacenter] },
  { causes: ['GATEWAY_UNREACHABLE'], effects: ['GATEWAY_UNREACHABLE'], when: [same('Address')] },
  {
    causes: ['GOSSIP_KEY_DIFFERS', 'GOSSIP_KEY_MISSING_HERE', 'GOSSIP_KEY_MISSING_THERE'],
    effects: ['DATACENTER_UNKNOWN'],
    when: [namesDatacenter],
  },
  { causes: ['MEMBER_REMOVED', 'MEMBER_OUTDATED'], effects: ['CA_DIFFERS', 'NOT_COPIED'], when: [namesDatacenter] },

  // Tunnels
  { causes: ['TUNNELS_NOT_ACCEPTED'], effects: ['DATACENTER_SILENT'], when: [hasReason('no-hub')] },
  { causes: NO_CONNECTION, effects: ['DATACENTER_SILENT'], when: [isItsHub] },
  { causes: ['TUNNEL_GATEWAY_MISSING', 'TUNNEL_DOWN'], effects: ['DATACENTER_SILENT'], when: [sameMember] },
  { causes: ['TUNNEL_GATEWAY_MISSING'], effects: ['TUNNEL_DOWN'], when: [sameMember] },
  { causes: ['TUNNEL_FAILING'], effects: ['DATACENTER_SILENT', 'SERVER_FAILED'], when: [sameDatacenter] },
  // Replies to gossip probes need the tunnel, so the member takes the hub's servers for failed.
  { causes: ['TUNNEL_DOWN'], effects: ['SERVER_FAILED', 'DATACENTER_UNKNOWN'], when: [sameDatacenter] },

  // Servers and their proxies
  { causes: ['SERVER_OUTDATED'], effects: ['PROXY_BEHIND'], when: [hasReason('server-outdated')] },
  { causes: ['PROXY_DISCONNECTED'], effects: ['SIDECAR_WITHOUT_RULES'], when: [same('Proxy')] },
  { causes: ['SERVER_OUTDATED'], effects: [...NO_BACKUP, 'NOT_COPIED'], when: [hasReason('no-store')] },

  // Space
  {
    causes: ['DISK_FULL', 'STORE_FULL'],
    effects: [...NO_BACKUP, 'NOT_COPIED', ...NO_RECONCILIATION],
    when: [reportsNoSpace],
  },
  { causes: ['DISK_FULL'], effects: ['SERVER_OUTDATED'], when: [same('Server'), holdsEtcd] },

  // Certificates
  {
    causes: ['CA_ENDS', 'CA_EXPIRED', 'CERTIFICATE_ENDS'],
    effects: ['CA_ENDS', 'CA_EXPIRED', 'CERTIFICATE_ENDS'],
    when: [issuedIt],
  },
  {
    causes: ['CA_EXPIRED'],
    effects: [
      'CERTIFICATE_EXPIRED',
      'CA_DIFFERS',
      'SERVER_SILENT',
      'SERVER_OUTDATED',
      ...NO_BACKUP,
      ...NO_RECONCILIATION,
    ],
    when: [reportsExpiry],
  },

  // Kubernetes
  { causes: ['CA_ENDS', 'CA_EXPIRED'], effects: ['CONTROLLER_CA_ENDS'], when: [same('NotAfter')] },
  { causes: ['SERVER_POD_DOWN'], effects: ['NO_SERVER_READY'], when: [sameDatacenter] },
  { causes: ['SERVER_POD_DOWN'], effects: ['SERVER_FAILED'], when: [sameDatacenter, isItsPod] },
  { causes: ['SERVER_POD_DOWN'], effects: ['SERVER_SILENT'], when: [isItsPod] },
  { causes: ['NO_SERVER_READY', 'SERVER_OUTDATED'], effects: NO_RECONCILIATION, when: [reportsNoServer] },
  { causes: ['CONTROLLER_POD_DOWN'], effects: ['NO_CONTROLLER_LEADER'], when: [] },
  { causes: ['NO_CONTROLLER_LEADER', 'NO_SERVER_READY'], effects: ['RESOURCE_PENDING'], when: [] },
  { causes: ['NO_CONTROLLER_LEADER'], effects: ['CONTROLLER_ABSENT'], when: [hasReason('own-cluster')] },
  { causes: NO_ATTACHMENT, effects: ['CONTROLLER_POD_DOWN', 'DNS_PROXY_POD_DOWN'], when: [isOnlyUnready] },
  { causes: NO_ATTACHMENT, effects: ['RESOURCE_PENDING'], when: [] },
  {
    causes: ['MEMBER_DATA_LOST'],
    effects: [...NO_INVITATION, ...NO_REPLICATION, ...NO_RECONCILIATION, 'RESOURCE_PENDING', 'CONTROLLER_ABSENT'],
    when: [],
  },
  { causes: ['MEMBER_DATA_LOST'], effects: ['CONTROLLER_POD_DOWN', 'NO_GATEWAY_READY'], when: [isOnlyUnready] },
  { causes: ['DNS_PROXY_POD_DOWN'], effects: ['NO_DNS_PROXY_READY'], when: [] },
  {
    causes: ['NO_GATEWAY_READY'],
    effects: ['GATEWAY_MISSING', 'GATEWAY_UNREACHABLE', 'PEERING_GATEWAY_MISSING'],
    when: [],
  },
  { causes: ['NO_GATEWAY_READY'], effects: ['TUNNEL_GATEWAY_MISSING'], when: [isLocal] },
  { causes: NO_CONNECTION, effects: NO_RECONCILIATION, when: [reportsNoPath] },
]

const factsOf = ({ text, data, ...rest }: Symptom): Facts => ({
  ...rest,
  ...resolveProblemData({ ...data, Code: rest.code, Message: text }),
})

/**
 * Maps each problem that follows from another to the code of its root cause. Of problems that explain each other, the
 * first is the root cause, so every consequence has one that is not in the map.
 */
export function findRootCauses<T>(problems: readonly T[], describe: (problem: T) => Symptom): ReadonlyMap<T, string> {
  const symptoms = new Map(problems.map((each) => [each, factsOf(describe(each))]))
  const byCode = Map.groupBy(symptoms.values(), ({ code }) => code)
  const causes = new Map<Facts, Facts>()
  const rootOf = (symptom: Facts): Facts => {
    const cause = causes.get(symptom)
    return cause ? rootOf(cause) : symptom
  }
  for (const effect of [...symptoms.values()].reverse()) {
    const [cause] = RULES.filter(({ effects }) => effects.includes(effect.code)).flatMap((rule) =>
      rule.causes
        .flatMap((code) => byCode.get(code) ?? [])
        .filter((each) => rootOf(each) !== effect && rule.when.every((holds) => holds(each, effect))),
    )
    if (cause) causes.set(effect, cause)
  }
  return new Map(
    [...symptoms].flatMap(([problem, symptom]) => (causes.has(symptom) ? [[problem, rootOf(symptom).code]] : [])),
  )
}
