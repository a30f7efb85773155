/**
 * The part of `hanse k8s check` that says whether each failover would work now, and names the missing backends of
 * splits and routes. The servers do the diagnosis.
 */
import {
  clientError,
  FAILOVER_REPORT_RESOURCE,
  type FailoverTargetDiagnosis,
  type HopCode,
  type HttpClient,
} from '#client'
import { SCOPE_ANNOTATION } from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'

const READY_POD_HINT = "the target needs a ready pod with a sidecar; check the names in the failover's configuration"
const BACKEND_HINT = `start a ready pod with a sidecar for the backend, or change the resource; to keep another cluster's resource there, annotate it with ${SCOPE_ANNOTATION}: cluster`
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

function findingOf(what: string, { State, Text, Doubt }: FailoverTargetDiagnosis['Hop'], hint: string): Finding {
  const about = { what, ...(hint !== '' && { hint }) }
  if (State === 'unknown') return { ...notChecked(Text.replace(/^cannot check /, '')), ...about }
  const level = State === 'broken' && Doubt === '' ? 'problem' : 'warning'
  return { level, text: `${Text}${Doubt && `, but ${Doubt}`}`, ...about }
}

const failoverFinding = ({ Subject, Target, Hop }: FailoverTargetDiagnosis) =>
  findingOf(`failover of ${Subject} to ${Target}`, Hop, HINTS[Hop.Code] ?? Hop.Hint)

function backendFinding({ Subject, Target, Hop }: FailoverTargetDiagnosis): Finding {
  const lacksPods = Hop.State === 'broken' && !Target.includes(' in peer ')
  return findingOf(`${Subject} to ${Target}`, Hop, lacksPods ? BACKEND_HINT : (HINTS[Hop.Code] ?? Hop.Hint))
}

/** Reports each failover target and backend that would not work or could not be checked. */
export async function checkFailoverTargets(client: HttpClient): Promise<readonly Finding[]> {
  const report = await client.get(FAILOVER_REPORT_RESOURCE).catch((error: unknown) => {
    if (clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 404) return undefined
    throw error
  })
  if (report === undefined) return [notChecked('the servers are older than this command')]
  const { Targets, Backends, Unchecked } = report
  const others = Targets.filter(({ Hop }) => Hop.State !== 'works')
  const working = Targets.length - others.length
  const text = `${working} of ${Targets.length} targets would take the calls of the last hour`
  return [
    ...(working > 0 ? [{ level: 'ok', what: 'failover', text } as const] : []),
    ...others.map(failoverFinding),
    ...Backends.map(backendFinding),
    ...Unchecked.map(notChecked),
  ]
}
