/**
 * Runs files of `test/kube`, each in the clusters that it needs.
 */
import { join } from 'node:path'
import { buildRelease } from './build.mjs'
import {
  CLUSTERS,
  HARNESS,
  installHarnessPrograms,
  OF_NO_CLUSTER,
  OF_ONE_CLUSTER,
  OF_ROUTED_CLUSTERS,
  OF_THE_HARNESS,
  OF_THREE_CLUSTERS,
  prepareClusters,
  ROUTED_FLAGS,
} from './kube-clusters.mjs'
import { provideRelease } from './kube-release.mjs'
import { run } from './processes.mjs'
import { say, stopAt } from './requirements.mjs'
import { added, conclude, runTests } from './test-runs.mjs'

function eachAlone(files) {
  return files.map((file) => [file])
}

/** @param {{ contexts?: string, onResult?: Function }} options @returns {Promise<import('./test-runs.mjs').Totals>} */
export async function runInClusters(wanted, options) {
  const routed = wanted.filter((file) => OF_ROUTED_CLUSTERS.includes(file))
  if (routed.length === 0 || options.contexts !== undefined) return runInUsualClusters(wanted, options)
  const others = wanted.filter((file) => !routed.includes(file))
  const totals = await runInRoutedClusters(routed, options)
  return others.length === 0 ? totals : added(totals, await runInUsualClusters(others, options))
}

/** A running cluster keeps its options, so these clusters are created anew, and deleted afterwards. */
async function runInRoutedClusters(files, { onResult }) {
  const down = () => run(join(HARNESS, 'down'), CLUSTERS)
  await down()
  stopAt(await prepareClusters(undefined, CLUSTERS, { flags: ROUTED_FLAGS }))
  const totals = await runTests(eachAlone(files), { concurrency: 1, onResult })
  await down()
  return totals
}

/** Runs the multi-cluster tests sequentially, then the single-cluster tests in parallel, one per cluster. */
async function runInUsualClusters(wanted, { contexts, onResult }) {
  if (contexts === undefined && wanted.every((file) => OF_NO_CLUSTER.includes(file))) {
    const programs = await installHarnessPrograms()
    stopAt(programs)
    process.env.PATH = programs.path
    process.env.HANSE_PROGRAM ??= await buildRelease()
    return runTests(eachAlone(wanted), { concurrency: 1, onResult })
  }
  const { names, isHarness, end, ...failure } = await prepareClusters(contexts)
  stopAt(failure)
  if (isHarness) stopAt(await provideRelease())
  const canHaveThree = contexts === undefined || names.length > 2
  const unavailable = [
    ...OF_ROUTED_CLUSTERS,
    ...(isHarness ? [] : OF_THE_HARNESS),
    ...(canHaveThree ? [] : OF_THREE_CLUSTERS),
  ]
  const leftOut = wanted.filter((file) => unavailable.includes(file))
  if (leftOut.length > 0) say(`Skipping tests that need the harness or other clusters: ${leftOut.join(', ')}`)
  const files = wanted.filter((file) => !leftOut.includes(file))
  const ofOne = OF_ONE_CLUSTER.filter((file) => files.includes(file))
  const ofThree = OF_THREE_CLUSTERS.filter((file) => files.includes(file))
  const ofNone = OF_NO_CLUSTER.filter((file) => files.includes(file))
  const ofTwo = files.filter((file) => ![...ofNone, ...ofOne, ...ofThree].includes(file))
  const envOf = (place) => ({ HANSE_KUBE_CONTEXTS: names[place] })
  // Files that run side by side use the program, so none may build it.
  process.env.HANSE_PROGRAM ??= await buildRelease()
  // Not beside an installation, where Helm's rendering starves the servers until they lose their leases.
  const withoutCluster = await runTests(eachAlone(ofNone), { concurrency: 2, isQuiet: true, onResult })
  let totals = added(
    await runTests(eachAlone(ofTwo), { concurrency: 1, onResult }),
    await runTests(eachAlone(ofOne), { concurrency: Math.min(names.length, ofOne.length), envOf, onResult }),
  )
  totals = added(totals, withoutCluster)
  if (ofThree.length > 0) {
    const three = await prepareClusters(contexts, [...names, 'dc3'])
    if (three.problem) conclude(totals, 'node scripts/suite.mjs')
    stopAt(three)
    totals = added(totals, await runTests(eachAlone(ofThree), { concurrency: 1, onResult }))
    await three.end()
  } else await end()
  return totals
}
