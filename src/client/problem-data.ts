/**
 * The data of problems and of a call's hops. Rules and hints read it, so that messages can change. Pure.
 */
import type { PROBLEM_DATA_FIELDS } from '#codec'

/** The optional facts of a problem. */
export type ProblemData = { readonly [Field in keyof typeof PROBLEM_DATA_FIELDS]?: string }

/** The values of a problem's `Reason` that this release knows. */
export type ProblemReason =
  | (typeof FAILURES)[number][0]
  | 'holds-etcd'
  | 'server-outdated'
  | 'no-hub'
  | 'hub-unreachable'
  | 'behind-hub'
  | 'only-unready'
  /** The controller is that of the cluster that runs the servers. */
  | 'own-cluster'

/** The findings of hops whose remedy depends on the platform. */
export type HopCode =
  | 'NOT_IN_MESH'
  | 'PROXY_NOT_RUNNING'
  | 'PROXY_NOT_CURRENT'
  | 'PROXY_LACKS_ENDPOINTS'
  | 'POD_NOT_READY'
  | 'INTENTION_MISSING'
  | 'INTENTION_DENIES'
  | 'CALLER_BLOCKED'
  | 'GATEWAY_DOWN'
  | 'GATEWAY_BYPASSED'
  | 'FEDERATION_PROBLEM'
  | 'SERVICE_NOT_HTTP'
  | 'CALLS_FAILING'
  | 'PEER_INTENTIONS'

/** Returns only the data of a problem, with every field, as on the wire. */
export const problemDataOf = ({
  Server = '',
  Address = '',
  Reason = '',
  Datacenter = '',
  Peer = '',
  Proxy: proxy = '',
  Certificate = '',
  NotAfter = '',
}: ProblemData): Required<ProblemData> => ({
  Server,
  Address,
  Reason,
  Datacenter,
  Peer,
  Proxy: proxy,
  Certificate,
  NotAfter,
})

/** The most specific comes first, because an error quotes its cause. */
const FAILURES = [
  ['no-space', /no space|ENOSPC/i],
  ['no-path', /No path to datacenter|Remote DC has no server/i],
  ['expired', /expired/],
  ['no-store', /No cluster leader: etcd /],
  [
    'no-server',
    /ECONNREFUSED|ECONNRESET|EHOSTUNREACH|ENOTFOUND|connection refused|no response within|No cluster leader|no server/i,
  ],
] as const

/** Classifies the error behind a problem. It takes the text, because an error loses its code in RPC and HTTP. */
export const failureReasonOf = (error: string): ProblemReason | '' =>
  FAILURES.find(([, pattern]) => pattern.test(error))?.[0] ?? ''
