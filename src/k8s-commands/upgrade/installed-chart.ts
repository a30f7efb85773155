/**
 * Decides whether this version's chart may replace the chart of an installed release. Helm itself replaces any.
 */
import { HANSE_VERSION } from '#base'
import { compareVersions } from '#codec'
import { isHanseChart, type ListedRelease } from '../cluster/releases.ts'

/** Says what is wrong with the release, as the rest of a sentence about it; undefined if it can be upgraded. */
export function findUpgradeObstacle(listed: ListedRelease) {
  const { chart, app_version: version, status } = listed
  if (!isHanseChart(listed)) {
    const advice =
      status === 'uninstalled'
        ? 'only its history remains, which "helm uninstall" removes'
        : "to replace Consul's chart, see docs/guides/migrate-from-consul-on-kubernetes.md. Use Helm for any other"
    return { reason: `was installed with the chart "${chart}"`, advice }
  }
  if (compareVersions(version, HANSE_VERSION) <= 0) return undefined
  const advice = `install the command of Hanse ${version} or later. To downgrade, see docs/upgrading/rollback.md`
  return { reason: `has Hanse ${version}, and this command would downgrade it to ${HANSE_VERSION}`, advice }
}
