/**
 * What it costs that a datacenter governs itself: the time of an edit without the primary (local-edits.ts), and the
 * server memory for local entries in a fleet. It requires root.
 */
import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'
import { runSteps } from '../fleet/cluster.ts'
import { fleetSize, runFleet } from '../fleet/fleet-process.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const EDITS = fileURLToPath(new URL('local-edits.ts', import.meta.url))
const EDIT_LABELS = { allow: 'a removed allow', route: 'a changed route' }
const COPIES = ['identical', 'differing'] as const
/** Each Service has one entry. With the cluster benchmarks' 2,000 pods, the entries' share would be smaller. */
const SIZE = fleetSize(1_000, 1_000, 10)

async function edits(): Promise<readonly BenchResult[]> {
  const lines = await runSteps(EDITS, sized([], ['--cycles=2', '--rounds=1']))
  const figure = (edit: string, primary: string, name: string) =>
    Number(lines.find((each) => each['edit'] === edit && each['primary'] === primary)?.[name])
  const slowest = (primary: string) =>
    Math.max(...Object.keys(EDIT_LABELS).map((edit) => figure(edit, primary, 'maxMs')))
  return ['stopped', 'hanging'].flatMap((primary) => {
    const condition = `in a secondary whose primary is ${primary}; baseline: it is running`
    const medians = Object.entries(EDIT_LABELS).map(([edit, label]) =>
      benchResult(
        `${label}, from the resource to the sidecar, ${condition}`,
        'ms',
        figure(edit, primary, 'medianMs'),
        figure(edit, 'running', 'medianMs'),
        { ratioAtMost: 1.2 },
      ),
    )
    return [...medians, benchResult(`the slowest edit ${condition}`, 'ms', slowest(primary), slowest('running'))]
  })
}

async function memory(): Promise<readonly BenchResult[]> {
  // Rendering all proxies again leaves the allocator with more memory, wherever the entries change. The baseline is
  // therefore the second `reports`, after an edit of the federation's entries.
  const steps = '--live-heap --connected=0 entries rest reports edit reports identical reports differing reports'
  const fleet = await runFleet(SIZE, steps)
  const { label } = fleet
  const figure = (step: string, name: string, occurrence = 0) => Number(fleet.figures(step, name)[occurrence])
  const responses = figure('identical', 'responses')
  assert.equal(responses, 0, 'the identical copies caused xDS responses')
  assert.ok(figure('differing', 'responses') > 0, 'the differing copies caused no xDS response')
  const copies = (step: string) => `${figure(step, 'entries').toLocaleString('en')} ${step} local entries`
  return [
    ...COPIES.flatMap((step, at) =>
      Object.entries({ peakMib: 'server memory', liveHeapMib: 'live heap of the server' }).map(([name, what]) =>
        benchResult(
          `${label}: ${what} with ${copies(step)}; baseline: without`,
          'MiB',
          figure('reports', name, 2 + at),
          figure('reports', name, 1),
          { ratioAtMost: 1.05 },
        ),
      ),
    ),
    benchResult(`${label}: xDS responses for writing ${copies('identical')}`, 'responses', responses, undefined, {
      valueAtMost: 0,
    }),
  ]
}

export const run = async (): Promise<readonly BenchResult[]> => [...(await edits()), ...(await memory())]
