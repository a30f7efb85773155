/**
 * The steps of `.ci/run` around the suites that share clusters: `image` builds their image into HANSE_IMAGE_FILE, and
 * `down` deletes the clusters.
 */
import { join } from 'node:path'
import { CLUSTERS, HARNESS, installHarness, loadImage } from './kube-clusters.mjs'
import { run } from './processes.mjs'

const [step] = process.argv.slice(2)
if (step === 'down') process.exit(await run(join(HARNESS, 'down'), CLUSTERS))
if (step === 'image') process.exit((await installHarness()).problem ? 1 : await loadImage([]))
process.stderr.write('usage: node scripts/ci-clusters.mjs image|down\n')
process.exit(2)
