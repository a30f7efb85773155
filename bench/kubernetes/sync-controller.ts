/**
 * Runs the controller's catalog sync and pod registration in a separate process, for catalog-sync.ts. Replies to
 * each further message with the number of its writes to the servers.
 */
import { type CatalogSyncOptions, startCatalogSync } from '../../src/kubernetes/testing/catalog-sync-fixture.ts'

process.once('message', (options: CatalogSyncOptions) => {
  const observed = startCatalogSync(options, new AbortController().signal)
  process.on('message', () => process.send?.(observed.writes))
})
process.on('disconnect', () => process.exit())
