/**
 * Runs `hanse k8s install` and `verify` on a pair of clusters, and applies the remedies that they print.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { VerifyFinding } from '#k8s-commands'
import type { Clusters } from '../kube/clusters.ts'
import { seconds } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'

export const VERIFY = new Page('docs/operations/verify.md').example('verify').command

const LOCAL_CHECKS = [
  'admission',
  'pods',
  'mTLS',
  'redirection',
  'caller address',
  'split',
  'mesh names',
  'large transfer',
  'deny',
]
const REMOTE_CHECKS = ['call', 'large transfer', 'failover']

export const nameOf = ({ from, to, what }: VerifyFinding): string => `${from}${to ? ` to ${to}` : ''}: ${what}`

/** @returns the warnings and problems */
export function verify(t: TestContext, clusters: Clusters, command = VERIFY): readonly VerifyFinding[] {
  const startedMs = performance.now()
  const status = Number(clusters.sh(`${command} -format json > findings.json; echo $?`))
  const { findings }: { findings: VerifyFinding[] } = JSON.parse(clusters.sh('cat findings.json'))
  const others = findings.filter(({ level }) => level !== 'ok')
  t.diagnostic(`${command}: ${seconds(performance.now() - startedMs)}, ${JSON.stringify(others)}`)
  assert.equal(status, Number(others.some(({ level }) => level === 'problem')))
  return others
}

/** Asserts that the output of `federate` or `verify` shows every check as passed. */
export function assertAllPassed(output: string): void {
  for (const [from, to] of [
    ['dc1', 'dc2'],
    ['dc2', 'dc1'],
  ]) {
    const names = [
      ...LOCAL_CHECKS.map((what) => `${from}: ${what}`),
      ...REMOTE_CHECKS.map((what) => `${from} to ${to}: ${what}`),
    ]
    for (const name of names) assert.match(output, new RegExp(`^ok +${name}: `, 'm'))
  }
  assert.doesNotMatch(output, /^(?:WARNING|PROBLEM)/m)
}

/** Upgrades a release with Helm. */
export function setValues(clusters: Clusters, { from, values = {} }: Pick<VerifyFinding, 'from' | 'values'>): void {
  const flags = Object.entries(values).map(([path, value]) => `--set ${path}=${value}`)
  clusters.sh(
    `helm upgrade consul "$(hanse k8s chart)" --kube-context ${from} --namespace consul --reuse-values ${flags.join(' ')}`,
  )
}

/** Runs the README's commands that follow the installation. */
export function assertReadmeCalls(clusters: Clusters): void {
  const commands = new Page('README.md').commands('federate').filter((command) => command.includes('kubectl'))
  assert.match(commands.map((command) => clusters.sh(command)).at(-1) ?? '', /^hello from server-\S+\n$/)
}
