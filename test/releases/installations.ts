/**
 * The installations of earlier releases: a release, with the generation of defaults that its users chose. An upgrade keeps
 * their configuration files.
 */
import type { Datacenter, DatacenterOptions } from '../support/datacenter.ts'
import { TestBed } from '../support/federation.ts'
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

/** A test bed whose datacenters have an installation's generation. ACLs are off unless their settings turn them on. */
export class InstallationBed extends TestBed {
  readonly #settings: object

  constructor({ defaults }: Pick<Installation, 'defaults'>) {
    super()
    // Releases before 0.3.0 reject the key.
    this.#settings = defaults ? { defaults, acl: { enabled: false } } : {}
  }

  override make(options: Partial<DatacenterOptions> & { readonly name: string }): Promise<Datacenter> {
    return super.make({ ...options, settings: { ...this.#settings, ...options.settings } })
  }
}
