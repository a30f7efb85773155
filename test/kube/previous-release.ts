/**
 * The command and the image of the previous release, built from the git history.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Clusters } from '../kube/clusters.ts'
import { defaultsOf, RELEASES, releasedProgram } from '../releases/released.ts'
import { CONTEXTS } from './manifests.ts'

const RELEASE = RELEASES.at(-1) ?? assert.fail('there is no release')

/** Its newest generation. */
export const PREVIOUS_DEFAULTS = defaultsOf(RELEASE)

/** The path of its `hanse` command. */
export const previousProgram = (): string => releasedProgram(RELEASE)

const checkout = () => join(previousProgram(), '..', '..', '..')

/** Its version, which is also its image's tag. */
export const previousVersion = (): string => JSON.parse(readFileSync(join(checkout(), 'package.json'), 'utf8')).version

/** Builds its image once per machine, and loads it into the clusters. */
export function loadPreviousImage(clusters: Clusters): void {
  const [tool, image] = ['"$KUBE_HARNESS/image"', `hanse:${previousVersion()}`]
  clusters.sh(`${tool} list | grep -qF 'library/${image} ' || flock ${tool} ${tool} build -t ${image} '${checkout()}'`)
  clusters.sh(`${tool} load ${CONTEXTS.join(' ')} -- ${image}`)
}
