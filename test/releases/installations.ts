/**
 * The combinations of an earlier release and its `defaults` setting that the tests start from.
 */
import { defaultsOf, PREVIOUS_RELEASE, type Release } from './released.ts'

export interface Installation {
  readonly release: Release
  /** Empty if unset. */
  readonly defaults: string
  /** For the names of tests. */
  readonly name: string
  /** Whether it can run beside this release. Otherwise all servers stop for the upgrade, and there is no rollback. */
  readonly isRolling: boolean
}

/** Returns the installations of some releases. The previous release also has one without a generation. */
export const installationsOf = (releases: readonly Release[]): readonly Installation[] =>
  releases.flatMap((release) => {
    const isRolling = release === PREVIOUS_RELEASE
    return [defaultsOf(release), ...(isRolling ? [''] : [])].map((defaults) => {
      const name = isRolling ? `${release} with defaults ${defaults || 'unset'}` : release
      return { release, defaults, name, isRolling }
    })
  })

/** The installations for tests of mixed versions and rollbacks. */
export const PREVIOUS_INSTALLATIONS = installationsOf([PREVIOUS_RELEASE])
