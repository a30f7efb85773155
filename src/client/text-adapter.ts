/**
 * Recovers the data of problems that arrive only as text, in Kubernetes Events and conditions. Pure.
 *
 * Frozen: these patterns match released texts. A new problem or hop sets its fields where it is created.
 */
import { failureReasonOf, type ProblemData, type ProblemReason, problemDataOf } from './problem-data.ts'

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
