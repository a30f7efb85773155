/**
 * Process entry point. It installs a SIGHUP handler before loading the rest of the program: loading can be slow on a
 * busy host, and an early reload signal would otherwise terminate the process.
 */
import { enableCompileCache } from 'node:module'

async function main(): Promise<void> {
  let isHungUp = false
  process.on('SIGHUP', () => {
    isHungUp = true
  })
  enableCompileCache()
  const { runCliAndExit } = await import('./program.ts')
  await runCliAndExit({ isHungUp })
}

if (import.meta.main) void main()
