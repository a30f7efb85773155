/**
 * `hanse k8s verify`: tests installations with real pods and calls.
 */
import { HOUR_MS, systemClock, systemRandom } from '#base'
import type { ClusterTools, VerifyFinding, VerifyOptions } from '#k8s-commands'
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { createKubectlAndHelm, exitStatusOf, KUBERNETES_CLUSTER_FLAGS, printFindings } from '../k8s-flags.ts'

const MAX_DURATION_MS = HOUR_MS

/** @throws FLAG_VALUE */
function durationOf(flags: Flags, flag: string): number | undefined {
  const ms = flags.durationMs(flag)
  if (ms === undefined || (ms >= 1_000 && ms <= MAX_DURATION_MS)) return ms && Math.round(ms)
  throw cliError('FLAG_VALUE', { flag, value: flags.string(flag) ?? '', wanted: 'a duration from 1s to 1h' })
}

/** Verifies the clusters. Prints each success at once, and the warnings and problems at the end. */
export async function verifyAndPrint(
  clusters: readonly ClusterTools[],
  options: VerifyOptions,
  { print, signal }: Pick<CommandContext, 'print' | 'signal'>,
): Promise<readonly VerifyFinding[]> {
  const { verifyClusters } = await import('#k8s-commands')
  const show = (findings: readonly VerifyFinding[]) =>
    printFindings(
      findings.map((each) => ({ ...each, what: `${each.from}${each.to ? ` to ${each.to}` : ''}: ${each.what}` })),
      print,
    )
  const findings: VerifyFinding[] = []
  const report = (finding: VerifyFinding) => {
    findings.push(finding)
    if (finding.level === 'ok') show([finding])
  }
  try {
    await verifyClusters(clusters, options, { clock: systemClock, random: systemRandom, signal, print, report })
  } finally {
    show(findings.filter(({ level }) => level !== 'ok'))
  }
  return findings
}

export const command: Command = {
  name: 'k8s verify',
  help: `Starts two pods from Hanse's image in a temporary namespace of each cluster, and observes admission, redirection, mTLS, a deny,
a split by ClusterIP, mesh names, the caller's address and a large transfer. With several clusters, also tests calls and failover in
each direction. Each failure names its likely cause and the fix. Deletes the namespace at the end, and after an interruption.`,
  exits: { 1: 'a check failed' },
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    context: {
      kind: 'list',
      value: 'name',
      help: 'kubeconfig context of a cluster; repeatable (default: the current context)',
    },
    release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
    idle: {
      kind: 'string',
      value: 'duration',
      help: 'Also hold an idle TCP connection between the clusters for this long, such as 6m',
    },
    timeout: {
      kind: 'string',
      value: 'duration',
      help: 'How long the pods may take to start (default: 1m). A failing call is retried for a third of that',
    },
    'test-namespace': {
      kind: 'string',
      value: 'name',
      help: 'Name of the temporary namespace, which must not exist in any cluster of the federation (default: hanse-verify- and a random suffix)',
    },
    label: { kind: 'list', value: 'key=value', help: 'Label for the temporary namespace and its objects; repeatable' },
    format: {
      kind: 'string',
      value: 'pretty or json',
      help: 'Output format (default: pretty). With json, progress goes to standard error',
    },
  },
  async run(context) {
    const { flags, signal } = context
    const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
    const contexts = flags.has('context') ? [...new Set(flags.list('context'))] : [undefined]
    const options = {
      release: flags.string('release'),
      namespace: flags.string('test-namespace'),
      labels: Object.fromEntries(flags.pairs('label')),
      timeoutMs: durationOf(flags, 'timeout'),
      idleMs: durationOf(flags, 'idle'),
    }
    if (options.idleMs && contexts.length < 2)
      throw cliError('ARGUMENTS', { message: 'The -idle flag needs two clusters: repeat -context' })
    if (options.namespace !== undefined && !/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(options.namespace))
      throw cliError('FLAG_VALUE', { flag: 'test-namespace', value: options.namespace, wanted: 'a DNS label' })
    const clusters = await Promise.all(contexts.map((name) => createKubectlAndHelm(context, name)))
    const print = isJson ? context.warn : context.print
    const findings = await verifyAndPrint(clusters, options, { print, signal })
    const count = (wanted: string) => findings.filter(({ level }) => level === wanted).length
    print(`Passed: ${count('ok')}, failed: ${count('problem')}, warnings: ${count('warning')}`)
    if (isJson) context.print(JSON.stringify({ findings }, undefined, 2))
    return exitStatusOf(findings)
  },
}
