/**
 * Snapshot restore through one of several servers that share an in-memory store.
 */
import { test } from 'node:test'
import { restoreByAnotherServer } from '../support/restore-scenario.ts'
import { testServers } from '../support/servers.ts'

test('a snapshot saved by one server and restored by another takes effect on all servers', async (context) => {
  await restoreByAnotherServer(await testServers(context))
})
