/**
 * The command and the image of the previous release, built from the git history, and the way back to it.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PREVIOUS_RELEASE, releasedProgram } from '../releases/released.ts'
import type { Clusters } from './clusters.ts'

/** The path of its `hanse` command. */
export const previousProgram = (): string => releasedProgram(PREVIOUS_RELEASE)

const checkout = () => join(previousProgram(), '..', '..', '..')

/** Its version, which is also its image's tag. */
export const previousVersion = (): string => JSON.parse(readFileSync(join(checkout(), 'package.json'), 'utf8')).version

/** Builds its image once per machine, and loads it into the clusters. */
export function loadPreviousImage(clusters: Clusters): void {
  const [tool, image] = ['"$KUBE_HARNESS/image"', `hanse:${previousVersion()}`]
  clusters.sh(`${tool} list | grep -qF 'library/${image} ' || flock ${tool} ${tool} build -t ${image} '${checkout()}'`)
  clusters.sh(`${tool} load \${HANSE_KUBE_CONTEXTS//,/ } -- ${image}`)
}

/** Returns a cluster to its last revision of the previous release. */
export function rollBack(clusters: Clusters, context: string): void {
  const release = `--kube-context ${context} --namespace consul`
  const history: { revision: number; app_version: string }[] = JSON.parse(
    clusters.sh(`helm history consul ${release} --output json`),
  )
  const last = history.findLast(({ app_version }) => app_version === previousVersion())
  clusters.sh(`helm rollback consul ${last?.revision} ${release}`)
}

/** Waits until each cluster runs only this version, and is healthy in the view of this `hanse` command. */
export async function untilRunning(clusters: Clusters, program: string, version: string): Promise<void> {
  for (const context of clusters.names) {
    const images = `kubectl get pods --context ${context} --namespace consul -o jsonpath='{..image}'`
    await clusters.until(`${context} runs ${version}`, images, (text) => {
      assert.deepEqual(new Set(text.match(/hanse:\S+/g)), new Set([`hanse:${version}`]))
      return true
    })
    await clusters.until(`${context} is healthy`, `'${program}' k8s status -context ${context}`)
  }
}
