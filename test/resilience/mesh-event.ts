/**
 * What an event of the suite consists of.
 */
import type { Random } from '#base'
import type { Federation } from './federation.ts'
import type { Context } from './manifests.ts'

/**
 * One change. The suite waits until the clusters have settled after it.
 *
 * @param checkDeny - checks that a new deny takes effect now, and removes it again
 */
export type Step = (federation: Federation, random: Random, checkDeny: () => Promise<void>) => unknown

/** Something that happens to a running mesh. */
export interface MeshEvent {
  /** The row's title in the table of results. */
  readonly title: string
  readonly steps: readonly Step[]
  /** Changes that are not judged. The callers reconnect after each. */
  readonly setUp?: (federation: Federation) => void
  readonly tearDown?: (federation: Federation) => void
  /** The cluster whose callers use the mode `remote`. */
  readonly bypassesOwnGateways?: Context
  /** Calls may fail, but hardly more than without the mesh. */
  readonly isOutage?: boolean
  /** Whether the outage leaves some routes no instance at all. */
  readonly stopsAllCalls?: boolean
  readonly killsContainers?: boolean
  /** How many filter chains of one Envoy may come and go within a step. */
  readonly briefChains?: number
  /** The drains that the manual announces. */
  readonly expectedDrains?: RegExp
}
