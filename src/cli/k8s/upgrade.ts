/**
 * `hanse k8s upgrade`: changes a release's values or version with the bundled chart.
 */
import { systemClock, systemRandom } from '#base'
import type { Command } from '../command.ts'
import {
  BUNDLED_CHART_PATH,
  createKubectlAndHelm,
  KUBERNETES_CLUSTER_FLAGS,
  printFindings,
  upgradeCheck,
} from '../k8s-flags.ts'

const DEFAULT_TIMEOUT_MS = 600_000

export const command: Command = {
  name: 'k8s upgrade',
  help: `Upgrades a release to this command's version, with the bundled chart, and changes the values that you pass. The release keeps
its other values, and its image's registry. If its global.image has the tag of an earlier version, the
tag becomes this version's. The command never downgrades, and a rolling upgrade is supported only from the previous release.
TLS, ACLs, gossip encryption and namespaces change only if you pass a value for that.
Runs the preflight checks first, and changes nothing if they find a problem. Then waits until the chart's pods are replaced and ready.
If the command is interrupted, run it again to resume. Needs Helm 3.13 or later.`,
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    set: {
      kind: 'list',
      value: 'key=value',
      help: 'Helm value, as with helm --set; repeatable. Overrides the values files',
    },
    values: { kind: 'list', value: 'file', help: "Helm values file, merged into the release's values; repeatable" },
    defaults: {
      kind: 'string',
      value: '0.6',
      help: 'Set the shorthand global.defaults, which turns on the switches that the values omit',
    },
    'dry-run': { kind: 'bool', help: 'Run only the preflight checks, which report what the upgrade would interrupt' },
    timeout: {
      kind: 'string',
      value: 'duration',
      help: 'How long to wait for the pods; 0s does not wait (default: 10m)',
    },
  },
  async run(context) {
    const { flags, print, signal } = context
    const { upgradeRelease } = await import('#k8s-commands')
    const options = {
      tools: await createKubectlAndHelm(context),
      release: flags.string('release') ?? 'consul',
      chart: BUNDLED_CHART_PATH,
      valuesFiles: flags.list('values'),
      set: flags.list('set'),
      defaults: flags.string('defaults') || undefined,
      upgradeCheck,
      isDryRun: flags.bool('dry-run'),
      timeoutMs: flags.durationMs('timeout') ?? DEFAULT_TIMEOUT_MS,
    }
    await upgradeRelease(options, {
      clock: systemClock,
      random: systemRandom,
      signal,
      print,
      report: (findings) => printFindings(findings, print),
    })
    return 0
  },
}
