/**
 * Runs play.ts in a worker thread in which all imports from src/ resolve to a given tree. That tree therefore does not
 * need to contain this tool.
 */
import { once } from 'node:events'
import { registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import type { Recording, Scenario } from './scenario.ts'

/** Returns one recording for each scenario. `tree` is the root directory of a checkout. */
export async function recordWith(tree: string, scenarios: readonly Scenario[]): Promise<Recording[]> {
  const worker = new Worker(new URL(import.meta.url), { workerData: { tree, json: JSON.stringify(scenarios) } })
  const [recordings] = await once(worker, 'message')
  return recordings
}

if (parentPort) {
  const here = new URL('.', import.meta.url).href
  const parentURL = pathToFileURL(join(workerData.tree, 'test/xds-diff/play.ts')).href
  registerHooks({
    resolve(specifier, context, next) {
      const isSource = context.parentURL?.startsWith(here) && /^(#|\.\.\/\.\.\/src\/)/.test(specifier)
      return next(specifier, isSource ? { ...context, parentURL } : context)
    },
  })
  const { playAll } = await import('./play.ts')
  parentPort.postMessage(await playAll(JSON.parse(workerData.json)))
}
