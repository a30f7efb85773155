/**
 * Recovers the data of problems that arrive only as text, in Kubernetes Events and conditions. Pure.
 *
 * Frozen: these patterns match released texts. A new problem or hop sets its fields where it is created.
 */
import { failureReasonOf, type HopCode, type ProblemData, type ProblemReason, problemDataOf } from './problem-data.ts'
import type { CallDiagnosisHop } from './response-schemas.ts'

/** By problem code. Each group has the name of its field. */
const FIELDS: readonly (readonly [code: RegExp, text: RegExp])[] = [
  [/^(?:SERVER|DISK)_/, /^Server "(?<Server>[^"]+)"/],
  [/^SERVER_FAILED$/, /: "(?<Server>[^"]+)" at [^,]+$/],
  [/^GATEWAY_UNREACHABLE$/, /(?<Address>(?:[\w.-]{1,253}|\[[\da-f:]+\]):\d+)\b/],
  [/^GOSSIP_KEY_/, /datacenter "(?<Datacenter>[^"]+)"(?:[^"]*"(?<Peer>[^"]+)")?/],
  [/^MEMBER_(?:REMOVED|OUTDATED)$/, /^Datacenter "(?<Datacenter>[^"]+)"[^"]*"(?<Peer>[^"]+)"/],
  [/^TUNNEL_|^DATACENTER_SILENT$/, /^Outbound-only datacenter "(?<Datacenter>[^"]+)"(?:[^"]* hub "(?<Peer>[^"]+)")?/],
  [/^TUNNELS_UNSUPPORTED$/, /^Datacenter "(?<Datacenter>[^"]+)"/],
  [/CA_(?:ENDS|EXPIRED)$/, /(?<NotAfter>\d{4}-\d\d-\d\dT[\d:.]+Z)/],
]

const REASONS: readonly (readonly [ProblemReason, RegExp])[] = [
  ['holds-etcd', /\. It holds the data of etcd$/],
  ['server-outdated', /^These proxies use an outdated server/],
  ['no-hub', /because it has no hub/],
  ['hub-unreachable', /its hub "[^"]+" is unreachable/],
  ['behind-hub', /but its hub "[^"]+" does/],
  ['only-unready', /^Running, not ready(?:$|: (?:Readiness|Startup) probe)/],
]

const CERTIFICATES = [
  ['local CA', 'Local CA'],
  ['https', 'https.cert_file"'],
  ['grpc', 'grpc.cert_file"'],
  ['etcd client', 'etcd.cert_file"'],
  ['server', 'cert_file"'],
] as const

/** Returns a problem's own data if it has any, and otherwise what its text reveals. */
export function resolveProblemData(
  problem: ProblemData & { readonly Code: string; readonly Message: string },
): Required<ProblemData> {
  const own = problemDataOf(problem)
  if (Object.values(own).some((value) => value !== '')) return own
  const { Code, Message } = problem
  const groups = FIELDS.map(([code, text]) => (code.test(Code) ? text.exec(Message)?.groups : undefined))
  const [, id, node] = /"([^"]+)" on node "([^"]+)"/.exec(Message) ?? []
  return problemDataOf({
    ...groups.find((each) => each !== undefined),
    Reason: REASONS.find(([, text]) => text.test(Message))?.[0] ?? failureReasonOf(Message),
    Proxy: id === undefined ? '' : `${node}/${id}`,
    Certificate: CERTIFICATES.find(([, text]) => Message.includes(text))?.[0] ?? '',
  })
}

const COMMANDS: readonly (readonly [HopCode, string])[] = [
  ['NOT_IN_MESH', 'services register'],
  ['GATEWAY_DOWN', 'connect proxy -gateway'],
  ['PROXY_NOT_RUNNING', 'connect proxy'],
  ['PROXY_NOT_CURRENT', 'connect status'],
  ['CALLS_FAILING', 'traffic'],
  ['PROXY_LACKS_ENDPOINTS', 'acl token'],
  ['FEDERATION_PROBLEM', 'federation status'],
  ['FEDERATION_PROBLEM', 'catalog datacenters'],
]

function hopCodeOf({ Name, Text, Hint, Command }: CallDiagnosisHop): HopCode | '' {
  if (Name === 'upstream') return ''
  if (Name === 'traffic' && Hint.includes('service-defaults/')) return 'SERVICE_NOT_HTTP'
  if (Name === 'gateway' && Hint.includes('proxy-defaults')) return 'GATEWAY_BYPASSED'
  if (Name === 'endpoints' && Text.includes(' reports: Pod "')) return 'POD_NOT_READY'
  return COMMANDS.find(([, words]) => Command.startsWith(`hanse ${words}`))?.[0] ?? ''
}

/** Gives a hop without a code the one that its texts reveal. @param destination - the called service */
export function withHopCode(hop: CallDiagnosisHop, destination: string): CallDiagnosisHop {
  if (hop.Code !== '' || hop.State === 'works') return hop
  if (hop.Name !== 'intention' || hop.State !== 'broken') return { ...hop, Code: hopCodeOf(hop) }
  const Service = /^hanse intention create .* ([\w.-]+)$/.exec(hop.Command)?.[1] ?? destination
  return { ...hop, Service, Code: hop.Text.includes(` to "${Service}"`) ? 'INTENTION_DENIES' : 'INTENTION_MISSING' }
}
