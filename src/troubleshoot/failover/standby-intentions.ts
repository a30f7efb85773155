/**
 * Checks whether a failover target would admit the services that call the primary target today.
 */
import { isDeepStrictEqual } from 'node:util'
import type { DiscoveryTarget, Intention } from '#codec'
import { evaluateIntentions } from '#mesh'
import type { TroubleshootClient } from '../client.ts'
import { diagnoseBlock } from '../diagnose-intention.ts'
import { diagnoseFailedQuery } from '../diagnose-service.ts'
import type { FetchFailure, FetchResult } from '../facts.ts'
import { checkCall, intentionsOf } from '../gather-call.ts'
import { brokenHop, type HopDiagnosis, unknownHop, workingHop } from '../hop.ts'
import type { Callers } from './observed-calls.ts'

const CONCURRENT_CALLERS = 4
const MAX_NAMED_CALLERS = 5

/** What a target does with one caller. */
interface Admission {
  readonly decision: 'allow' | 'deny' | 'by-request'
  /** The L7 permissions and JWT requirement, unless the target inherits them from another service of its pods. */
  readonly rules?: Pick<Intention, 'Permissions' | 'JWT'> | undefined
  readonly block?: HopDiagnosis | undefined
}

/** Returns a function that decides a caller. It reads the target's intentions once, when they are first needed. */
function admissionBy(client: TroubleshootClient, datacenter: string, target: DiscoveryTarget) {
  let fetched: Promise<FetchResult<readonly Intention[]>> | undefined
  const intentions = () => {
    fetched ??= intentionsOf(client, target)
    return fetched
  }
  async function decide(source: string): Promise<Admission | FetchFailure> {
    const [all, check] = await Promise.all([intentions(), checkCall(client, { source, datacenter }, target)])
    if ('error' in all) return all
    if ('error' in check) return check
    const { Allowed, Block } = check.value
    if (Block) return { decision: 'deny', block: diagnoseBlock(Block, target.Datacenter) }
    const { intention } = evaluateIntentions(all.value, { source, datacenter, defaultAllow: false })
    const rules = intention && { Permissions: intention.Permissions, JWT: intention.JWT }
    if (Allowed) return rules?.JWT ? { decision: 'by-request', rules } : { decision: 'allow' }
    if (rules?.Permissions?.length) return { decision: 'by-request', rules }
    const some = await checkCall(client, { source, datacenter }, target, true)
    return 'error' in some ? some : { decision: some.value.Allowed ? 'by-request' : 'deny' }
  }
  return { intentions, decide }
}

/** Lists the first few names, and counts the others. */
export function nameSome(names: readonly string[]): string {
  const more = names.length - MAX_NAMED_CALLERS
  return `${names.slice(0, MAX_NAMED_CALLERS).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

/** Compares the two targets' decisions. A caller that the primary target denies too would lose nothing. */
export async function diagnoseStandbyIntentions(
  client: TroubleshootClient,
  datacenter: string,
  { primary, standby }: Readonly<Record<'primary' | 'standby', DiscoveryTarget>>,
  { names, gap }: Callers,
): Promise<HopDiagnosis> {
  const [today, later] = [admissionBy(client, datacenter, primary), admissionBy(client, datacenter, standby)]
  const where = `${standby.Service} in ${standby.Datacenter}`
  const unread = (failure: FetchFailure) =>
    diagnoseFailedQuery('intention', `the intentions of ${standby.Datacenter}`, failure)
  const intentions = await later.intentions()
  if ('error' in intentions) return unread(intentions)
  const denied: string[] = []
  const differing: string[] = []
  const blocks: HopDiagnosis[] = []
  const failures: FetchFailure[] = []
  const compare = async (source: string) => {
    const next = await later.decide(source)
    if ('error' in next) failures.push(next)
    if ('error' in next || next.decision === 'allow') return
    const now = await today.decide(source)
    if ('decision' in now && now.decision === 'deny') return
    if (next.block) blocks.push(next.block)
    if (next.decision === 'deny') denied.push(source)
    else if (!next.rules || !('rules' in now && isDeepStrictEqual(now.rules, next.rules))) differing.push(source)
  }
  for (let at = 0; at < names.length && failures.length === 0; at += CONCURRENT_CALLERS)
    await Promise.all(names.slice(at, at + CONCURRENT_CALLERS).map(compare))
  const [[block], [failure]] = [blocks, failures]
  if (denied.length > 0) {
    const text = `${where} would deny ${nameSome(denied.sort())}`
    return block
      ? { ...block, Text: `${text}: ${block.Text}` }
      : brokenHop('intention', text, { Code: 'INTENTION_DENIES', Service: standby.Service })
  }
  if (failure) return unread(failure)
  if (differing.length > 0)
    return unknownHop('intention', `${where} may have other L7 or JWT rules for ${nameSome(differing.sort())}`)
  if (gap !== '') return unknownHop('intention', `cannot check the callers: ${gap}`)
  return workingHop('intention', `${where} denies no caller of the last hour`)
}
