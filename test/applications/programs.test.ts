/**
 * Tests that real databases and brokers run in the mesh unchanged, with one test for each file in `programs/`.
 * `scripts/applications.mjs` provides the clusters and the options.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { Clusters } from '../kube/clusters.ts'
import { acquireFederation } from '../kube/shared-federation.ts'
import { Application } from './application.ts'
import type { Program } from './program.ts'
import { Story } from './story.ts'

const LIMIT = { timeout: 1_800_000 }

const options: { programs: string[]; compare: boolean; reuse: boolean } = JSON.parse(
  process.env.HANSE_APPLICATIONS ?? assert.fail('HANSE_APPLICATIONS is not set: run "npm run test:applications"'),
)
const programs = new Map<string, Program>()
for (const name of options.programs) programs.set(name, (await import(`./programs/${name}.ts`)).program)

describe('real programs', { concurrency: 2, timeout: LIMIT.timeout * (programs.size + 1) }, () => {
  let clusters: Clusters

  before(async () => {
    clusters = new Clusters({ isReused: true })
    const loads = new Set([...programs.values()].map(({ image }) => image.load))
    await Promise.all([
      ...[...loads].map((load) => clusters.shAsync(load)),
      options.reuse || acquireFederation(clusters),
    ])
  }, LIMIT)

  after(() => clusters?.end())

  for (const [name, program] of programs) {
    test(`${name} joins the mesh, fails over, forms again and leaves, with the same results`, LIMIT, () =>
      new Story(new Application(clusters, name, program), program).run(options),
    )
  }
})
