/**
 * Reports which of a pod's optional packet rules are installed: to the servers in Envoy's bootstrap, and to
 * `hanse k8s check` in the init container's termination message. Servers use only the rules that a bootstrap lists.
 */
import { getServers } from 'node:dns'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { POD_RULES, type PodRule, type PodRuleResults } from '#base'
import type { Bootstrap } from '#xds'
import type { CommandContext } from '../command.ts'
import { nameServerObstacle } from '../connect/dns-rules.ts'
import { describePodRuleFailures } from '../connect/pod-rules.ts'

const TERMINATION_LOG = '/dev/termination-log'
/** Servers configure the SYN filter without asking, because its health checks are harmless without it. */
const LISTED_RULES = POD_RULES.filter((rule) => rule !== 'syn-filter')

const wantedRules = ({ flags }: CommandContext): readonly PodRule[] => LISTED_RULES.filter((rule) => flags.has(rule))

/** Parses the redirector's response. A rule that it does not mention counts as failed. */
export function parseRedirectorResults(context: CommandContext, body: string): PodRuleResults {
  const unknown = Object.fromEntries(
    wantedRules(context).map((rule) => [rule, "the node's redirector did not report it"]),
  )
  return { ...unknown, ...JSON.parse(body) }
}

/** Counts the DNS rules as failed if they miss the pod's name server, which the redirector cannot see. */
export function withNameServerCheck({ flags }: CommandContext, results: PodRuleResults): PodRuleResults {
  if (results['redirect-dns'] !== '') return results
  return { ...results, 'redirect-dns': nameServerObstacle(flags.string('dns-server') ?? '', getServers()) ?? '' }
}

/** Returns the bootstrap file's text with the installed rules; undefined if there are none. */
export async function bootstrapWithRules(file: string, results: PodRuleResults): Promise<string | undefined> {
  const installed = LISTED_RULES.filter((rule) => results[rule] === '')
  if (installed.length === 0) return undefined
  const { withPodRules } = await import('#xds')
  return JSON.stringify(withPodRules(readBootstrap(file), installed), undefined, 2)
}

/** Returns the results of an earlier run of the init container, whose termination message this run replaces. */
export async function earlierResults(context: CommandContext, file: string): Promise<PodRuleResults> {
  const wanted = wantedRules(context)
  if (wanted.length === 0) return {}
  const { podRulesOf } = await import('#xds')
  const installed = podRulesOf(readBootstrap(file))
  const reason = 'an earlier run of the init container failed or was interrupted'
  return Object.fromEntries(wanted.map((rule) => [rule, installed.includes(rule) ? '' : reason]))
}

const readBootstrap = (file: string): Bootstrap => JSON.parse(readFileSync(file, 'utf8'))

/** Logs the rules that are not installed, and puts them into the pod's status. */
export function reportFailures({ flags, warn }: CommandContext, results: PodRuleResults): void {
  const lines = describePodRuleFailures(results)
  for (const line of lines) warn(line)
  const file = flags.string('termination-log') ?? TERMINATION_LOG
  if (lines.length > 0 && existsSync(file)) writeFileSync(file, lines.join('\n'))
}
