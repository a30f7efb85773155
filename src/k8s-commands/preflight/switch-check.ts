/**
 * The preflight check of the switches that the shorthand `global.defaults` turns on in an installed release. The chart
 * itself refuses to turn a switch off by omission.
 */
import { type ControllerSettings, type HelmValues, meetsFederationPrerequisites } from '#kubernetes'
import { injectedPodsSummary } from '../cluster/dependents.ts'
import type { Finding } from '../cluster/finding.ts'
import { hasShorthand, isOmitted, SWITCHES } from '../helm/switches.ts'
import type { ReleaseUpgrade } from '../upgrade/installed-version.ts'

export const SWITCHES_CHECK = 'switches'

const turnedOnByShorthand = (before: ControllerSettings, after: ControllerSettings, values: HelmValues) =>
  SWITCHES.filter((each) => each.isOn(after) && !each.isOn(before) && isOmitted(values, each) && hasShorthand(values))

/**
 * Rejects the changes that need a migration first. An explicit value is never rejected, because that is how a user
 * migrates, or accepts the interruption.
 *
 * @param servers - how many the installed release has
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function checkSwitches(
  { before, after, values, tools, listPods }: ReleaseUpgrade,
  servers: number,
): Promise<readonly Finding[]> {
  const what = SWITCHES_CHECK
  const changed = turnedOnByShorthand(before, after, values)
  if (changed.length === 0) return []
  const dependents = [
    ['pods', (await injectedPodsSummary(before, tools, listPods))?.count],
    ['servers', servers > 1 && `the release has ${servers} servers`],
    ['federation', meetsFederationPrerequisites(before) && 'the release has mesh gateways for federation'],
  ] as const
  return changed.map(({ path, feature, effect, breaks, guide }): Finding => {
    const change = `enables ${feature} (${path})`
    const reasons = dependents.flatMap(([dependent, found]) =>
      found && breaks[dependent] ? [`${found}: ${breaks[dependent]}`] : [],
    )
    if (reasons.length === 0) return { level: 'ok', what, text: `${change}: ${effect}` }
    const hint = `follow ${guide} first, or set ${path} to false`
    return { level: 'problem', what, text: `${change}, but ${reasons.join('; ')}`, hint }
  })
}
