/**
 * Runs play.ts in a worker thread in which all imports from src/ resolve to a given tree. That tree therefore does not
 * need to contain this tool.
 */
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import { unpackRelease } from '../releases/released.ts'
import type { Recording, Scenario } from './scenario.ts'

/** Returns one recording for each scenario. `source` is a commit, or the root directory of a checkout. */
export async function recordWith(source: string, scenarios: readonly Scenario[]): Promise<Recording[]> {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-xds-diff-'))
  try {
    const tree = existsSync(join(source, 'src')) ? resolve(source) : resolve(unpackRelease(source, folder), '../..')
    const worker = new Worker(new URL(import.meta.url), { workerData: { tree, json: JSON.stringify(scenarios) } })
    const [recordings] = await once(worker, 'message')
    return recordings
  } finally {
    rmSync(folder, { recursive: true })
  }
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
