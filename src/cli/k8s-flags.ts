/**
 * Flags and output formatting shared by the `hanse k8s` commands.
 */
import { fileURLToPath } from 'node:url'
import { continueLines, rejectShorthandOff, systemClock } from '#base'
import type { ClusterTools, Finding, UpgradeCheck } from '#k8s-commands'
import type { CommandContext, FlagSpecs, Flags } from './command.ts'
import { firstSubjects, sampleFindings } from './finding-samples.ts'
import { humanDuration } from './human-duration.ts'
import { omittedConsequences } from './omitted-consequences.ts'

/** Path of the bundled Helm chart, in either a source checkout or an installed Hanse package. */
export const BUNDLED_CHART_PATH = fileURLToPath(new URL('../../charts/hanse', import.meta.url))

export const KUBERNETES_CLUSTER_FLAGS: FlagSpecs = {
  context: { kind: 'string', value: 'name', help: 'kubeconfig context (default: the current context)' },
  namespace: { kind: 'string', value: 'name', help: 'Namespace of the Helm release (default: consul)' },
  release: { kind: 'string', value: 'name', help: 'Name of the Helm release (default: consul)' },
}

/** For the diagnostic commands, which otherwise log in with the user's strongest role. */
export const MANAGEMENT_TOKEN_FLAG: FlagSpecs = {
  'use-management-token': { kind: 'bool', help: 'Read the management token from its Secret instead of logging in' },
}

export const accessFromFlags = (flags: Flags) => (flags.bool('use-management-token') ? 'management-token' : undefined)

/** For the commands that create an installation. */
export const IGNORED_DEFAULTS_FLAG: FlagSpecs = {
  defaults: {
    kind: 'string',
    value: '0.6',
    help: 'Has no effect, because the command writes the four switches itself',
  },
}

/** @throws DEFAULTS_UNKNOWN, DEFAULTS_UNPROTECTED */
export const checkIgnoredDefaultsFlag = (flags: Flags): void =>
  rejectShorthandOff(
    flags.string('defaults'),
    'set global.tls.enabled, global.acls.manageSystemACLs, global.gossipEncryption.autoGenerate or global.enableConsulNamespaces to false in the Helm values',
  )

/** For the commands that can upgrade a release. */
export const upgradeCheck: UpgradeCheck = async (upgrade) =>
  (await import('#upgrade-checks')).checkKubernetesUpgrade(upgrade)

export const FINDINGS_FORMAT_FLAG: FlagSpecs = {
  format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
}

/** Creates the kubectl and Helm wrappers for the cluster that the flags select. */
export async function createKubectlAndHelm(
  { flags, signal }: CommandContext,
  context: string | undefined = flags.string('context'),
): Promise<ClusterTools> {
  const { ClusterTools: Tools } = await import('#k8s-commands')
  return new Tools({ context, namespace: flags.string('namespace') ?? 'consul', signal })
}

const LEVELS: Readonly<Record<Finding['level'], string>> = { ok: 'ok     ', warning: 'WARNING', problem: 'PROBLEM' }

/** The exit status of a command that reports these findings. */
export const exitStatusOf = (findings: readonly Finding[]): number =>
  findings.some(({ level }) => level === 'problem') ? 1 : 0

/**
 * Returns a function that prints findings as `-format` selects, and returns the exit status.
 * @throws FLAG_VALUE
 */
export function createFindingsPrinter({
  flags,
  print,
  stdout,
}: Pick<CommandContext, 'flags' | 'print' | 'stdout'>): (findings: readonly Finding[]) => number {
  const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
  return (findings) => {
    // Scripts search the text for an object's name, so only a terminal gets a sample.
    if (!isJson) return printFindings(findings, print, { isSampled: 'isTTY' in stdout && stdout.isTTY === true })
    print(JSON.stringify({ findings }, undefined, 2))
    return exitStatusOf(findings)
  }
}

/** Prints the findings, with warnings and problems last, and without those that follow from another. @returns the exit status */
export function printFindings(
  findings: readonly Finding[],
  print: (line: string) => void,
  { isSampled = false } = {},
): number {
  const nowMs = systemClock.wallMs()
  const line = ({ level, what, text }: Finding) =>
    `${LEVELS[level]}  ${isSampled ? firstSubjects(what) : what}: ${text}`
  const shown = findings.filter(({ causedBy }) => causedBy === undefined)
  const of = (wanted: Finding['level']) => shown.filter(({ level }) => level === wanted)
  const printField = (text: string) => print(continueLines(text, '         '))
  for (const finding of of('ok')) printField(line(finding))
  const faults = [...of('warning'), ...of('problem')]
  const listed = isSampled ? sampleFindings(faults) : faults
  for (const finding of listed) {
    printField(line(finding))
    const sinceMs = Date.parse(finding.since ?? '')
    if (!Number.isNaN(sinceMs))
      printField(`         since: ${finding.since}, ${humanDuration((nowMs - sinceMs) / 1000)} ago`)
    if (finding.cause !== undefined) printField(`         likely cause: ${finding.cause}`)
    if (finding.hint !== undefined) printField(`         hint: ${finding.hint}`)
    for (const each of finding.manifest?.trimEnd().split('\n') ?? []) print(`           ${each}`)
  }
  if (listed.length < faults.length) {
    const hidden = (level: Finding['level']) => of(level).length - listed.filter((each) => each.level === level).length
    print(
      `Not shown: ${hidden('problem')} more problems and ${hidden('warning')} more warnings. To see all, redirect the output.`,
    )
  }
  for (const note of omittedConsequences(findings.length - shown.length)) print(note)
  return exitStatusOf(findings)
}
