/**
 * The part of `hanse k8s check` that says whether each failover would work now. The servers do the diagnosis.
 */
import {
  clientError,
  FAILOVER_REPORT_RESOURCE,
  type FailoverTargetDiagnosis,
  type HopCode,
  type HttpClient,
} from '#client'
import type { Finding } from '../cluster/finding.ts'

const READY_POD_HINT = "the target needs a ready pod with a sidecar; check the names in the failover's configuration"
const STATUS_HINT = 'run hanse k8s status for both clusters'

/** The servers write their hints for machines. */
const HINTS: Readonly<Record<string, string>> = {
  NOT_IN_MESH: READY_POD_HINT,
  POD_NOT_READY: READY_POD_HINT,
  PROXY_NOT_RUNNING: READY_POD_HINT,
  INTENTION_DENIES: "allow these callers in the ServiceIntentions that the target's cluster applies",
  FEDERATION_PROBLEM: STATUS_HINT,
  GATEWAY_DOWN: STATUS_HINT,
  GATEWAY_BYPASSED: 'set meshGateway.mode to "local" in the ProxyDefaults resource',
  // The findings of one peer are merged, so their hint must name no service.
  PEER_INTENTIONS: "the peer's operator can trace the call with hanse troubleshoot call",
} satisfies Partial<Record<HopCode, string>>

const notChecked = (text: string): Finding => ({ level: 'warning', what: 'failover', text: `not checked: ${text}` })

function findingOf({ Subject, Target, Hop: { State, Text, Doubt, Code, Hint } }: FailoverTargetDiagnosis): Finding {
  const hint = HINTS[Code] ?? Hint
  const about = { what: `failover of ${Subject} to ${Target}`, ...(hint !== '' && { hint }) }
  if (State === 'unknown') return { ...notChecked(Text.replace(/^cannot check /, '')), ...about }
  const level = State === 'broken' && Doubt === '' ? 'problem' : 'warning'
  return { level, text: `${Text}${Doubt && `, but ${Doubt}`}`, ...about }
}

/** Reports each failover target that would not work or could not be checked, and counts the others. */
export async function checkFailoverTargets(client: HttpClient): Promise<readonly Finding[]> {
  const report = await client.get(FAILOVER_REPORT_RESOURCE).catch((error: unknown) => {
    if (clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 404) return undefined
    throw error
  })
  if (report === undefined) return [notChecked('the servers are older than this command')]
  const { Targets, Unchecked } = report
  const others = Targets.filter(({ Hop }) => Hop.State !== 'works')
  const working = Targets.length - others.length
  const text = `${working} of ${Targets.length} targets would take the calls of the last hour`
  return [
    ...(working > 0 ? [{ level: 'ok', what: 'failover', text } as const] : []),
    ...others.map(findingOf),
    ...Unchecked.map(notChecked),
  ]
}
